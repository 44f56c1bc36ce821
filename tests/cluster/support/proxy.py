"""A small HTTP and SOCKS proxy on loopback. It connects only to 127.0.0.1."""
import base64
import contextlib
import select
import socket
import socketserver
import struct
import threading
import urllib.parse

HIDDEN = "store.invalid"  # only the proxy can resolve this name


class Proxy(socketserver.ThreadingTCPServer):
    """`seen` lists (method, host, port). `login` is "user:password", or None if none is needed."""
    daemon_threads = True

    def __init__(self, login=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.login, self.seen, self.forbidden_ports = login, [], set()
        # Like tinyproxy, it can respond to a wrong password with 401, and close connections unannounced.
        self.login_status, self.closes_silently = 407, False
        self.address = "127.0.0.1:%d" % self.server_address[1]
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def ports(self):
        return {port for _, _, port in self.seen}


class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError, EOFError):
            first = self.read(1)
            upstream = {b"\x04": self.socks4, b"\x05": self.socks5}.get(first, self.http)(first)
            if upstream:
                with upstream:
                    self.relay(upstream)

    def read(self, count):
        data = self.request.recv(count, socket.MSG_WAITALL)
        if len(data) < count:
            raise EOFError
        return data

    def read_until(self, end, data=b""):
        while not data.endswith(end):
            data += self.read(1)
        return data[:-len(end)].decode("latin-1")

    def read_counted(self):
        return self.read(self.read(1)[0])

    def connect(self, method, host, port):
        self.server.seen.append((method, host, port))
        if host not in (HIDDEN, "127.0.0.1") or port in self.server.forbidden_ports:
            return None
        try:
            return socket.create_connection(("127.0.0.1", port))
        except OSError:
            return None

    def relay(self, upstream):
        other = {self.request: upstream, upstream: self.request}
        while True:
            for ready in select.select(list(other), [], [])[0]:
                data = ready.recv(1 << 16)
                if not data:
                    if ready is upstream and self.server.closes_silently:
                        select.select([self.request], [], [], 10)  # It waits for the next request.
                    return
                if ready is upstream and self.server.closes_silently:
                    data = data.replace(b"Connection: close\r\n", b"", 1)
                other[ready].sendall(data)

    def refuse(self, status):
        self.request.sendall(b"HTTP/1.1 %d Refused\r\nProxy-Authenticate: Basic realm=test\r\n"
                             b"Connection: close\r\nContent-Length: 7\r\n\r\n<html/>" % status)

    def http(self, first):
        """Forwards one request per connection: the server is asked to close it afterwards."""
        line, *headers = self.read_until(b"\r\n\r\n", first).split("\r\n")
        method, target, version = line.split(" ")
        login = self.server.login
        if login and "Proxy-Authorization: Basic " + base64.b64encode(login.encode()).decode() \
                not in headers:
            return self.refuse(self.server.login_status)
        url = urllib.parse.urlsplit("//" + target if method == "CONNECT" else target)
        upstream = self.connect(method, url.hostname, url.port)
        if not upstream:
            return self.refuse(403 if url.port in self.server.forbidden_ports else 503)
        if method == "CONNECT":
            self.request.sendall(b"HTTP/1.1 200 Connected\r\n\r\n")
        else:
            kept = [h for h in headers if not h.lower().startswith(("proxy-", "connection:"))]
            line = " ".join([method, "/" + target.split("/", 3)[3], version])
            upstream.sendall("\r\n".join([line, *kept, "Connection: close", "", ""]).encode("latin-1"))
        return upstream

    def socks4(self, _):
        _, port, address = struct.unpack("!BH4s", self.read(7))
        self.read_until(b"\0")
        host = self.read_until(b"\0") if address[0] == 0 else socket.inet_ntoa(address)
        upstream = self.connect("SOCKS", host, port)
        self.request.sendall(bytes([0, 90 if upstream else 91]) + bytes(6))
        return upstream

    def socks5(self, _):
        self.read_counted()
        self.request.sendall(bytes([5, 2 if self.server.login else 0]))
        if self.server.login:
            self.read(1)
            valid = b":".join([self.read_counted(), self.read_counted()]).decode() == self.server.login
            self.request.sendall(bytes([1, 0 if valid else 1]))
            if not valid:
                return None
        named = self.read(4)[3] == 3
        host = self.read_counted().decode() if named else socket.inet_ntoa(self.read(4))
        upstream = self.connect("SOCKS", host, struct.unpack("!H", self.read(2))[0])
        self.request.sendall(bytes([5, 0 if upstream else 5, 0, 1]) + bytes(6))
        return upstream
