"""`larder console` as a network service: its limits, its address and its notification of readiness."""
import os
import pathlib
import select
import socket
import subprocess
import time

from access import file_with
from certificates import Authority
from command_runner import ANY, run_command
from console import Console
from harness import BIN, SANITIZED, SLOW, UNSHARE, ClusterTest, Raw, raw
from waiting import wait_for

MIB = 1 << 20
UNFINISHED_MAX = 32  # Of the tests' 100 large unfinished requests, the console may keep this many.
GET = b"GET /console.css HTTP/1.1\r\nHost: localhost\r\n"
# This prefix runs a command in a new network namespace that has the address 192.0.2.1.
ISOLATED = [*UNSHARE, "-n", "sh", "-ec",
            'ip link set lo up; ip address add 192.0.2.1/32 dev lo; exec "$@"', "sh"]


def is_closed(connection, seconds=0):
    poller = select.poll()
    poller.register(connection.sock, select.POLLIN)
    return bool(poller.poll(seconds * 1000)) and connection.head() is None


class NetworkTest(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def test_the_limits_of_a_request(self):
        console = self.enterContext(Console(self.cluster))
        # The headers may have 64 KiB, and the body 1 MiB.
        for size, status in ((60_000, 200), (66_000, 400)):
            self.expect(raw(console.port, GET + b"Cookie: " + b"x" * size + b"\r\n\r\n"), status)
        self.expect(raw(console.port, b"PUT /upload HTTP/1.1\r\nContent-Length: %d\r\n\r\n" % (MIB + 1)), 413)

    def test_unfinished_requests_take_limited_memory(self):
        console = self.enterContext(Console(self.cluster, "--login"))
        piece = b"PUT /upload HTTP/1.1\r\nContent-Length: %d\r\n\r\n" % MIB + bytes(MIB - 1)
        # One request lacks the last byte of its body, and the other the empty line after its headers.
        for unfinished in (piece, GET + b"a:\r\n" * 20_000):
            senders = [self.enterContext(Raw(console.port)).send(unfinished) for _ in range(100)]
            # The deadline is shorter than the timeout for a request, which would close them all anyway.
            wait_for("most are closed",
                     lambda senders=senders: sum(map(is_closed, senders)) >= 100 - UNFINISHED_MAX,
                     within=8 * SLOW)
            self.expect(console.get(), 200)
        if not SANITIZED:
            self.assertLess(console.peak_memory(), 100 * MIB)

    def test_idle_and_slow_clients_are_disconnected(self):
        console = self.enterContext(Console(self.cluster, "--login"))

        # The console keeps 512 connections, so the oldest idle ones make way for new ones.
        idle = [self.enterContext(Raw(console.port)) for _ in range(520)]
        self.expect(console.get(), 200)
        self.assertTrue(all(is_closed(connection, 1) for connection in idle[:8]))
        self.assertFalse(is_closed(idle[-1]))

        # A client that keeps sending single bytes is disconnected too, because a request has ten seconds.
        slow = idle[-1].send(GET + b"Cookie: ")
        deadline = time.monotonic() + 20 * SLOW
        while not is_closed(slow.send(b"x"), 0.5):
            self.assertLess(time.monotonic(), deadline)

    def test_another_address_and_readiness(self):
        if run_command(*ISOLATED, "true", exit_status=ANY).exit_status:
            self.skipTest("this user cannot create a network namespace")

        authority = Authority()
        # One file has both the certificate and its TLS key. The socket stands in for systemd.
        both = file_with("".join(pathlib.Path(path).read_text() for path in authority.issue("IP:192.0.2.1")))
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(self.cluster.path("notify"))
        manager.settimeout(30 * SLOW)
        argv = [*ISOLATED, BIN + "/larder", "console", "--master=" + self.cluster.url, "--no-open",
                "--listen=0.0.0.0", "--port=3080", "--login", "--tls-cert=" + both, "--tls-key=" + both]
        environment = {**os.environ, "NOTIFY_SOCKET": manager.getsockname()}
        console = self.enterContext(subprocess.Popen(argv, stdout=subprocess.PIPE, env=environment))
        self.addCleanup(console.kill)

        # The console notifies the service manager, and prints a URL with the host name.
        self.assertEqual(manager.recv(100), b"READY=1")
        self.assertEqual(console.stdout.readline().decode(), f"https://{socket.gethostname()}:3080/\n")

        # It serves HTTPS at the namespace's address, and explains that plain HTTP is not accepted.
        user = ["-U", "--preserve-credentials"] if os.getuid() else []
        curl = ["nsenter", "-t", str(console.pid), "-n", *user,
                "curl", "-sS", "-m", "30", "--noproxy", "*", "--cacert", authority.cert]
        for scheme, words in (("https", "Sign in"), ("http", "requires TLS")):
            self.assertIn(words, run_command(*curl, scheme + "://192.0.2.1:3080/").stdout)

        console.terminate()
        self.assertEqual(console.wait(20 * SLOW), 0)
