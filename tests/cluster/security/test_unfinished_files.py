"""A credentials or TLS file is not loaded while a process is still writing it."""
import os
import shutil
import ssl
import unittest
from pathlib import Path

from access import basic
from certificates import Authority
from command_runner import run_larder
from harness import ClusterTest, fetch
from supervised import ServerTest
from waiting import wait_for, wait_for_log

HALF = "root pw admin\napp pw read"  # Without the rest, "app" could read every key.
REST = " /app/"
NOBODY = 65534
EVENTS_PER_FILE = 2  # Both `larder reload` and the automatic reload log "reload-postponed".


class UnfinishedTest(ClusterTest):
    def setUp(self):
        """Prepares a store that has not started. `self.path` is its master's credentials file."""
        self.cluster = self.new_cluster(volumes=1, start=False)
        self.path = Path(self.cluster.path("credentials"))
        self.path.write_text("root pw admin\n")
        self.cluster.master.argv += ["--credentials", str(self.path)]

    def begin_writing(self, path, text):
        """Overwrites the file with `text`, and returns it while it is still open for writing."""
        file = self.enterContext(path.open("w"))
        print(text, end="", file=file, flush=True)
        return file

    def may_read(self, user, key):
        response = fetch("GET", self.cluster.url + key, None, basic(user + ":pw"))
        return response.status not in (401, 403)

    def finish_writing_and_assert_app_is_confined(self, file):
        """Completes the line of "app", and checks that "app" cannot read outside /app/ before or after."""
        self.assertTrue(self.may_read("root", "/private"))
        self.assertFalse(self.may_read("app", "/private"))
        file.write(REST)
        file.close()
        wait_for("the finished file is loaded", lambda: self.may_read("app", "/app/a"))
        self.assertFalse(self.may_read("app", "/private"))

    def assert_postponed(self, server, earlier_files=0):
        """Checks that the server postpones a reload, as it has already done for `earlier_files` files."""
        refusal = run_larder("reload", server.pid, exit_status=1)
        self.assertIn("open for writing", refusal.stderr)
        wait_for_log(server, "reload-postponed", count=EVENTS_PER_FILE * (earlier_files + 1))

    def test_the_start_skips_half_a_line(self):
        file = self.begin_writing(self.path, HALF)
        self.cluster.master.start()
        self.finish_writing_and_assert_app_is_confined(file)

    def test_an_edit_does_not_make_half_a_line_permanent(self):
        self.begin_writing(self.path, HALF)
        refusal = run_larder("key", "add", "other", "--credentials", self.path, exit_status=1)
        self.assertIn("another process is writing it", refusal.stderr)
        self.assertEqual(self.path.read_text(), HALF)

    @unittest.skipIf(os.getuid(), "needs root")
    def test_a_master_that_does_not_own_the_file_still_notices_the_writer(self):
        """The master detects a writer by asking for a lease on the file. Without ownership or CAP_LEASE, it
        gets none, and must rely on inotify."""
        os.chown(self.path, NOBODY, NOBODY)
        without_leases = ["setpriv", "--bounding-set=-lease", "--inh-caps=-lease"]
        self.cluster.master.argv = without_leases + self.cluster.master.argv
        self.cluster.master.start()
        file = self.begin_writing(self.path, HALF)
        self.assert_postponed(self.cluster.master)
        self.finish_writing_and_assert_app_is_confined(file)

        # The master is paused, so it cannot have watched the new file before it is written.
        self.cluster.master.pause()
        self.path.unlink()
        file = self.begin_writing(self.path, "new pw read\n" + HALF)
        os.chown(self.path, NOBODY, NOBODY)
        self.cluster.master.resume()
        earlier_files = self.cluster.master.log_text().count("reload-postponed") // EVENTS_PER_FILE
        self.assert_postponed(self.cluster.master, earlier_files)
        self.finish_writing_and_assert_app_is_confined(file)
        wait_for("the new file is loaded", lambda: self.may_read("new", "/a"))

    def test_half_a_chain_of_certificates_is_not_served(self):
        ca = Authority()
        cert, key = ca.issue()
        new_cert, new_key = ca.issue()
        servers = self.cluster.servers()
        for server in servers:
            server.argv += ["--tls-cert", cert, "--tls-key", key, "--tls-ca", ca.cert]
            server.url = server.url.replace("http:", "https:")
            server.start()

        def served():
            return {ssl.get_server_certificate(("127.0.0.1", server.port)) for server in servers}

        before = served()
        # The file has the new certificate, which matches the new TLS key, but still lacks the CA's.
        file = self.begin_writing(Path(cert), Path(new_cert).read_text())
        shutil.copy(new_key, key)
        for server in servers:
            self.assert_postponed(server)
        self.assertEqual(served(), before)

        file.write(Path(ca.cert).read_text())
        file.close()
        wait_for("the new certificate is served", lambda: served() == {Path(new_cert).read_text()})


class CopyTest(ServerTest):
    """Each start copies the credentials file from the first disk to security-copy on the other disks."""

    def test_half_a_line_is_not_copied_to_other_disks(self):
        store = self.local_machine()
        (store / "secret").write_text("a cluster secret that is long enough\n")
        store.run("a", "b", "--secret", "secret", "--setup-only")
        copy = store / "b/security-copy/credentials"
        before = copy.read_text()

        with (store / "a/security/credentials").open("w") as file:
            print(HALF, end="", file=file, flush=True)
            store.run("a", "b", "--setup-only")
            self.assertEqual(copy.read_text(), before)
            file.write(REST)
        store.run("a", "b", "--setup-only")
        self.assertEqual(copy.read_text(), HALF + REST)
