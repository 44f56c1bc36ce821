"""The larder command finds the store on this machine, and recognizes the S3 port."""
import os
import pathlib
import shutil
import subprocess
import tempfile

from access import Secret, file_with
from certificates import Authority
from harness import BIN, ROOT, ClusterTest, fetch, free_port
from timing import no_stalls

CA, SECRET = Authority(), Secret()
SECURE = CA.options() + SECRET.options
ACCOUNTS = file_with("reader pw read\n")
LIMITED = file_with("gallery pw read /own/\n")
ALL_ACCOUNTS = file_with("reader pw read\ngallery pw read /own/\n")
S3_PORT = free_port()


class LocalConfig(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "volume_options": SECURE,
               "master_options": [*SECURE, "--credentials", ALL_ACCOUNTS, "--s3", str(S3_PORT)]}

    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=self.cluster.dir)))
        for example in pathlib.Path(ROOT, "tools/package").glob("*.conf"):
            shutil.copy(example, self.home)
        self.env = dict(os.environ, LARDER_CONFIG_DIR=str(self.home))
        self.wrapper = []
        self.files = "tls-ca = %s\nsecret = %s\n" % (CA.cert, SECRET.path)

    def tool(self, *args, status=0, **env):
        done = subprocess.run([*self.wrapper, BIN + "/larder", *args], env={**self.env, **env},
                              cwd=self.home, input="x", text=True, capture_output=True, timeout=120)
        self.assertEqual(done.returncode, status, (args, done.stderr))
        return done.stdout + done.stderr

    def edit(self, name, lines):
        with open(self.home / name, "a") as f:
            f.write(lines)

    def edit_master(self, more=""):
        self.edit("master.conf", "listen = 0.0.0.0\nport = %d\ntls-cert = /unread\n%s%s"
                  % (self.cluster.port, self.files, more))

    def make_store(self):
        (self.home / "disk").mkdir()
        self.edit("disk/client.conf", "master = %s\n%sfuture = 1\n" % (self.cluster.url, self.files))

    def assert_has_full_access(self, *options, **env):
        key = self.key()
        self.tool(*options, "put", key, **env)
        self.assertIn("there", self.tool("stat", key, *options, **env))

    def test_the_file_of_a_server_is_refused_with_advice(self):
        said = self.tool("status", "--master", self.cluster.url, "--config", "server.conf", status=2)
        self.assertRegex(said, r"dir: unknown option .* give --store DIR instead of --config")

    def test_master_conf(self):
        self.edit_master()
        self.assert_has_full_access()

        # The listening port is closed, because a slow response would make the command continue there.
        closed = free_port()
        self.edit("master.conf", "port = %d\nadvertise = localhost:%d\n" % (closed, self.cluster.port))
        self.assertIn("https://localhost:", self.tool("rm", "absent", status=1))

    def test_the_advertised_address_is_tried_first(self):
        closed = free_port()
        self.edit_master("port = %d\nadvertise = localhost:%d\n" % (closed, closed))
        self.assertRegex(self.tool("status", status=1), "(?s)https://localhost:.*https://127.0.0.1:")

    def test_an_untouched_master_conf_does_not_hide_volume_conf(self):
        (self.home / "volume.conf").write_text(
            "dir = /v\nmaster = 127.0.0.1:%d\ntls-cert = /unread\n%s" % (self.cluster.port, self.files),
            encoding="utf-16", newline="\r\n")
        self.assert_has_full_access()

    def test_server_conf_comes_first(self):
        self.make_store()
        self.edit("master.conf", "port = %d\n" % free_port())
        (self.home / "server.conf").write_text("dir = {0}/unmounted,{0}/disk\n".format(self.home))
        self.assert_has_full_access()

    @no_stalls  # A volume counts its master as inactive after one second.
    def test_store_option(self):
        self.make_store()
        self.assert_has_full_access("--store", "disk", LARDER_MASTER="127.0.0.1:%d" % free_port())
        self.assert_has_full_access(LARDER_STORE="disk")
        # Only a request with the right CA and secret can learn that the volume is in use.
        self.assertIn("in use by the master", self.tool("rebuild", "--store", "disk", "--db", "index",
                                                        "--volumes", self.cluster.names()[0], status=1))
        self.assertIn("has no client.conf", self.tool("ls", "--store", ".", status=2))
        self.assert_has_full_access("--store", "disk", "-m", self.cluster.url)
        self.assertIn("only one", self.tool("ls", "--store", "disk", "-m", f"localhost:{self.cluster.port}",
                                            status=2))

    def test_a_listed_master_gets_the_local_ca_and_secret(self):
        self.edit_master()
        address = f"127.0.0.1:{self.cluster.port}"
        for spelling in address, f"https://{address}", f"HTTPS://{address}/,":
            self.assert_has_full_access("-m", spelling)
        self.assert_has_full_access(LARDER_MASTER=address)
        self.tool("bench", address, "--op", "missing", "-n", "1")

    def test_one_unlisted_master_withholds_the_secret(self):
        self.edit_master()
        masters = f"{self.cluster.url},https://127.0.0.1:{free_port()}"
        self.assertRegex(self.tool("ls", "--tls-ca", CA.cert, "-m", masters, status=1), "401.*apply only to")

    def test_an_ordinary_user_is_told_all_that_is_missing(self):
        (self.home / "locked").touch(mode=0)
        self.edit_master(f"secret = {self.home}/locked\ntls-ca = {self.home}/locked\n")
        if os.geteuid() == 0:
            self.wrapper = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
        account = {"LARDER_ACCESS_KEY": "reader", "LARDER_SECRET_KEY": "pw"}

        self.assertRegex(self.tool("ls", status=1), "sudo.*LARDER_TLS_CA.*LARDER_ACCESS_KEY")
        self.assertNotIn("access key", self.tool("ls", status=1, **account))
        self.tool("ls", LARDER_TLS_CA=CA.cert, **account)

    def test_ls_shows_what_an_ordinary_access_key_may_know(self):
        self.edit_master()
        self.tool("put", "own/kept")
        self.tool("put", "own/hidden%25")
        self.tool("unlink", "own/hidden%25")
        ls = "ls", "--credentials", LIMITED, "own/"

        self.assertRegex(self.tool(*ls, "-lh"), r"^live +- 9dd4e461\w+ +- +1B \S+ \S+ /own/kept\n$")
        self.assertEqual(self.tool(*ls, "--unlinked"), "/own/hidden%25\n")
        self.assertEqual(self.tool(*ls, "-ul").split(), ["unlinked", "-", "-", "-", "/own/hidden%25"])
        self.assertIn("Name one of its buckets", self.tool("ls", "--credentials", LIMITED, status=1))

    def test_confirm_clock_does_not_fail_over(self):
        self.make_store()
        stopped = f"127.0.0.1:{free_port()}"
        (self.home / "disk/client.conf").write_text(
            f"master = https://{stopped},{self.cluster.url}\n{self.files}")
        self.assertIn(stopped, self.tool("confirm-clock", "--store", "disk", status=1))

        # This machine has only volumes.
        self.edit("disk/client.conf", f"advertise = 127.0.0.1:{free_port()}\n")
        self.assertIn("with -m", self.tool("confirm-clock", "--store", "disk", status=2))
        self.assertIn("now trusts", self.tool("confirm-clock", "--store", "disk", "-m", self.cluster.url))

    def test_nothing_local_is_used_for_an_unlisted_server(self):
        self.edit_master()
        url = f"https://localhost:{self.cluster.port}"
        self.assertIn("certificate", self.tool("ls", "-m", url, status=1))
        self.assertIn("401", self.tool("ls", "--tls-ca", CA.cert, status=1, LARDER_MASTER=url))
        self.tool("bench", url, "--tls-ca", CA.cert, "--op", "missing", "-n", "1", status=1)
        self.tool("bench", "--op", "missing", "-n", "1")
        self.assertIn("--secret", self.tool("rebuild", "--tls-ca", CA.cert, "--db", "index", "--volumes",
                                            self.cluster.names()[0], status=1))

    def test_an_access_key_is_not_overridden(self):
        self.edit_master()
        self.tool("ls", "--credentials", ACCOUNTS)
        self.assertIn("403", self.tool("put", "k", status=1, LARDER_ACCESS_KEY="reader",
                                       LARDER_SECRET_KEY="pw"))

    def test_a_missing_secret_is_named(self):
        self.edit_master("secret = %s/gone\n" % self.home)
        self.assertRegex(self.tool("ls", status=1), "401.*/gone could not be read")

    def test_an_unreadable_secret_is_named(self):
        (self.home / "secret").touch(mode=0)
        self.edit_master("secret = %s/secret\n" % self.home)
        if os.geteuid() == 0:
            self.wrapper = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
        self.assertRegex(self.tool("status", status=1), "401.*/secret could not be read.*sudo.*access key")

    def test_the_console_does_not_get_the_secret(self):
        self.edit_master()
        self.tool("put", "/hidden-name")
        with subprocess.Popen([BIN + "/larder", "console", "--port", "0"], env=self.env, text=True,
                              stdout=subprocess.PIPE) as console:
            try:
                page = fetch("GET", console.stdout.readline().strip())
            finally:
                console.terminate()
        self.assertIn(b"401", page.body)

    def test_an_installed_command_finds_its_directory(self):
        self.edit_master()
        prefix = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        (prefix / "share/larder").mkdir(parents=True)
        (prefix / "share/larder/config-dir").write_text("%s\n" % self.home)
        (prefix / "bin").mkdir()
        del self.env["LARDER_CONFIG_DIR"]
        subprocess.run([shutil.copy(BIN + "/larder", prefix / "bin"), "put", self.key()], env=self.env,
                       input=b"x", check=True, timeout=120)

    def test_the_s3_port_is_recognized(self):
        port = free_port()
        plain = self.new_cluster(volumes=1, subvolumes=1, master_options=["--s3", str(port)])
        secure = ["-m", "https://127.0.0.1:%d" % S3_PORT, "--tls-ca", CA.cert]
        for native, options in ((plain.port, ["-m", "127.0.0.1:%d" % port]), (self.cluster.port, secure),
                                (self.cluster.port, [*secure, "--credentials", ACCOUNTS]),
                                (self.cluster.port, [*secure, *SECRET.options])):
            for line in "status", "ls", "put s3://b/k", "put b/k", "rm -r b", "verify", "console -p 0":
                with self.subTest(line, options=options):
                    self.assertRegex(self.tool(*line.split(), *options, status=2),
                                     "S3 port.*native port, %d" % native)
        self.assertIn("S3 port", self.tool("bench", *secure, "-n", "1", "-c", "1", status=1))
