"""A TCP relay on loopback that loses a chosen response."""
import contextlib
import select
import socket
import socketserver
import threading


class Loopback(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, test, handler):
        super().__init__(("127.0.0.1", 0), handler)
        self.address = "127.0.0.1:%d" % self.server_address[1]
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)


class LossyRelay(Loopback):
    """Forwards connections to `port`."""

    def __init__(self, test, port):
        self.port = port
        self.lose(None)
        super().__init__(test, Relayed)

    def lose(self, start, meanwhile=lambda: None, instead=b""):
        """When the response to the next request that begins with `start` arrives, the relay calls
        meanwhile(), sends `instead`, and closes the connection. `count` counts all such requests."""
        self.start, self.meanwhile, self.instead, self.count = start, meanwhile, instead, 0
        self.cuts = False

    def cut(self, start):
        """Closes the connection as soon as the next request that begins with `start` arrives."""
        self.lose(start)
        self.cuts = True


class Relayed(socketserver.BaseRequestHandler):
    def handle(self):
        relay, doomed = self.server, False
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", relay.port)) as upstream:
            while True:
                ready = select.select([self.request, upstream], [], [])[0][0]
                data = ready.recv(1 << 16)
                if not data:
                    return
                if ready is self.request:
                    if relay.start and data.startswith(relay.start.encode()):
                        relay.count += 1
                        doomed = relay.count == 1
                    if doomed and relay.cuts:
                        return
                    upstream.sendall(data)
                elif doomed:
                    relay.meanwhile()
                    self.request.sendall(relay.instead)
                    return
                else:
                    self.request.sendall(data)
