"""`larder console` as a network service: its limits, its address and its notification of readiness."""
import os
import pathlib
import select
import socket
import subprocess

from access import file_with
from certificates import Authority
from command_runner import ANY, run_command
from console import Console
from harness import BIN, SANITIZED, SLOW, UNSHARE, ClusterTest, Raw, raw
from waiting import wait_for

MIB = 1 << 20
UNFINISHED_MAX = 32  # Of the tests' 100 large unfinished requests, the console may keep this many.
CONNECTIONS_MAX = 512
# This request lacks the empty line that would end its headers.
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

    def test_headers_are_limited_to_64_kib(self):
        console = self.enterContext(Console(self.cluster))

        self.expect(raw(console.port, GET + b"Cookie: " + b"x" * 60_000 + b"\r\n\r\n"), 200)
        self.expect(raw(console.port, GET + b"Cookie: " + b"x" * 66_000 + b"\r\n\r\n"), 400)

    def test_a_body_is_limited_to_1_mib(self):
        console = self.enterContext(Console(self.cluster))
        head = b"PUT /upload HTTP/1.1\r\nContent-Length: %d\r\n\r\n" % (MIB + 1)

        self.expect(raw(console.port, head), 413)

    def test_a_form_is_limited_to_10000_fields(self):
        console = self.enterContext(Console(self.cluster))
        form = b"a=&" * 10_001
        head = b"POST /keys HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n" % len(form)

        self.assertIn(b"too many fields", self.expect(raw(console.port, head + form), 413).body)

    def test_unfinished_requests_take_limited_memory(self):
        console = self.enterContext(Console(self.cluster, "--login"))
        without_last_byte = b"PUT /upload HTTP/1.1\r\nContent-Length: %d\r\n\r\n" % MIB + bytes(MIB - 1)
        without_end_of_headers = GET + b"a:\r\n" * 20_000

        for unfinished in without_last_byte, without_end_of_headers:
            senders = []
            for _ in range(100):
                sender = self.enterContext(Raw(console.port))
                sender.send(unfinished)
                senders.append(sender)
            # The deadline is shorter than the timeout for a request, which would close them all anyway.
            wait_for("most are closed",
                     lambda senders=senders: sum(map(is_closed, senders)) >= 100 - UNFINISHED_MAX,
                     within=8 * SLOW)
            self.expect(console.get(), 200)

        if not SANITIZED:
            self.assertLess(console.peak_memory(), 100 * MIB)

    def test_idle_and_slow_clients_are_disconnected(self):
        console = self.enterContext(Console(self.cluster, "--login"))

        # The oldest idle connections make way for new ones.
        excess = 8
        idle = [self.enterContext(Raw(console.port)) for _ in range(CONNECTIONS_MAX + excess)]
        self.expect(console.get(), 200)
        for connection in idle[:excess]:
            self.assertTrue(is_closed(connection, seconds=1))
        newest = idle[-1]
        self.assertFalse(is_closed(newest))

        def send_a_byte_and_check():
            newest.send(b"x")
            return is_closed(newest, seconds=0.5)

        # A client that keeps sending single bytes is disconnected too, because a request has ten seconds.
        newest.send(GET + b"Cookie: ")
        wait_for("the slow client is disconnected", send_a_byte_and_check, within=20 * SLOW)

    def test_a_console_on_a_network_address_reports_readiness_and_serves_only_https(self):
        if run_command(*ISOLATED, "true", exit_status=ANY).exit_status:
            self.skipTest("this user cannot create a network namespace")

        authority = Authority()
        # One file has both the certificate and its TLS key. The socket stands in for systemd.
        cert, key = authority.issue("IP:192.0.2.1")
        both = file_with(pathlib.Path(cert).read_text() + pathlib.Path(key).read_text())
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
