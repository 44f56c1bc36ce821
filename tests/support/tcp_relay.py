"""A TCP relay on loopback. A test overrides its hooks to delay, change or lose what passes through.

    class Mute(TcpRelay):
        def on_response(self, connection, data):
            raise Disconnect

    relay = self.enterContext(Mute(master.port))

Use http_relay.py instead if the fault needs complete requests and responses.
"""
import contextlib
import http.client
import select
import socket
import socketserver
import ssl
import sys
import threading


class LoopbackServer(socketserver.ThreadingTCPServer):
    """Serves on a free port, with a thread for each connection, until close() or the end of `with`.

    `certificate` turns TLS on. It is a pair of paths: the certificate and its TLS key.
    """

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, handler, certificate=None):
        super().__init__(("127.0.0.1", 0), handler)
        self.hook_error = None
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.url = ("https://" if certificate else "http://") + self.address

        if certificate:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(*certificate)
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True).start()

    def handle_error(self, request, client_address):
        """Keeps a bug in a hook for close(). The test would otherwise take it for a lost connection."""
        error = sys.exc_info()[1]
        if not isinstance(error, (OSError, http.client.HTTPException)):
            self.hook_error = self.hook_error or error

    def close(self):
        self.shutdown()
        self.server_close()
        if self.hook_error:
            raise AssertionError("a hook of the relay has failed") from self.hook_error

    def __exit__(self, *_):
        self.close()


class Disconnect(Exception):
    """A hook raises this to close both sides of its connection."""


class TcpRelay(LoopbackServer):
    """Forwards connections to a server. `target_port` may be set later, if the server must first be told the
    relay's `address`.

    The hooks get the data in the pieces in which it arrives. While a hook blocks, its connection stands still
    in both directions.
    """

    def __init__(self, target_port=None, target_host="127.0.0.1"):
        self.target_port, self.target_host = target_port, target_host
        super().__init__(Connection)

    def connect(self, connection):
        """Returns the socket to the server."""
        return socket.create_connection((self.target_host, self.target_port))

    def on_request(self, connection, data):
        """Returns what the server gets for this piece from the client."""
        return data

    def on_response(self, connection, data):
        """Returns what the client gets for this piece from the server."""
        return data

    def on_server_close(self, connection):
        """The server has closed its side. The client's side is closed when this returns."""


class Connection(socketserver.BaseRequestHandler):
    """One relayed connection. The hooks may use these attributes:

    client           the socket to the client
    bytes_to_client  how many bytes the relay has forwarded to the client; a hook may reset this
    note             anything that a hook wants to remember about this connection; None at first
    """

    def handle(self):
        self.client, self.bytes_to_client, self.note = self.request, 0, None
        relay = self.server
        with contextlib.suppress(OSError, Disconnect), relay.connect(self) as upstream:
            for side in self.client, upstream:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._forward(relay, upstream)

    def _forward(self, relay, upstream):
        while True:
            sender = select.select([self.client, upstream], [], [])[0][0]
            data = sender.recv(1 << 16)
            if not data:
                break

            if sender is self.client:
                upstream.sendall(relay.on_request(self, data))
            else:
                data = relay.on_response(self, data)
                self.client.sendall(data)
                self.bytes_to_client += len(data)

        if sender is upstream:
            relay.on_server_close(self)

    def respond_and_close(self, response):
        """Sends these bytes in the server's place. It does not return."""
        self.client.sendall(response)
        raise Disconnect

    def has_client_closed(self):
        is_readable = select.select([self.client], [], [], 0)[0]
        return bool(is_readable) and not self.client.recv(1, socket.MSG_PEEK)
