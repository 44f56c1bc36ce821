"""A TCP relay on loopback that stalls a download, so that a test can act in the middle of it."""
import contextlib
import select
import socket
import socketserver
import threading


class StallingRelay(socketserver.ThreadingTCPServer):
    """Forwards connections to `port`. A connection stalls once the server has sent `limit` bytes on it,
    and continues after release()."""
    daemon_threads = True

    def __init__(self, port, limit):
        super().__init__(("127.0.0.1", 0), Connection)
        self.port, self.limit = port, limit
        self.released = threading.Event()
        self.url = "http://127.0.0.1:%d" % self.server_address[1]
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def release(self):
        self.released.set()

    def close(self):
        self.release()
        self.shutdown()
        self.server_close()


class Connection(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError), socket.socket() as upstream:
            # A fixed size keeps the receive buffer from growing. The server's send buffer may still
            # take 4 MiB during the stall.
            upstream.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 * 1024)
            upstream.connect(("127.0.0.1", self.server.port))
            self.forward(upstream)

    def forward(self, upstream):
        other, received = {self.request: upstream, upstream: self.request}, 0
        while True:
            stalled = received >= self.server.limit and not self.server.released.is_set()
            for ready in select.select([self.request] if stalled else list(other), [], [], 0.02)[0]:
                data = ready.recv(1 << 16)
                if not data:
                    return
                other[ready].sendall(data)
                if ready is upstream:
                    received += len(data)
