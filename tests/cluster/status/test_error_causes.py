"""An error names its real cause, and its advice fits that cause."""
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
    def test_listening(self):
        with socket.create_server(("127.0.0.1", 0)) as taken:
            port = taken.getsockname()[1]
            for name in ("larder-master", "larder-volume"):
                self.assertIn("another program listens", self.refusal(name, "-d", name + ".d", "-p", port))
            self.assertIn("in --s3", self.refusal("larder-master", "-d", "db", "-p", 0, "--s3", port))
            self.assertIn("another program listens",
                          self.refusal("larder", "console", "-m", self.cluster.url, "-p", port))

    def test_the_path_of_the_index(self):
        Path(self.cluster.path("file")).touch()
        os.symlink("nowhere", self.cluster.path("link"))
        for path, cause in (("a/b/db", "mkdir -p a/b"), ("file", "file is not a directory"),
                            ("file/db", "file is not a directory"), ("link", "symbolic link")):
            self.assertIn(cause, self.refusal("larder-master", "--db", path, "-p", 0))

    @unittest.skipIf(os.getuid(), "it needs root")
    def test_files_of_another_user(self):
        self.cluster.master.start().stop()  # This creates "index" as root.
        for path, cause in (("index", "owned by root.*chown -R nobody index"),
                            ("new", "install -d -o nobody new")):
            self.assertRegex(self.refusal("larder-master", "--db", path, "-p", 0, user=NOBODY), cause)

        # The directory now belongs to the user, but the files in it do not.
        os.chown(self.cluster.path("index"), NOBODY, NOBODY)
        self.assertRegex(self.refusal("larder-master", "--db", "index", "-p", 0, user=NOBODY),
                         "index/LOCK.*chown -R")

        Path(self.cluster.path("private")).touch(0o600)
        for option in ("--secret", "--credentials", "--tls-ca", "--config"):
            errors = self.refusal("larder", "ls", "-m", self.cluster.url, option, "private", user=NOBODY)
            self.assertIn("may not read private", errors)
            self.assertNotIn("openssl rand", errors)

    def setup_refusal(self, mode, *arguments):
        """Runs `larder server` as another user, who sees an empty /root with this mode."""
        script = f"""exec 3<"$0"; cd /; ip link set lo up; mount -t tmpfs -o mode={mode} none /root
                     exec setpriv --reuid {NOBODY} /proc/self/fd/3 server --setup-only "$@" """
        return run_command("unshare", "--mount", "--net", "sh", "-ec", script, BIN + "/larder", *arguments,
                           exit_status=FAILURE).stderr

    @unittest.skipIf(os.getuid(), "it needs root")
    def test_a_directory_of_root_names_the_id_for_a_container(self):
        for path in "/root", "/root/store":
            self.assertRegex(self.setup_refusal("755", path), f"owned by root.*to user {NOBODY}")

    @unittest.skipIf(os.getuid(), "it needs root")
    def test_a_home_that_systemd_hides(self):
        errors = self.setup_refusal("000", "--machines=a,b,c", "--secret=/root/secret", "/absent")
        self.assertIn("systemd hides /root", errors)
        self.assertNotIn("chmod", errors)

    def test_a_privileged_port(self):
        first = Path("/proc/sys/net/ipv4/ip_unprivileged_port_start")
        if first.exists() and int(first.read_text()) <= 1:
            self.skipTest("every user may listen on every port here")
        os.mkdir(self.cluster.path("own"))
        os.chmod(self.cluster.path("own"), 0o777)
        for name, *args in (("larder-master", "-p", 1), ("larder-master", "-p", 0, "--s3", 1),
                            ("larder-volume", "-p", 1)):
            self.assertIn("CAP_NET_BIND_SERVICE",
                          self.refusal(name, "-d", "own/" + name, "--listen", "127.0.0.1", *args,
                                       user=None if os.getuid() else NOBODY))

    def test_an_ipv6_address_in_brackets(self):
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            self.skipTest("this machine has no IPv6")
        master = self.cluster.master = self.cluster.new_master(["--listen", "[::1]"])
        master.start(wait=False)
        wait_for_log(master, "event=listening")
        with Raw(master.port, host="::1") as connection:
            self.expect(connection.send(b"GET /admin/health HTTP/1.0\r\n\r\n").answer(), 200)


class FileSystemTest(CauseTest):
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

    def assert_all_fail(self, cause, *directories):
        """Each directory's name ends in "-master" or "-volume", which chooses the server."""
        for directory in directories:
            name = "larder-" + directory.partition("-")[2]
            self.assertRegex(self.refusal(name, "-d", "disk/" + directory, "-p", 0), cause)

    def test_read_only(self):
        run_command("mount", "-o", "remount,ro", self.disk)
        self.assert_all_fail("mounted read-only.*mount it read-write",
                             "new-master", "used-master", "new-volume", "used-volume")

    def test_full(self):
        for number, content in enumerate((bytes(9 << 20), b"")):  # no blocks, then no inodes
            fill = Path(self.disk, "fill")
            fill.mkdir()
            with self.assertRaises(OSError):
                for name in range(200):
                    (fill / str(name)).write_bytes(content)

            self.assert_all_fail("no space left.*df -i", "new%d-master" % number, "used-master",
                                 "new%d-volume" % number)
            self.assert_starts("larder-volume", "used-volume")  # It can still serve reads and deletes.

            shutil.rmtree(fill)
            self.assert_starts("larder-master", "used-master")
            self.assert_starts("larder-master", "new%d-master" % number)
            self.assert_starts("larder-volume", "new%d-volume" % number)


class CommandTest(CauseTest):
    def test_only_a_stopped_master_gets_the_advice_to_start_it(self):
        self.cluster.master = self.cluster.new_master(CA.options()).start()

        # A TLS problem is not reported as a stopped master. The first URL has https, and the second http.
        for url, cause in ((self.cluster.master.url, "unknown CA"), (self.cluster.url, "speaks TLS only")):
            errors = self.refusal("larder", "ls", "-m", url)
            self.assertIn(cause, errors)
            self.assertNotRegex(errors, "Start it|no connection|no master responds")

        # Only a master that is really stopped gets that advice.
        self.cluster.master.stop()
        self.assertIn("Start it", self.refusal("larder", "ls", "-m", self.cluster.url))

        # A wrong scheme, cluster secret or secret key is named as the cause too.
        self.cluster.master = self.cluster.new_master([*Secret().options, "--credentials",
                                                       file_with("me pw admin")]).start()
        for args, cause in ((["-m", "https://" + self.cluster.master.address], "without TLS"),
                            (["-m", self.cluster.url, *Secret().options], "different cluster secret"),
                            (["-m", self.cluster.url, "--credentials", file_with("me no")], "secret")):
            errors = self.refusal("larder", "ls", *args)
            self.assertIn(cause, errors)
            self.assertNotRegex(errors, "Start it|no connection|no master responds")

    def test_passwords_are_not_echoed(self):
        url = "http://user:hunter2@127.0.0.1:%d" % free_port()
        # --proxi is misspelled on purpose, because the error for an unknown option quotes the argument.
        for args in (["larder", "ls", "--proxi=" + url], ["larder", "--proxi=" + url, "ls"],
                     ["larder", "ls", "-m", url], ["larder", "ls", "--secret-key=hunter2"],
                     ["larder-master", "-proxi=" + url], ["larder-volume", "--proxi=" + url],
                     ["larder-volume", "-d", "v", "--master", url]):
            self.assertNotIn("hunter2", self.refusal(*args))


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

    def test_a_bad_file_is_reported(self):
        secret = Secret()
        credentials = file_with("me pw admin")
        tls = CA.options()
        certificate = tls[1]  # This is the value of --tls-cert.
        cluster = self.new_cluster(volumes=1, volume_options=tls + secret.options,
                                   master_options=[*tls, *secret.options, "--credentials", credentials])

        # Each server reports the bad file when it reloads, until the file is corrected.
        for path, text, cause, servers in ((credentials, "me pw", "line 1", [cluster.master]),
                                           (certificate, "nonsense", "no certificate", cluster.servers()),
                                           (secret.path, "short", "16 characters", cluster.servers()),
                                           (secret.path, "x" * 32, "has changed", cluster.servers())):
            good = Path(path).read_text()
            Path(path).write_text(text)
            for server in servers:
                self.assertIn(cause, self.reload(server))

            Path(path).write_text(good)
            for server in servers:
                self.assertEqual(self.reload(server), "")
