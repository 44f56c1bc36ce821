"""A client of ?watch."""
import json
import socket
import threading

from harness import SLOW, quote
from waiting import wait_for


class Watch:
    """A watch whose own thread appends (id, event, data) to self.events."""

    def __init__(self, cluster, prefix="/", since=None, headers=(), read=True, window=None):
        self.events, self.comments, self.last_id, self.ended = [], 0, None, False
        self.sock = socket.socket()
        if window:
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, window)
        self.sock.connect(("127.0.0.1", cluster.port))
        query = "?watch" + ("" if since is None else "&since=%d" % since)
        lines = ["GET %s%s HTTP/1.1" % (quote(prefix), query), "Host: x", *headers, "", ""]
        self.sock.sendall("\r\n".join(lines).encode())
        self.file = self.sock.makefile("rb")
        self.status = int(self.file.readline().split()[1])
        self.fields = {}
        for line in iter(self.file.readline, b"\r\n"):
            name, _, value = line.decode().partition(":")
            self.fields[name.lower()] = value.strip()
        self.thread = threading.Thread(target=self._read, daemon=True)
        if read:
            self.thread.start()

    def _chunks(self):
        while True:
            size = int(self.file.readline() or b"0", 16)
            if size == 0:
                return
            yield self.file.read(size)
            self.file.readline()

    def _read(self):
        rest, event = b"", {}
        try:
            for chunk in self._chunks():
                *lines, rest = (rest + chunk).split(b"\n")
                for line in lines:
                    if line:
                        name, _, value = line.decode().partition(": ")
                        event[name] = value
                        continue
                    if "id" in event:
                        self.last_id = int(event["id"])
                    if "data" in event:
                        self.events.append((int(event.get("id", 0)), event["event"],
                                            json.loads(event["data"])))
                    else:
                        self.comments += 1
                    event = {}
        except (OSError, ValueError):
            pass
        self.ended = True

    def wait(self, count, seconds=20):
        wait_for("%d events, there are %d" % (count, len(self.events)),
                 lambda: len(self.events) >= count, within=seconds * SLOW)
        return self.events

    def close(self):
        try:
            self.sock.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
        if self.thread.ident:
            self.thread.join()
        self.file.close()
        self.sock.close()
