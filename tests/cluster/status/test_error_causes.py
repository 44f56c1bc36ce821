"""An error names its real cause, and its advice fits that cause.

`self.cluster` provides a temporary directory, in which the programs run, and a master that is not started.
The option -d names a server's directory, and -p its port, where 0 means any free port.
"""
import os
import re
import shlex
import shutil
import socket
import subprocess
import unittest
from pathlib import Path

from access import Secret, file_with
from certificates import Authority
from command_runner import ANY, FAILURE, run_command
from harness import BIN, ROOT, ClusterTest, Raw, free_port
from waiting import wait_for, wait_for_log

CA = Authority()
NOBODY = 65534  # This is the ID of the user "nobody".


class CauseTest(ClusterTest):
    def setUp(self):
        self.cluster = self.new_cluster(volumes=0, replicas=1, start=False)

    def refusal(self, name, *args, user=None):
        """Runs a program that must fail, checks that its messages are not vague, and returns them."""
        os.chmod(self.cluster.dir, 0o755)
        # The program is run by its descriptor, because another user may not reach its directory.
        with open(BIN + "/" + name, "rb") as program:
            finished = run_command(name, *args, exit_status=(1, 2), user=user, cwd=self.cluster.dir,
                                   executable=f"/proc/self/fd/{program.fileno()}",
                                   pass_fds=[program.fileno()])

        self.assertNotRegex(finished.stderr, "input/output error|see the error")
        return finished.stderr


class StartTest(CauseTest):
    def test_a_port_that_is_in_use_is_named(self):
        taken = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        _, port = taken.getsockname()

        for name in "larder-master", "larder-volume":
            errors = self.refusal(name, "-d", name + ".d", "-p", port)
            self.assertIn("another program listens", errors)

        errors = self.refusal("larder-master", "-d", "db", "-p", 0, "--s3", port)
        self.assertIn("in --s3", errors)

        errors = self.refusal("larder", "console", "-m", self.cluster.url, "-p", port)
        self.assertIn("another program listens", errors)

    def index_refusal(self, path, user=None):
        return self.refusal("larder-master", "--db", path, "-p", 0, user=user)

    def test_an_unusable_path_of_the_index_is_explained(self):
        Path(self.cluster.path("file")).touch()
        os.symlink("nowhere", self.cluster.path("link"))

        self.assertIn("mkdir -p a/b", self.index_refusal("a/b/db"))
        self.assertIn("file is not a directory", self.index_refusal("file"))
        self.assertIn("file is not a directory", self.index_refusal("file/db"))
        self.assertIn("symbolic link", self.index_refusal("link"))

    @unittest.skipIf(os.getuid(), "it needs root")
    def test_an_index_of_another_user_gets_the_advice_to_chown_it(self):
        self.cluster.master.start()  # This creates "index" as root.
        self.cluster.master.stop()

        self.assertRegex(self.index_refusal("index", user=NOBODY), "owned by root.*chown -R nobody index")

        # The directory now belongs to the user, but the files in it do not.
        os.chown(self.cluster.path("index"), NOBODY, NOBODY)
        self.assertRegex(self.index_refusal("index", user=NOBODY), "index/LOCK.*chown -R")

    @unittest.skipIf(os.getuid(), "it needs root")
    def test_an_index_that_the_user_may_not_create_gets_the_command_that_creates_it(self):
        self.assertIn("install -d -o nobody new", self.index_refusal("new", user=NOBODY))

    @unittest.skipIf(os.getuid(), "it needs root")
    def test_an_unreadable_file_does_not_get_the_advice_to_create_it(self):
        Path(self.cluster.path("private")).touch(0o600)

        for option in ("--secret", "--credentials", "--tls-ca", "--config"):
            with self.subTest(option):
                errors = self.refusal("larder", "ls", "-m", self.cluster.url, option, "private", user=NOBODY)
                self.assertIn("may not read private", errors)
                self.assertNotIn("openssl rand", errors)

    def setup_refusal(self, *arguments, root_mode):
        """Runs `larder server` as another user, who sees an empty /root with this mode."""
        # The program is opened first, because its directory may be below /root.
        script = f"""exec 3<"$0"
                     cd /
                     ip link set lo up
                     mount -t tmpfs -o mode={root_mode} none /root
                     exec setpriv --reuid {NOBODY} /proc/self/fd/3 server --setup-only "$@" """
        return run_command("unshare", "--mount", "--net", "sh", "-ec", script, BIN + "/larder", *arguments,
                           exit_status=FAILURE).stderr

    @unittest.skipIf(os.getuid(), "it needs root")
    def test_a_directory_of_root_names_the_id_for_a_container(self):
        for path in "/root", "/root/store":
            errors = self.setup_refusal(path, root_mode="755")
            self.assertRegex(errors, f"owned by root.*to user {NOBODY}")

    @unittest.skipIf(os.getuid(), "it needs root")
    def test_a_home_that_systemd_hides_does_not_get_the_advice_to_chmod(self):
        # systemd's ProtectHome= puts an empty directory without any permission there.
        errors = self.setup_refusal("--machines=a,b,c", "--secret=/root/secret", "/absent", root_mode="000")

        self.assertIn("systemd hides /root", errors)
        self.assertNotIn("chmod", errors)

    def test_a_privileged_port_names_the_capability(self):
        first_unprivileged = Path("/proc/sys/net/ipv4/ip_unprivileged_port_start")
        if first_unprivileged.exists() and int(first_unprivileged.read_text()) <= 1:
            self.skipTest("every user may listen on every port here")
        os.mkdir(self.cluster.path("own"))
        os.chmod(self.cluster.path("own"), 0o777)
        ordinary_user = NOBODY if os.getuid() == 0 else None

        def refusal_of(name, *ports):
            return self.refusal(name, "-d", "own/" + name, "--listen", "127.0.0.1", *ports,
                                user=ordinary_user)

        self.assertIn("CAP_NET_BIND_SERVICE", refusal_of("larder-master", "-p", 1))
        self.assertIn("CAP_NET_BIND_SERVICE", refusal_of("larder-master", "-p", 0, "--s3", 1))
        self.assertIn("CAP_NET_BIND_SERVICE", refusal_of("larder-volume", "-p", 1))

    def test_an_ipv6_address_in_brackets_is_accepted(self):
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            self.skipTest("this machine has no IPv6")
        master = self.cluster.new_master(["--listen", "[::1]"])
        self.cluster.master = master  # The cluster stops it after the test.

        master.start(wait=False)  # The harness would wait for it on 127.0.0.1.

        wait_for_log(master, "event=listening")
        with Raw(master.port, host="::1") as connection:
            connection.send(b"GET /admin/health HTTP/1.0\r\n\r\n")
            self.expect(connection.answer(), 200)


class FileSystemTest(CauseTest):
    """`disk` is a file system with 8 MiB and 200 inodes."""

    def setUp(self):
        super().setUp()
        self.disk = self.cluster.path("disk")
        os.mkdir(self.disk)
        mount = "mount", "-t", "tmpfs", "-o", "size=8m,nr_inodes=200", "larder-test", self.disk
        if os.getuid() or run_command(*mount, exit_status=ANY).exit_status:
            self.skipTest("it needs the permission to mount")
        self.addCleanup(run_command, "umount", "-l", self.disk)

        # The "used" directories exist before the disk fails, and the "new" ones do not.
        self.assert_starts("larder-master", "used-master")
        self.assert_starts("larder-volume", "used-volume")

    def assert_starts(self, name, directory):
        log = Path(self.cluster.path("start.log"))
        with open(log, "w") as file, subprocess.Popen(
                [BIN + "/" + name, "-d", "disk/" + directory, "-p", "0", "--listen", "127.0.0.1"],
                cwd=self.cluster.dir, stderr=file) as server:
            try:
                wait_for("the server starts or exits",
                         lambda: server.poll() is not None or "=127.0.0.1 port=" in log.read_text())
                self.assertIsNone(server.poll(), log.read_text())
            finally:
                server.terminate()

    def assert_fails(self, name, directory, cause):
        self.assertRegex(self.refusal(name, "-d", "disk/" + directory, "-p", 0), cause)

    def test_a_read_only_file_system_is_named(self):
        run_command("mount", "-o", "remount,ro", self.disk)

        cause = "mounted read-only.*mount it read-write"
        self.assert_fails("larder-master", "new-master", cause)
        self.assert_fails("larder-master", "used-master", cause)
        self.assert_fails("larder-volume", "new-volume", cause)
        self.assert_fails("larder-volume", "used-volume", cause)

    def check_lack_of(self, resource, *, file_content):
        """Fills the disk with such files, and frees it again. New directories are named after `resource`."""
        new_master = resource + "-master"
        new_volume = resource + "-volume"
        filler = Path(self.disk, "fill")
        filler.mkdir()
        with self.assertRaises(OSError):
            for number in range(200):
                (filler / str(number)).write_bytes(file_content)

        cause = "no space left.*df -i"
        self.assert_fails("larder-master", new_master, cause)
        self.assert_fails("larder-master", "used-master", cause)
        self.assert_fails("larder-volume", new_volume, cause)
        self.assert_starts("larder-volume", "used-volume")  # It can still serve reads and deletes.

        # The failed starts have left nothing that prevents a later one.
        shutil.rmtree(filler)
        self.assert_starts("larder-master", "used-master")
        self.assert_starts("larder-master", new_master)
        self.assert_starts("larder-volume", new_volume)

    def test_a_full_disk_is_named_even_after_an_earlier_recovery(self):
        self.check_lack_of("blocks", file_content=bytes(9 << 20))
        self.check_lack_of("inodes", file_content=b"")


class CommandTest(CauseTest):
    def start_master(self, *options):
        self.cluster.master = self.cluster.new_master(options)
        return self.cluster.master.start()

    def assert_ls_names(self, cause, *args):
        """Checks that `larder ls` names the cause, and does not claim that the master is stopped."""
        errors = self.refusal("larder", "ls", *args)
        self.assertIn(cause, errors)
        self.assertNotRegex(errors, "Start it|no connection|no master responds")

    def test_a_stopped_master_gets_the_advice_to_start_it(self):
        master = self.start_master(*CA.options())
        master.stop()

        errors = self.refusal("larder", "ls", "-m", "http://" + master.address)

        self.assertIn("Start it", errors)

    def test_a_tls_problem_is_not_reported_as_a_stopped_master(self):
        master = self.start_master(*CA.options())

        self.assert_ls_names("unknown CA", "-m", "https://" + master.address)
        self.assert_ls_names("speaks TLS only", "-m", "http://" + master.address)

    def test_a_wrong_scheme_or_secret_is_not_reported_as_a_stopped_master(self):
        master = self.start_master(*Secret().options, "--credentials", file_with("me pw admin"))
        other_secret = Secret()

        self.assert_ls_names("without TLS", "-m", "https://" + master.address)
        self.assert_ls_names("different cluster secret", "-m", master.url, *other_secret.options)
        self.assert_ls_names("secret", "-m", master.url, "--credentials", file_with("me no"))

    def test_passwords_are_not_echoed(self):
        url = f"http://user:hunter2@127.0.0.1:{free_port()}"
        # --proxi is misspelled on purpose, because the error for an unknown option quotes the argument.
        commands = {
            "unknown option after the command": ["larder", "ls", "--proxi=" + url],
            "unknown option before the command": ["larder", "--proxi=" + url, "ls"],
            "the master's URL": ["larder", "ls", "-m", url],
            "secret key as an option": ["larder", "ls", "--secret-key=hunter2"],
            "unknown option of the master": ["larder-master", "-proxi=" + url],
            "unknown option of a volume": ["larder-volume", "--proxi=" + url],
            "the master's URL at a volume": ["larder-volume", "-d", "v", "--master", url],
        }
        for case, command in commands.items():
            with self.subTest(case):
                self.assertNotIn("hunter2", self.refusal(*command))


class ReloadTest(ClusterTest):
    def reload(self, server):
        """Runs the ExecReload lines of the unit file as systemd does, and returns the error."""
        unit = Path(ROOT, "tools/package/larder.service.in").read_text()
        for line in re.findall("^ExecReload=(.*)", unit, re.MULTILINE):
            words = [word.replace("@PREFIX@/bin", BIN).replace("$MAINPID", str(server.pid))
                     for word in shlex.split(line)]
            finished = run_command(*words, exit_status=ANY)
            if finished.exit_status:
                return finished.stderr or "failed"
        return ""

    def setUp(self):
        """Starts a master and a volume with TLS and a cluster secret. The master also has credentials."""
        self.secret = Secret()
        self.credentials = file_with("me pw admin")
        tls = CA.options()
        self.certificate = tls[tls.index("--tls-cert") + 1]
        self.cluster = self.new_cluster(
            volumes=1, volume_options=[*tls, *self.secret.options],
            master_options=[*tls, *self.secret.options, "--credentials", self.credentials])

    def assert_reported_until_corrected(self, path, servers, *, bad_text, cause):
        good_text = Path(path).read_text()

        Path(path).write_text(bad_text)
        for server in servers:
            self.assertIn(cause, self.reload(server))

        Path(path).write_text(good_text)
        for server in servers:
            self.assertEqual(self.reload(server), "")

    def test_each_bad_file_is_reported_even_after_earlier_failed_reloads(self):
        # The access key has no permissions.
        self.assert_reported_until_corrected(self.credentials, [self.cluster.master],
                                             bad_text="me pw", cause="line 1")

        self.assert_reported_until_corrected(self.certificate, self.cluster.servers(),
                                             bad_text="nonsense", cause="no certificate")

        self.assert_reported_until_corrected(self.secret.path, self.cluster.servers(),
                                             bad_text="short", cause="16 characters")

        # This cluster secret is valid, but differs from the one in use.
        self.assert_reported_until_corrected(self.secret.path, self.cluster.servers(),
                                             bad_text="x" * 32, cause="has changed")
