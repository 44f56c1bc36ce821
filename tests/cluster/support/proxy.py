"""A small HTTP and SOCKS proxy on loopback. It connects only to 127.0.0.1."""
import base64
import select
import socket
import struct
import urllib.parse

from tcp_relay import Disconnect, TcpRelay

HIDDEN = "store.invalid"  # Only the proxy can resolve this name.

SOCKS4_GRANTED = 90
SOCKS4_REJECTED = 91

SOCKS5_VERSION = 5
SOCKS5_NO_LOGIN = 0
SOCKS5_PASSWORD = 2
SOCKS5_GRANTED = 0
SOCKS5_REFUSED = 5
SOCKS5_IPV4 = 1
SOCKS5_HOST_NAME = 3

LOGIN_VERSION = 1  # SOCKS5's exchange of a user and a password has its own version.
LOGIN_ACCEPTED = 0
LOGIN_REFUSED = 1

RESERVED = 0
NO_ADDRESS = bytes(6)  # A SOCKS response ends with an IPv4 address and a port, which may be zero.

class Proxy(TcpRelay):
    """`seen` lists (method, host, port). `login` is "user:password", or None if none is needed."""

    def __init__(self, login=None):
        self.login = login
        self.seen = []
        self.forbidden_ports = set()
        # Like tinyproxy, it can respond to a wrong password with 401, and close connections unannounced.
        self.login_status = 407
        self.closes_silently = False
        super().__init__()

    def ports(self):
        return {port for _, _, port in self.seen}

    def connect(self, connection):
        upstream = Handshake(self, connection.client).perform()
        if not upstream:
            raise Disconnect
        return upstream

    def on_response(self, connection, data):
        if self.closes_silently:
            return data.replace(b"Connection: close\r\n", b"", 1)
        return data

    def on_server_close(self, connection):
        if self.closes_silently:
            select.select([connection.client], [], [], 10)  # It waits for the next request.


class Handshake:
    """Learns from a client which server it wants. Each protocol's method returns the socket to that server,
    or None after a refusal."""

    def __init__(self, proxy, client):
        self.proxy = proxy
        self.client = client

    def perform(self):
        first_byte = self.read(1)
        if first_byte == b"\x04":
            return self.socks4()
        if first_byte == b"\x05":
            return self.socks5()
        return self.http(first_byte)

    def read(self, count):
        data = self.client.recv(count, socket.MSG_WAITALL)
        if len(data) < count:
            raise Disconnect
        return data

    def read_until(self, end, data=b""):
        while not data.endswith(end):
            data += self.read(1)
        return data[:-len(end)].decode("latin-1")

    def read_counted(self):
        """Reads a field whose first byte is its length."""
        [length] = self.read(1)
        return self.read(length)

    def connect(self, method, host, port):
        self.proxy.seen.append((method, host, port))
        if host not in (HIDDEN, "127.0.0.1") or port in self.proxy.forbidden_ports:
            return None
        try:
            return socket.create_connection(("127.0.0.1", port))
        except OSError:
            return None

    def refuse(self, status):
        self.client.sendall(b"HTTP/1.1 %d Refused\r\nProxy-Authenticate: Basic realm=test\r\n"
                            b"Connection: close\r\nContent-Length: 7\r\n\r\n<html/>" % status)

    def has_valid_login(self, headers):
        if not self.proxy.login:
            return True
        encoded = base64.b64encode(self.proxy.login.encode()).decode()
        return f"Proxy-Authorization: Basic {encoded}" in headers

    def http(self, first_byte):
        """Forwards one request per connection: the server is asked to close it afterwards."""
        request_line, *headers = self.read_until(b"\r\n\r\n", first_byte).split("\r\n")
        method, target, version = request_line.split(" ")
        if not self.has_valid_login(headers):
            return self.refuse(self.proxy.login_status)

        # The target of CONNECT is HOST:PORT, and that of any other method is a complete URL.
        url = urllib.parse.urlsplit("//" + target if method == "CONNECT" else target)
        upstream = self.connect(method, url.hostname, url.port)
        if not upstream:
            return self.refuse(403 if url.port in self.proxy.forbidden_ports else 503)

        if method == "CONNECT":
            self.client.sendall(b"HTTP/1.1 200 Connected\r\n\r\n")
        else:
            path = target.removeprefix(f"{url.scheme}://{url.netloc}")
            kept = [header for header in headers if not header.lower().startswith(("proxy-", "connection:"))]
            lines = [f"{method} {path} {version}", *kept, "Connection: close"]
            upstream.sendall(("\r\n".join(lines) + "\r\n\r\n").encode("latin-1"))
        return upstream

    def socks4(self):
        _command, port, address = struct.unpack("!BH4s", self.read(7))
        _user = self.read_until(b"\0")
        has_host_name = address[0] == 0  # This is SOCKS4a.
        host = self.read_until(b"\0") if has_host_name else socket.inet_ntoa(address)

        upstream = self.connect("SOCKS", host, port)
        result = SOCKS4_GRANTED if upstream else SOCKS4_REJECTED
        self.client.sendall(bytes([RESERVED, result]) + NO_ADDRESS)
        return upstream

    def socks5_login(self):
        """Returns whether the client has sent the right user and password."""
        _version = self.read(1)
        user = self.read_counted().decode()
        password = self.read_counted().decode()
        is_valid = f"{user}:{password}" == self.proxy.login
        self.client.sendall(bytes([LOGIN_VERSION, LOGIN_ACCEPTED if is_valid else LOGIN_REFUSED]))
        return is_valid

    def socks5(self):
        _offered_methods = self.read_counted()
        method = SOCKS5_PASSWORD if self.proxy.login else SOCKS5_NO_LOGIN
        self.client.sendall(bytes([SOCKS5_VERSION, method]))
        if self.proxy.login and not self.socks5_login():
            return None

        _version, _command, _reserved, address_type = self.read(4)
        has_host_name = address_type == SOCKS5_HOST_NAME
        host = self.read_counted().decode() if has_host_name else socket.inet_ntoa(self.read(4))
        port = int.from_bytes(self.read(2), "big")

        upstream = self.connect("SOCKS", host, port)
        result = SOCKS5_GRANTED if upstream else SOCKS5_REFUSED
        self.client.sendall(bytes([SOCKS5_VERSION, result, RESERVED, SOCKS5_IPV4]) + NO_ADDRESS)
        return upstream
