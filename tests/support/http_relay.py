"""An HTTP relay on loopback. A test overrides respond() to act on complete requests and responses.

    class ReadOnly(HttpRelay):
        def respond(self, request):
            return self.forward(request) if request.method == "GET" else Response(503)

    relay = self.enterContext(ReadOnly(master.address))

The relay serves one request per connection, and a request's body must have a Content-Length. It forwards the
Host header unchanged, so signatures stay valid.
"""
import contextlib
import dataclasses
from http.client import HTTPConnection, HTTPMessage
from http.server import BaseHTTPRequestHandler

from tcp_relay import LoopbackServer
from waiting import LIMIT


@dataclasses.dataclass
class Request:
    method: str
    path: str  # It includes the query.
    headers: HTTPMessage
    body: bytes


@dataclasses.dataclass
class Response:
    """The relay adds a missing Content-Length, but does not correct it if a test has changed the body."""

    status: int
    body: bytes = b""
    headers: HTTPMessage = dataclasses.field(default_factory=HTTPMessage)


class HttpRelay(LoopbackServer):
    """Forwards requests to `target`, which is HOST:PORT. If `before` is given, the relay calls it with each
    request before it forwards that request. With a `certificate`, clients reach the relay with TLS."""

    def __init__(self, target, before=None, certificate=None):
        self.target, self.before = target, before
        super().__init__(_Handler, certificate)

    def respond(self, request):
        """Returns the Response that the client gets."""
        return self.forward(request)

    def forward(self, request):
        """Returns the target's Response."""
        if self.before:
            self.before(request)

        with contextlib.closing(HTTPConnection(self.target, timeout=LIMIT)) as connection:
            connection.request(request.method, request.path, request.body or None, dict(request.headers))
            response = connection.getresponse()
            return Response(response.status, response.read(), response.headers)


class _Handler(BaseHTTPRequestHandler):
    def handle(self):
        with contextlib.suppress(ConnectionError):  # The client or the target has gone.
            super().handle()

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        response = self.server.respond(Request(self.command, self.path, self.headers, body))

        self.send_response_only(response.status)
        for name, value in response.headers.items():
            if name.lower() not in ("connection", "transfer-encoding"):
                self.send_header(name, value)
        if "Content-Length" not in response.headers and self.command != "HEAD":
            self.send_header("Content-Length", len(response.body))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(response.body)

    do_HEAD = do_PUT = do_POST = do_DELETE = do_GET

    def log_message(self, *_):
        pass
