"""A TCP relay that stalls a download, so that a test can act in the middle of it."""
import socket
import threading

from tcp_relay import Disconnect, TcpRelay


class StallingRelay(TcpRelay):
    """A connection stalls once the server has sent `limit` bytes on it, and continues after release()."""

    def __init__(self, target_port, limit):
        self.limit, self.released = limit, threading.Event()
        super().__init__(target_port)

    def release(self):
        self.released.set()

    def close(self):
        self.release()
        super().close()

    def connect(self, connection):
        # A fixed size keeps the receive buffer from growing. The server's send buffer may still
        # take 4 MiB during the stall.
        upstream = socket.socket()
        upstream.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 * 1024)
        if upstream.connect_ex((self.target_host, self.target_port)):
            upstream.close()
            raise Disconnect
        return upstream

    def on_response(self, connection, data):
        while connection.bytes_to_client >= self.limit and not self.released.wait(0.02):
            if connection.has_client_closed():
                raise Disconnect
        return data
