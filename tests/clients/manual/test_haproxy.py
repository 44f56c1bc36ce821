"""The HAProxy configuration of larder-production(7), in front of a store whose other machines are down."""
import http.client
import os
import pathlib
import shutil
import signal
import unittest

from harness import ROOT, SLOW, Raw, Server, fetch, free_port
from supervised import ServerTest
from timing import no_stalls


@unittest.skipUnless(shutil.which("haproxy"), "needs haproxy")
@no_stalls
class HAProxyTest(ServerTest):
    def setUp(self):
        self.store = store = self.local_machine()
        store.more["master"] = ["--voltimeout=1s"]
        store.start("a", "--tls")
        self.port = free_port()
        self.url = f"https://{store.host}:{self.port}"
        text = pathlib.Path(ROOT, "tools/package/proxies/haproxy.cfg").read_text()
        for old, new in {"user haproxy": "maxconn 100", "bind :443": f"bind {store.host}:{self.port}",
                         "/etc/haproxy/": f"{store.home}/security/",
                         "store1:9000": store.settings["s3"].partition("//")[2],
                         "store2:9000": f"{store.host}:{free_port()}",
                         "store3:9000": f"{store.host}:{free_port()}"}.items():
            self.assertIn(old, text)
            text = text.replace(old, new)
        (store / "haproxy.cfg").write_text(text)
        self.proxy = Server("haproxy", ["haproxy", "-f", str(store / "haproxy.cfg")], 0, None,
                            store.root / "haproxy.log")
        self.proxy.start(wait=False)
        self.addCleanup(self.proxy.kill)
        self.await_status("/admin/ready", 200)
        # HAProxy gives up a server after one failed check until the first one has succeeded.
        self.await_log("Health check for server ready/store1 succeeded")

    def await_log(self, text):
        self.store.until(f"HAProxy logs '{text}'", lambda: text in self.proxy.log_text())

    def await_status(self, path, status):
        self.store.until(f"{path} returns {status}", lambda: fetch("GET", self.url + path).status == status)

    def freeze(self, part):
        pid = self.store.parts()[part]
        os.kill(pid, signal.SIGSTOP)
        self.addCleanup(os.kill, pid, signal.SIGCONT)
        self.store.until("every thread has stopped", lambda: all(
            ") T " in path.read_text() for path in pathlib.Path(f"/proc/{pid}/task").glob("*/stat")))

    def test_a_client_of_a_slow_machine_stays_connected(self):
        def ask():
            connection.sock.sendall(b"GET /admin/health HTTP/1.1\r\nHost: a\r\n\r\n")
            response = http.client.HTTPResponse(connection.sock)
            response.begin()
            response.read()
            self.assertEqual(response.status, 200)

        with Raw(self.port, 60 * SLOW, self.store.host, tls=True) as connection:
            port = connection.sock.getsockname()[1]
            ask()  # The master soon closes a connection that has never sent a request.
            self.freeze("master")
            self.await_log("Health check for server ready/store1 failed")
            os.kill(self.store.parts()["master"], signal.SIGCONT)
            self.assertRegex(self.proxy.log_text(), r"ready/store1 failed.* duration: (49|[5-9]\d)\d\dms")
            ask()
        self.await_log(f":{port} [")

    def test_a_client_of_a_frozen_machine_is_disconnected(self):
        with self.store.until("a client connects",
                              lambda: Raw(self.port, 60 * SLOW, self.store.host, tls=True)) as connection:
            self.freeze("master")
            with self.assertRaises(OSError) as raised:
                connection.sock.sendall(b"GET /admin/health HTTP/1.1\r\nHost: a\r\n\r\n")
                if not connection.sock.recv(1):
                    raise ConnectionError("the proxy has closed the connection")
            self.assertNotIsInstance(raised.exception, TimeoutError)

    def test_a_store_that_refuses_puts_stays_reachable(self):
        self.freeze("a")
        self.store.until("no machine is ready", lambda: "'ready' has no server" in self.proxy.log_text())
        self.await_status("/admin/ready", 503)
