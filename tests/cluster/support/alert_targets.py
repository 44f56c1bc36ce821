"""An HTTP server and a mail server that receive a store's alerts. Both listen until the test ends."""
import base64
import contextlib
import email
import email.policy
import http.server
import json
import socketserver
import ssl
import threading

HANG = "no response"


def _serve(test, server):
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    test.addCleanup(server.server_close)
    test.addCleanup(server.shutdown)
    return "%s:%d" % server.server_address


def _tls_context(certificate):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*certificate)
    return context


class _WebHandler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def respond(self, status):
        body = self.server.target.body.encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.server.target.heartbeats += 1
        self.respond(200)

    def do_POST(self):
        target, status = self.server.target, self.server.target.status
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        target.requests.append((self.path, self.headers))
        if status == HANG:
            self.rfile.read()
            return

        if status == 200:
            target.messages.append(body["text"])
        self.respond(status)


class WebTarget:
    """Responds to a POST with `status` and `body`. `messages` has the texts that it has accepted, `requests`
    has the path and the headers of each POST, and `heartbeats` counts the GETs."""

    def __init__(self, test, host="127.0.0.1", certificate=None):
        self.status, self.messages, self.requests, self.heartbeats = 200, [], [], 0
        self.body = ""
        server = http.server.ThreadingHTTPServer((host, 0), _WebHandler)
        server.target = self
        if certificate:
            server.socket = _tls_context(certificate).wrap_socket(server.socket, server_side=True)
        self.url = ("https://" if certificate else "http://") + _serve(test, server)


class _MailHandler(socketserver.BaseRequestHandler):
    def say(self, text):
        self.request.sendall(text.encode() + b"\r\n")

    def start_tls(self):
        self.request = self.server.target.tls.wrap_socket(self.request, server_side=True)
        self.lines = self.request.makefile("rb")

    def receive_mail(self):
        self.say("354 Go ahead")
        lines = [line.removeprefix(b".") for line in iter(self.lines.readline, b".\r\n")]
        mail = email.message_from_bytes(b"".join(lines), policy=email.policy.default)
        self.server.target.mails.append(mail)
        self.server.target.messages.append(mail.get_body().get_content().replace("\r\n", "\n"))

    def converse(self):
        target = self.server.target
        self.lines = self.request.makefile("rb")
        if target.is_smtps:
            self.start_tls()
        self.say("220 Ready")

        while line := self.lines.readline().decode().strip():
            target.commands.append(line)
            if line.startswith("EHLO"):
                self.say("250-Hello\r\n" + ("250-STARTTLS\r\n" if target.tls else "") + "250 AUTH PLAIN")
            elif line == "STARTTLS":
                self.say("220 Ready")
                self.start_tls()
            elif line == "AUTH PLAIN":
                self.say("334 ")
                target.logins.append(base64.b64decode(self.lines.readline()).decode().split("\0")[1:])
                self.say(target.login_response)
            elif line == "DATA":
                self.receive_mail()
                if not target.confirm():
                    return
                self.say("250 Queued")
            else:
                self.say("221 Bye" if line == "QUIT" else "250 OK")

    def handle(self):
        with contextlib.suppress(OSError):  # The client may refuse the certificate.
            self.converse()
        self.lines.close()
        self.request.close()


class MailTarget:
    """With a certificate, it offers STARTTLS, or begins with TLS if `is_smtps` is set. `messages` has the
    text of each of `mails`, and `logins` has each user with its password. It calls `confirm` after each
    mail, and closes the connection without a response if that returns False."""

    def __init__(self, test, host="127.0.0.1", certificate=None, is_smtps=False):
        self.messages, self.mails, self.logins, self.commands = [], [], [], []
        self.login_response, self.confirm = "235 Welcome", lambda: True
        self.tls, self.is_smtps = certificate and _tls_context(certificate), is_smtps
        server = socketserver.ThreadingTCPServer((host, 0), _MailHandler)
        server.target = self
        self.address = _serve(test, server)
