"""The HAProxy configuration of larder-production(7), in front of a store whose other machines are down.

Each test has a store with one master and one volume, and HAProxy with the package's haproxy.cfg. That file
lists three machines, of which only store1 responds. HAProxy prefers its backend `ready`, which has the
machines that pass the check /admin/ready.
"""
import http.client
import os
import pathlib
import shutil
import signal
import unittest

from harness import ROOT, SLOW, Raw, Server, fetch, free_port
from supervised import ServerTest
from timing import no_stalls
from waiting import wait_for, wait_for_log

VOLUME = "a"  # This is the directory of the store's only volume, and its name in store.parts().
HEALTH_REQUEST = b"GET /admin/health HTTP/1.1\r\nHost: a\r\n\r\n"


@unittest.skipUnless(shutil.which("haproxy"), "needs haproxy")
@no_stalls
class HAProxyTest(ServerTest):
    def setUp(self):
        self.store = self.local_machine()
        self.store.more["master"] = ["--voltimeout=1s"]  # The master soon notices a frozen volume.
        self.store.start(VOLUME, "--tls")

        self.port = free_port()
        self.url = f"https://{self.store.host}:{self.port}"
        config = self.store / "haproxy.cfg"
        config.write_text(self.adapted_config())
        self.proxy = Server("haproxy", ["haproxy", "-f", str(config)], port=0, ready=None,
                            log=self.store.root / "haproxy.log")
        self.proxy.start(wait=False)
        self.addCleanup(self.proxy.kill)

        self.await_status("/admin/ready", 200)
        # Until a server has passed its first check, one failed check is enough for HAProxy to give it up.
        wait_for_log(self.proxy, "Health check for server ready/store1 succeeded")

    def adapted_config(self):
        """Returns the package's haproxy.cfg with the addresses and paths of this test."""
        host = self.store.host
        replacements = {
            "user haproxy": "maxconn 100",  # HAProxy runs as the test's user.
            "bind :443": f"bind {host}:{self.port}",
            "/etc/haproxy/": f"{self.store.home}/security/",
            "store1:9000": self.store.settings["s3"].partition("//")[2],
            # Nothing listens on these two ports.
            "store2:9000": f"{host}:{free_port()}",
            "store3:9000": f"{host}:{free_port()}",
        }

        text = pathlib.Path(ROOT, "tools/package/proxies/haproxy.cfg").read_text()
        for old, new in replacements.items():
            self.assertIn(old, text)
            text = text.replace(old, new)
        return text

    def await_status(self, path, status):
        wait_for(f"{path} returns {status}", lambda: fetch("GET", self.url + path).status == status,
                 ignoring=OSError)

    def freeze(self, part):
        """Pauses the master, or the volume with this name, until the test ends."""
        pid = self.store.parts()[part]
        os.kill(pid, signal.SIGSTOP)
        self.addCleanup(os.kill, pid, signal.SIGCONT)

        # In a thread's file stat, the state T (stopped) follows the name in parentheses.
        threads = pathlib.Path(f"/proc/{pid}/task")
        wait_for("every thread has stopped",
                 lambda: all(") T " in path.read_text() for path in threads.glob("*/stat")), ignoring=OSError)

    def connect(self):
        return Raw(self.port, 60 * SLOW, self.store.host, tls=True)

    def assert_health_request_succeeds(self, connection):
        connection.sock.sendall(HEALTH_REQUEST)
        response = http.client.HTTPResponse(connection.sock)
        response.begin()
        response.read()
        self.assertEqual(response.status, 200)

    def test_a_client_of_a_slow_machine_stays_connected(self):
        with self.connect() as connection:
            _, client_port = connection.sock.getsockname()
            # The master soon closes a connection that has never sent a request.
            self.assert_health_request_succeeds(connection)

            # The master pauses for one health check, which times out after about 5 seconds.
            self.freeze("master")
            wait_for_log(self.proxy, "Health check for server ready/store1 failed")
            os.kill(self.store.parts()["master"], signal.SIGCONT)
            # The check has taken 4900 to 9999 ms, so it has failed by its timeout.
            self.assertRegex(self.proxy.log_text(), r"ready/store1 failed.* duration: (49|[5-9]\d)\d\dms")

            self.assert_health_request_succeeds(connection)

        # HAProxy logs the connection once it is closed.
        wait_for_log(self.proxy, f":{client_port} [")

    def test_a_client_of_a_frozen_machine_is_disconnected(self):
        """HAProxy must close the connection before the client's own timeout ends."""
        with wait_for("a client connects", self.connect, ignoring=OSError) as connection:
            self.freeze("master")

            # The client may see either a reset or an orderly close.
            with self.assertRaises(OSError) as raised:
                connection.sock.sendall(HEALTH_REQUEST)
                if not connection.sock.recv(1):
                    raise ConnectionError("the proxy has closed the connection")
            self.assertNotIsInstance(raised.exception, TimeoutError)

    def test_a_store_that_refuses_puts_stays_reachable(self):
        """With its only volume frozen, the store is not ready. HAProxy then uses its second backend, so
        the 503 comes from larder."""
        self.freeze(VOLUME)

        wait_for_log(self.proxy, "'ready' has no server")
        self.await_status("/admin/ready", 503)
