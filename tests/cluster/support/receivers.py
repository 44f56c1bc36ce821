"""A receiver of webhooks, and the files and rules that send events to it."""
import http.server
import json
import os
import ssl
import threading
import time
from urllib.parse import unquote_plus
from xml.sax.saxutils import escape

import access
from harness import SLOW, fetch, free_port
from waiting import wait_for

ALL_EVENTS = ("s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:LifecycleExpiration:*")
HANG, ENDLESS = "no response", "a 200 whose body never ends"


class Event:
    """One POST. `key` is the native key, such as /bucket/name, and `name` lacks the "s3:"."""

    def __init__(self, path, headers, body):
        self.arrived, self.path, self.headers = time.monotonic(), path, headers
        self.json = json.loads(body)
        (self.record,) = self.json["Records"]
        self.object = self.record["s3"]["object"]
        self.name = self.record["eventName"].removeprefix("s3:")
        self.key = "/%s/%s" % (self.record["s3"]["bucket"]["name"],
                               unquote_plus(self.object["key"], errors="surrogateescape"))
        self.version, self.sequencer = self.object.get("versionId"), int(self.object["sequencer"], 16)

    def __repr__(self):
        return "Event(%s, %r, %d)" % (self.name, self.key, self.sequencer)


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def handle(self):
        try:
            with self.server.receiver.connections:
                super().handle()
        except OSError:
            pass  # The master has gone, or has refused the certificate.

    def do_POST(self):
        receiver, length = self.server.receiver, int(self.headers["Content-Length"])
        body = self.rfile.read(length)
        if len(body) < length:
            raise ConnectionError("the request broke off")
        event = Event(self.path, {name.lower(): value for name, value in self.headers.items()}, body)
        status = receiver.status(event) if callable(receiver.status) else receiver.status
        receiver.posts.append(event)
        if status == ENDLESS or (status != HANG and status // 100 == 2):
            receiver.accepted.append(event)
        if status == HANG:
            self.rfile.read()
        elif status == ENDLESS:
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            while not receiver.closed.wait(0.005):
                self.wfile.write(bytes(1 << 16))
        else:
            self.wfile.write(b"HTTP/1.1 %d Status\r\nLocation: /moved\r\nContent-Length: 0\r\n\r\n" % status)
        self.close_connection |= status in (HANG, ENDLESS)


class _Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


class Receiver:
    """Listens until the test ends. `status` is its response, or a function from an Event to that.

    `posts` has every request in the order of arrival, and `accepted` has those that got a 2xx.
    `certificate` is a result of certificates.Authority.issue(). It serves `connections` at a time.
    """

    def __init__(self, test, status=200, certificate=None, port=None, connections=1000):
        self.status, self.posts, self.accepted, self.closed = status, [], [], threading.Event()
        self.connections = threading.Semaphore(connections)
        self.port = port or free_port()
        self.url = "%s://127.0.0.1:%d/hook" % ("https" if certificate else "http", self.port)
        self._server = _Server(("127.0.0.1", self.port), _Handler)
        self._server.receiver = self
        if certificate:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(*certificate)
            self._server.socket = tls.wrap_socket(self._server.socket, True, do_handshake_on_connect=False)
        threading.Thread(target=self._server.serve_forever, args=(0.1,), daemon=True).start()
        test.addCleanup(self._close)

    def _close(self):
        self.closed.set()
        self._server.shutdown()
        self._server.server_close()

    def events(self, prefix=""):
        """Returns the accepted events whose keys have the prefix, in order and without repeats."""
        first = {}
        for event in list(self.accepted):
            if event.key.startswith(prefix):
                first.setdefault((event.key, event.sequencer), event)
        return list(first.values())

    def keys(self, prefix=""):
        return {event.key for event in self.events(prefix)}

    def wait(self, count, prefix="", seconds=120):
        """Returns events(prefix) once it has at least `count` entries."""
        wait_for("%d events arrive" % count, lambda: len(self.events(prefix)) >= count, within=seconds * SLOW)
        return self.events(prefix)


def write_targets(path, **targets):
    """Replaces a --webhooks file. Each target is a Receiver, or the text "URL [TOKEN]"."""
    with open(path + ".new", "w") as file:
        file.writelines("%s %s\n" % (name, getattr(to, "url", to)) for name, to in targets.items())
    os.replace(path + ".new", path)
    return path


def targets_file(**targets):
    """Returns the path of a new --webhooks file."""
    return write_targets(access.file_with(""), **targets)


def rule(target, *events, name=None, **filters):
    """Returns a <QueueConfiguration>, by default for all events. The filters are `prefix` and `suffix`."""
    terms = "".join("<FilterRule><Name>%s</Name><Value>%s</Value></FilterRule>" % (kind, escape(value))
                    for kind, value in filters.items())
    return "<QueueConfiguration>%s<Queue>arn:minio:sqs::%s:webhook</Queue>%s%s</QueueConfiguration>" % (
        "<Id>%s</Id>" % escape(name) if name else "", target,
        "".join("<Event>%s</Event>" % event for event in events or ALL_EVENTS),
        "<Filter><S3Key>%s</S3Key></Filter>" % terms if terms else "")


def document(*rules):
    """Returns the body of PutBucketNotificationConfiguration."""
    return ("<NotificationConfiguration>%s</NotificationConfiguration>" % "".join(rules)).encode()


def queue_of(master, target, headers=None):
    """Returns a target's entry in a master's status, or {} if it has none."""
    status = json.loads(fetch("GET", master.url + "/admin/status", headers=headers).body)
    return next((queue for queue in status.get("webhooks", ()) if queue["name"] == target), {})


def wait_queue(master, target, headers=None, **expected):
    """Waits until queue_of() has the expected members, and returns it."""
    def queue_if_expected():
        queue = queue_of(master, target, headers)
        return all(queue.get(name) == value for name, value in expected.items()) and queue

    return wait_for(f"the queue of {target} has {expected}", queue_if_expected, every=0.05,
                    explain=lambda: queue_of(master, target, headers))
