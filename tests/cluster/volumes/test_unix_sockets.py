"""The servers of one machine exchange objects through Unix sockets, and use TCP if they cannot.

Each event loop of a volume server listens on the socket HOST:PORT.N in --socket-dir. The master runs with
--relay, so that reads pass through it too. Every request must be signed with the cluster secret.
"""
import os
import re
import resource
import shutil
import signal
import socket
import tempfile
import unittest
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import http11
import timing
from access import Secret
from certificates import Authority
from command_runner import run_command
from harness import BIN, SLOW, ClusterTest, Raw, fetch, file_path
from supervised import ServerTest
from waiting import wait_for, wait_for_log

MIB = 1 << 20
LARGE = os.urandom(3 * MIB)
NOBODY = 65534
ROOT_KEY = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=root-password"]
needs_root = unittest.skipIf(os.getuid(), "only root can act as another user")


def list_sockets(*arguments):
    return run_command("ss", "-Hn", *arguments).stdout


def tcp_bytes(volume):
    """Returns the bytes that have passed through the open TCP connections of a volume server."""
    listing = list_sockets("-ti", "sport", "=", f":{volume.port}")
    return sum(map(int, re.findall(r"bytes_(?:received|acked):(\d+)", listing)))


class Accepted(NamedTuple):
    socket_path: str
    unread_bytes: int
    unsent_bytes: int


def accepted_connections(directory):
    """Returns the server's end of each connection to a Unix socket in the directory."""
    connections = []
    for line in list_sockets("-x", "state", "established").splitlines():
        _, unread, unsent, path, *_ = line.split()
        if path.startswith(f"{directory}/"):
            connections.append(Accepted(path, unread_bytes=int(unread), unsent_bytes=int(unsent)))
    return connections


def sockets_in_use(directory):
    return {connection.socket_path for connection in accepted_connections(directory)}


@contextmanager
def as_nobody():
    os.seteuid(NOBODY)
    try:
        yield
    finally:
        os.seteuid(0)


class UnixConnection(Raw):
    def __init__(self, path):
        self.buffer = b""
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(30 * SLOW)
        self.sock.connect(str(path))


@unittest.skipUnless(shutil.which("ss"), "needs ss")
class SocketTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.secret = Secret()
        cls.tls = Authority().options()

    def start(self, volumes=1, master_options=(), volume_options=(), subdirectory="", sockets=True):
        """Starts self.store, whose sockets are in self.dir. self.volume is the first volume, and self.path
        is its first socket. A volume server has one event loop, unless `volume_options` says otherwise."""
        top = Path(tempfile.mkdtemp(prefix="larder-test.", dir="/dev/shm"))
        self.addCleanup(shutil.rmtree, top, ignore_errors=True)
        self.dir = top / subdirectory
        self.dir.mkdir(0o700, exist_ok=True)
        options = [*self.tls, *self.secret.options, f"--socket-dir={self.dir if sockets else ''}"]
        with timing.racing():
            self.store = self.new_cluster(volumes=volumes, subvolumes=1, start=False,
                                          master_options=[*options, "--relay", *master_options],
                                          volume_options=[*options, "--threads=1", *volume_options])

        # The test's HTTP client signs its requests to these ports.
        for server in self.store.servers():
            http11.SIGNERS[server.port] = self.secret.sign
        for server in self.store.volumes:
            server.start()
        self.store.start_master()
        self.volume = self.store.volumes[0]
        self.path = self.dir / f"{self.volume.address}.0"

    def round_trip(self):
        """Stores and reads objects, and returns "tcp" or "unix" for the way by which they have travelled."""
        before = tcp_bytes(self.volume)
        for body in b"small", LARGE:
            key = self.key()
            self.expect(self.store.put(key, body), 201)
            self.assertEqual(self.expect(self.store.request("GET", key, follow=False), 200).body, body)
        return "tcp" if tcp_bytes(self.volume) - before > MIB else "unix"

    def signed(self, server, method, target, body=b""):
        """Returns the bytes of a signed request."""
        headers = {"Host": server.address, "Content-Length": len(body),
                   **self.secret.sign(method, server.address, target, {})}
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return f"{method} {target} HTTP/1.1\r\n{lines}\r\n".encode() + body

    def replace_socket(self):
        """Puts the test's own socket in place of the volume's, and returns it. It does not listen yet."""
        self.path.unlink()
        listener = self.enterContext(socket.socket(socket.AF_UNIX))
        listener.bind(str(self.path))
        return listener

    def restart_master(self):
        """Ends the master's open connections."""
        self.store.client.close()
        self.store.master.stop()
        self.store.start_master()


class Routes(SocketTest):
    def test_objects_use_the_socket_and_health_checks_do_not(self):
        self.start()
        self.assertEqual(self.round_trip(), "unix")
        before = tcp_bytes(self.volume)
        wait_for("a health check arrives over TCP", lambda: tcp_bytes(self.volume) > before)

        for _ in range(20):
            self.expect(self.store.put(self.key(), b"x"), 201)
        self.assertIn(len(accepted_connections(self.dir)), range(1, 20), "connections are not reused")

        # A volume server removes its socket when it stops.
        self.volume.stop()
        self.assertEqual(list(self.dir.iterdir()), [])

    def test_every_event_loop_gets_connections(self):
        self.start(volume_options=["--threads=2"])
        used = set()

        def uses_both():
            self.restart_master()
            self.expect(self.store.put(self.key(), b"x"), 201)
            used.update(sockets_in_use(self.dir))
            return len(used) == 2

        wait_for("both sockets have been used", uses_both)

    def test_a_repair_pulls_through_the_socket(self):
        self.start(volumes=2)
        self.expect(self.store.put("/pulled", LARGE), 201)
        source, target = self.store.volumes
        (file,) = self.store.files(target)

        Path(target.dir, file).unlink()
        self.expect(self.store.request("REBALANCE", "/pulled"), 204)
        self.assertEqual(Path(target.dir, file).read_bytes(), LARGE)
        self.assertLess(tcp_bytes(source), MIB)

        # With the master stopped, the remaining connection to the source is the target's.
        self.store.master.stop()
        self.assertIn(str(self.path), sockets_in_use(self.dir))

    def test_a_missing_or_stale_socket_falls_back(self):
        self.start()
        self.replace_socket().close()
        self.restart_master()
        self.assertEqual(self.round_trip(), "tcp")

        # A restart replaces the stale socket.
        self.volume.kill()
        self.volume.start()
        self.assertEqual(self.round_trip(), "unix")

        # Without a socket, the master uses TCP again.
        self.path.unlink()
        self.assertEqual(self.round_trip(), "tcp")

    def test_a_full_backlog_falls_back(self):
        self.start()
        self.replace_socket().listen(0)
        self.enterContext(UnixConnection(self.path))  # This connection fills the backlog.
        self.restart_master()
        self.assertEqual(self.round_trip(), "tcp")

    def test_a_long_path_falls_back(self):
        self.start(subdirectory="d" * 100)  # The path of a Unix socket is limited to 108 bytes.
        self.assertEqual(self.round_trip(), "tcp")
        self.assertEqual(list(self.dir.iterdir()), [])

    def test_a_slow_reader_gets_every_byte(self):
        self.start()
        body = os.urandom(24 * MIB)
        self.expect(self.store.put("/slow", body), 201)
        master = self.store.master

        def unsent_bytes():
            return max(connection.unsent_bytes for connection in accepted_connections(self.dir))

        # The volume server queues less than 512 KiB in its socket while the reader is slow. The reader's
        # _fill() receives until its buffer has the given length.
        with Raw(master.port, 60 * SLOW, rcvbuf=4096, tls=True) as reader:
            reader.send(self.signed(master, "GET", "/slow"))
            status, _ = reader.head()
            self.assertEqual(status, 200)
            while len(reader.buffer) < len(body) // 2:
                held = wait_for("the volume server waits for the reader", unsent_bytes)
                self.assertLess(held, 512 * 1024)
                self.assertTrue(reader._fill(len(reader.buffer) + 3 * MIB))

            reader._fill(len(body))
            self.assertTrue(reader.buffer == body)


class Guards(SocketTest):
    def test_the_option_requires_the_secret(self):
        for program, option in ("larder-master", "--db"), ("larder-volume", "--dir"):
            refusal = run_command(f"{BIN}/{program}", option, "/dev/null/none", "--socket-dir=/dev/shm",
                                  exit_status=2)
            self.assertIn("--socket-dir requires --secret", refusal.stderr)

    def test_requests_must_be_signed(self):
        self.start()
        with UnixConnection(self.path) as client:
            client.send(b"PUT /aa/bb/YQ== HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx")
            self.expect(client.answer(), 403)

    def test_the_connection_limit_counts_both_kinds(self):
        self.start(volume_options=["--max-connections=4"])
        self.store.master.stop()
        # Without its final empty line, a request keeps its connection busy.
        unfinished = self.signed(self.volume, "GET", file_path("/absent")).removesuffix(b"\r\n")
        for _ in range(4):
            self.enterContext(UnixConnection(self.path)).send(unfinished)

        # A fifth connection is refused, both on the Unix socket and over TCP.
        with UnixConnection(self.path) as client:
            self.expect(client.send(unfinished + b"\r\n").answer(), 503)
        self.expect(fetch("GET", self.volume.url + file_path("/absent")), 503)

    def test_a_connection_waits_while_descriptors_are_exhausted(self):
        self.start()
        self.store.master.stop()
        limits = resource.prlimit(self.volume.pid, resource.RLIMIT_NOFILE)
        # The three standard streams use up a limit of 3 descriptors.
        _, hard_limit = limits
        resource.prlimit(self.volume.pid, resource.RLIMIT_NOFILE, (3, hard_limit))

        with UnixConnection(self.path) as client:
            client.send(self.signed(self.volume, "GET", "/admin/metrics"))
            wait_for_log(self.volume, "cannot accept connections")
            resource.prlimit(self.volume.pid, resource.RLIMIT_NOFILE, limits)
            self.expect(client.answer(), 200)

    def test_a_stopping_server_finishes_an_upload(self):
        self.start()
        self.store.master.stop()
        request = self.signed(self.volume, "PUT", file_path("/last"), LARGE)
        with UnixConnection(self.path) as client:
            client.send(request[:-1])
            self.volume.ask_to_end()
            wait_for("the socket is removed", lambda: not self.path.exists())
            self.expect(client.send(request[-1:]).answer(), 201)

    def test_a_directory_that_others_can_write_to_is_not_used(self):
        self.start()
        self.dir.chmod(0o777)
        self.restart_master()
        self.assertEqual(self.round_trip(), "tcp")

        # The volume server does not create a socket there either.
        self.volume.kill()
        self.path.unlink()
        self.volume.start()
        self.assertFalse(self.path.exists())

    def test_the_names_in_such_a_directory_are_not_counted(self):
        """Another user could create enough names to stall the master's event loops."""
        self.start()
        self.dir.chmod(0o777)
        link = self.path.with_suffix(".1")
        link.symlink_to(self.path)
        os.utime(link, (0, 0), follow_symlinks=False)
        if not (link.exists() and link.lstat().st_atime):
            self.skipTest("needs a /dev/shm that records access times")

        # The link's access time shows whether the master has followed it.
        os.utime(link, (0, 0), follow_symlinks=False)
        self.restart_master()
        self.assertEqual(self.round_trip(), "tcp")
        self.assertEqual(link.lstat().st_atime, 0)

    @needs_root
    def test_another_user_cannot_use_the_socket(self):
        self.start()
        self.dir.chmod(0o755)
        self.path.chmod(0o777)
        request = self.signed(self.volume, "GET", "/admin/health")
        with as_nobody():
            stranger = UnixConnection(self.path)
        with stranger, UnixConnection(self.path) as owner:
            self.assertIsNone(stranger.send(request).answer())  # The server closes the connection.
            self.expect(owner.send(request).answer(), 200)

    @needs_root
    def test_another_user_cannot_impersonate_the_socket(self):
        self.start()
        listener = self.replace_socket()
        with as_nobody():
            listener.listen(100)  # Clients see the user who has made this call.

        # The master uses TCP instead.
        self.restart_master()
        self.assertEqual(self.round_trip(), "tcp")

        # It has sent nothing to the other user's socket.
        self.store.master.stop()
        listener.setblocking(False)
        received = []
        with self.assertRaises(BlockingIOError):  # This ends the loop when no connection is left.
            while True:
                with listener.accept()[0] as connection:
                    received.append(connection.recv(100))
        self.assertEqual(set(received), {b""})


class AbandonedWrites(SocketTest):
    # With one event loop, the master sends the second write on the connection of the first.
    # The test must send that write and see it in the socket before the master gives the volume up.
    ONE_LOOP = ["--threads=1", "--voltimeout=15s"]

    def test_a_write_in_the_backlog_is_dropped_if_its_client_has_left(self):
        self.start()
        self.store.master.stop()
        self.volume.pause()
        with UnixConnection(self.path) as gone:
            gone.send(self.signed(self.volume, "PUT", file_path("/abandoned"), b"x"))
        with UnixConnection(self.path) as waiting:
            waiting.send(self.signed(self.volume, "PUT", file_path("/awaited"), b"x"))
            self.volume.resume()
            self.expect(waiting.answer(), 201)
        self.volume.stop()  # This finishes every request that the server has begun.
        self.assertEqual(self.store.files(self.volume), [file_path("/awaited")[1:]])

    def assert_abandoned_write_leaves_no_file(self, unread):
        """Checks that a write which the master has abandoned leaves no file. `unread` returns the bytes that
        wait in the paused volume server's socket. The request stays there after the master has closed the
        connection, so the server carries it out when it resumes. The master's cleanup comes later than
        that."""
        self.expect(self.store.put("/kept", b"x"), 201)
        self.store.wait_idle()
        kept = self.store.files(self.volume)

        self.volume.pause()
        master = self.store.master
        with Raw(master.port, 120 * SLOW, tls=True) as client:
            client.send(self.signed(master, "PUT", "/abandoned", b"y" * 5000))
            wait_for("the write is in the volume server's socket", lambda: unread() > 5000)
            self.assertGreaterEqual(client.answer().status, 500)
        self.assertTrue(self.store.work_left())

        self.volume.resume()
        self.store.wait_idle()
        self.expect(self.store.get("/abandoned"), 404)
        self.volume.stop()
        self.assertEqual(self.store.files(self.volume), kept)

    def test_a_write_on_an_open_socket_is_cleaned_up(self):
        def unread():
            return max(connection.unread_bytes for connection in accepted_connections(self.dir))

        self.start(master_options=self.ONE_LOOP)
        self.assert_abandoned_write_leaves_no_file(unread)

    def test_a_write_on_an_open_tcp_connection_is_cleaned_up_alike(self):
        def unread():
            rows = list_sockets("-t", "state", "established", "sport", "=",
                                f":{self.volume.port}").splitlines()
            return max(int(row.split()[0]) for row in rows)

        self.start(master_options=self.ONE_LOOP, sockets=False)
        self.assert_abandoned_write_leaves_no_file(unread)


class Supervisor(ServerTest):
    """`larder server` runs a master, and a volume server for each of the directories "a" and "b"."""

    def socket_directory_of(self, machine):
        """Returns the --socket-dir on which the master and both volume servers must agree."""
        directories = set()
        for name in ("master", "a", "b"):
            command_line = Path(f"/proc/{machine.parts()[name]}/cmdline").read_text()
            directories.add(re.search("--socket-dir=([^\0]+)", command_line)[1])
        (directory,) = directories
        return Path(directory)

    def test_each_store_has_a_private_directory_until_it_stops(self):
        first = self.local_machine()
        second = self.local_machine()
        first.start("a", "b", env=ROOT_KEY)
        second.start("a", "b", env=ROOT_KEY)

        own = self.socket_directory_of(first)
        other = self.socket_directory_of(second)
        self.assertNotEqual(own, other)
        self.assertEqual(own.stat().st_mode & 0o777, 0o700)

        # After an upload, both volume servers have accepted connections on their sockets.
        self.expect(first.request("PUT", "/photos/a", LARGE), 201)
        servers = {Path(path).stem for path in sockets_in_use(own)}  # The stem is HOST:PORT.
        self.assertEqual(len(servers), 2)

        # A start after a kill removes the old directory, and leaves that of the other store alone.
        first.stop(signal.SIGKILL)
        first.start("a", "b", env=ROOT_KEY)
        self.assertFalse(own.exists())
        self.assertTrue(list(other.iterdir()))
        second.stop()
        self.assertFalse(other.exists())
