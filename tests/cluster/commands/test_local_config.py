"""The larder command finds the store on this machine, and recognizes the S3 port.

Without -m, the command reads the master's address, the CA and the cluster secret from the files in its
configuration directory, or from the client.conf in the directory that --store names. A master is "listed" if
those files have its address. `self.home` is the configuration directory, and starts with the package's
example files. A later line of a file overrides an earlier line.
"""
import os
import pathlib
import shutil
import subprocess
import tempfile

from access import Secret, file_with
from certificates import Authority
from command_runner import run_larder
from harness import BIN, ROOT, ClusterTest, fetch, free_port
from timing import no_stalls

CA, SECRET = Authority(), Secret()
SECURE = CA.options() + SECRET.options
# The commands use ACCOUNTS and LIMITED as their credentials. The master has both access keys.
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
        self.prefix = []
        self.security_lines = "tls-ca = %s\nsecret = %s\n" % (CA.cert, SECRET.path)

    def run_locally(self, *args, variables=None, **options):
        """Runs a command with `home` as its configuration directory, and "x" as its input."""
        variables = {"LARDER_CONFIG_DIR": str(self.home), **(variables or {})}
        return run_larder(*args, prefix=self.prefix, variables=variables, cwd=self.home, data="x", **options)

    def obey_file_modes(self):
        """Makes file modes apply to the commands, even if root runs them."""
        if os.geteuid() == 0:
            self.prefix = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]

    def append_to(self, name, lines):
        with open(self.home / name, "a") as file:
            file.write(lines)

    def configure_master(self, more=""):
        """Describes the running master in master.conf. tls-cert only tells the command to use HTTPS."""
        self.append_to("master.conf", "listen = 0.0.0.0\nport = %d\ntls-cert = /unread\n%s%s"
                       % (self.cluster.port, self.security_lines, more))

    def make_store(self):
        """Writes the client.conf of a store in "disk". The command must ignore the unknown setting
        "future"."""
        (self.home / "disk").mkdir()
        self.append_to("disk/client.conf",
                       "master = %s\n%sfuture = 1\n" % (self.cluster.url, self.security_lines))

    def assert_has_full_access(self, *options, **variables):
        """Runs `put` and `stat`. No access key may do that here, so they need the cluster secret."""
        key = self.key()
        self.run_locally(*options, "put", key, variables=variables)
        self.assertIn("there", self.run_locally("stat", key, *options, variables=variables).stdout)

    def test_the_file_of_a_server_is_refused_with_advice(self):
        errors = self.run_locally("status", "--master", self.cluster.url, "--config", "server.conf",
                                  exit_status=2).stderr
        self.assertRegex(errors, r"dir: unknown option .* give --store DIR instead of --config")

    def test_master_conf(self):
        self.configure_master()
        self.assert_has_full_access()

        # The listening port is closed, because a slow response would make the command continue there.
        closed = free_port()
        self.append_to("master.conf", "port = %d\nadvertise = localhost:%d\n" % (closed, self.cluster.port))
        self.assertIn("https://localhost:", self.run_locally("rm", "absent", exit_status=1).stderr)

    def test_the_advertised_address_is_tried_first(self):
        closed = free_port()
        self.configure_master("port = %d\nadvertise = localhost:%d\n" % (closed, closed))
        finished = self.run_locally("status", exit_status=1)
        self.assertRegex(finished.stderr, "(?s)https://localhost:.*https://127.0.0.1:")

    def test_an_untouched_master_conf_does_not_hide_volume_conf(self):
        text = f"dir = /v\nmaster = 127.0.0.1:{self.cluster.port}\ntls-cert = /unread\n{self.security_lines}"
        # The file is in UTF-16 with CRLF, as an editor on Windows may write it.
        (self.home / "volume.conf").write_text(text, encoding="utf-16", newline="\r\n")
        self.assert_has_full_access()

    def test_server_conf_comes_first(self):
        self.make_store()
        self.append_to("master.conf", "port = %d\n" % free_port())
        (self.home / "server.conf").write_text("dir = {0}/unmounted,{0}/disk\n".format(self.home))
        self.assert_has_full_access()

    @no_stalls  # A volume counts its master as inactive after one second.
    def test_store_option(self):
        self.make_store()
        self.assert_has_full_access("--store", "disk", LARDER_MASTER="127.0.0.1:%d" % free_port())
        self.assert_has_full_access(LARDER_STORE="disk")

        # Only a request with the right CA and secret can learn that the volume is in use.
        refusal = self.run_locally("rebuild", "--store", "disk", "--db", "index", "--volumes",
                                   self.cluster.names()[0], exit_status=1)
        self.assertIn("in use by the master", refusal.stderr)

        self.assertIn("has no client.conf", self.run_locally("ls", "--store", ".", exit_status=2).stderr)
        self.assert_has_full_access("--store", "disk", "-m", self.cluster.url)
        refusal = self.run_locally("ls", "--store", "disk", "-m", f"localhost:{self.cluster.port}",
                                   exit_status=2)
        self.assertIn("only one", refusal.stderr)

    def test_a_listed_master_gets_the_local_ca_and_secret(self):
        self.configure_master()
        address = f"127.0.0.1:{self.cluster.port}"
        for spelling in address, f"https://{address}", f"HTTPS://{address}/,":
            self.assert_has_full_access("-m", spelling)
        self.assert_has_full_access(LARDER_MASTER=address)
        self.run_locally("bench", address, "--op", "missing", "-n", "1")

    def test_one_unlisted_master_withholds_the_secret(self):
        self.configure_master()
        masters = f"{self.cluster.url},https://127.0.0.1:{free_port()}"
        refusal = self.run_locally("ls", "--tls-ca", CA.cert, "-m", masters, exit_status=1)
        self.assertRegex(refusal.stderr, "401.*apply only to")

    def test_an_ordinary_user_is_told_all_that_is_missing(self):
        (self.home / "locked").touch(mode=0)
        self.configure_master(f"secret = {self.home}/locked\ntls-ca = {self.home}/locked\n")
        self.obey_file_modes()
        account = {"LARDER_ACCESS_KEY": "reader", "LARDER_SECRET_KEY": "pw"}

        refusal = self.run_locally("ls", exit_status=1)
        self.assertRegex(refusal.stderr, "sudo.*LARDER_TLS_CA.*LARDER_ACCESS_KEY")
        self.assertNotIn("access key", self.run_locally("ls", variables=account, exit_status=1).output)
        self.run_locally("ls", variables={"LARDER_TLS_CA": CA.cert, **account})

    def test_ls_shows_what_an_ordinary_access_key_may_know(self):
        self.configure_master()
        self.run_locally("put", "own/kept")
        self.run_locally("put", "own/hidden%25")
        self.run_locally("unlink", "own/hidden%25")
        ls = "ls", "--credentials", LIMITED, "own/"

        result = self.run_locally(*ls, "-lh")
        # 9dd4e461 begins the MD5 of "x". Dashes replace the generation and the number of replicas.
        self.assertRegex(result.stdout, r"^live +- 9dd4e461\w+ +- +1B \S+ \S+ /own/kept\n$")
        finished = self.run_locally(*ls, "--unlinked")
        self.assertEqual((finished.stdout, finished.stderr), ("/own/hidden%25\n", ""))
        unlinked = self.run_locally(*ls, "-ul").stdout
        self.assertEqual(unlinked.split(), ["unlinked", "-", "-", "-", "/own/hidden%25"])
        refusal = self.run_locally("ls", "--credentials", LIMITED, exit_status=1)
        self.assertIn("Name one of its buckets", refusal.stderr)

    def test_confirm_clock_does_not_fail_over(self):
        self.make_store()
        stopped = f"127.0.0.1:{free_port()}"
        (self.home / "disk/client.conf").write_text(
            f"master = https://{stopped},{self.cluster.url}\n{self.security_lines}")
        self.assertIn(stopped, self.run_locally("confirm-clock", "--store", "disk", exit_status=1).stderr)

        # With an `advertise` that is not among the masters, this machine has only volumes.
        self.append_to("disk/client.conf", f"advertise = 127.0.0.1:{free_port()}\n")
        self.assertIn("with -m", self.run_locally("confirm-clock", "--store", "disk", exit_status=2).stderr)
        finished = self.run_locally("confirm-clock", "--store", "disk", "-m", self.cluster.url)
        self.assertIn("now trusts", finished.stdout)

    def test_nothing_local_is_used_for_an_unlisted_server(self):
        self.configure_master()
        url = f"https://localhost:{self.cluster.port}"
        self.assertIn("certificate", self.run_locally("ls", "-m", url, exit_status=1).stderr)
        refusal = self.run_locally("ls", "--tls-ca", CA.cert, exit_status=1, variables={"LARDER_MASTER": url})
        self.assertIn("401", refusal.stderr)
        self.run_locally("bench", url, "--tls-ca", CA.cert, "--op", "missing", "-n", "1", exit_status=1)
        self.run_locally("bench", "--op", "missing", "-n", "1")
        refusal = self.run_locally("rebuild", "--tls-ca", CA.cert, "--db", "index", "--volumes",
                                   self.cluster.names()[0], exit_status=1)
        self.assertIn("--secret", refusal.stderr)

    def test_an_access_key_is_not_overridden(self):
        self.configure_master()
        self.run_locally("ls", "--credentials", ACCOUNTS)
        refusal = self.run_locally("put", "k", exit_status=1,
                                   variables={"LARDER_ACCESS_KEY": "reader", "LARDER_SECRET_KEY": "pw"})
        self.assertIn("403", refusal.stderr)

    def test_a_missing_secret_is_named(self):
        self.configure_master("secret = %s/gone\n" % self.home)
        self.assertRegex(self.run_locally("ls", exit_status=1).stderr, "401.*/gone could not be read")

    def test_an_unreadable_secret_is_named(self):
        (self.home / "secret").touch(mode=0)
        self.configure_master("secret = %s/secret\n" % self.home)
        self.obey_file_modes()
        finished = self.run_locally("status", exit_status=1)
        self.assertRegex(finished.stderr, "401.*/secret could not be read.*sudo.*access key")

    def test_the_console_does_not_get_the_secret(self):
        self.configure_master()
        self.run_locally("put", "/hidden-name")
        env = dict(os.environ, LARDER_CONFIG_DIR=str(self.home))
        with subprocess.Popen([BIN + "/larder", "console", "--port", "0"], env=env, text=True,
                              stdout=subprocess.PIPE) as console:
            try:
                page = fetch("GET", console.stdout.readline().strip())
            finally:
                console.terminate()
        # The page shows that the master has refused the console.
        self.assertIn(b"401", page.body)
        self.assertNotIn(b"hidden-name", page.body)

    def test_an_installed_command_finds_its_directory(self):
        self.configure_master()
        prefix = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        (prefix / "share/larder").mkdir(parents=True)
        (prefix / "share/larder/config-dir").write_text("%s\n" % self.home)
        (prefix / "bin").mkdir()
        shutil.copy(BIN + "/larder", prefix / "bin")

        run_larder("put", self.key(), programs=prefix / "bin", variables={"LARDER_CONFIG_DIR": None},
                   data="x")

    def test_the_s3_port_is_recognized(self):
        port = free_port()
        plain = self.new_cluster(volumes=1, subvolumes=1, master_options=["--s3", str(port)])
        secure = ["-m", "https://127.0.0.1:%d" % S3_PORT, "--tls-ca", CA.cert]

        for native, options in ((plain.port, ["-m", "127.0.0.1:%d" % port]), (self.cluster.port, secure),
                                (self.cluster.port, [*secure, "--credentials", ACCOUNTS]),
                                (self.cluster.port, [*secure, *SECRET.options])):
            for line in "status", "ls", "put s3://b/k", "put b/k", "rm -r b", "verify", "console -p 0":
                with self.subTest(line, options=options):
                    refusal = self.run_locally(*line.split(), *options, exit_status=2)
                    self.assertRegex(refusal.stderr, "S3 port.*native port, %d" % native)
        refusal = self.run_locally("bench", *secure, "-n", "1", "-c", "1", exit_status=1)
        self.assertIn("S3 port", refusal.stdout)
