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

CA = Authority()
SECRET = Secret()
SECURE = CA.options() + SECRET.options
S3_PORT = free_port()
TO_S3_PORT = ("-m", f"https://127.0.0.1:{S3_PORT}", "--tls-ca", CA.cert)

# The master has two access keys, which may only read. The commands get one of them in a file or in variables.
ALL_ACCOUNTS = file_with("reader pw read\ngallery pw read /own/\n")
READER_FILE = file_with("reader pw read\n")
READER_VARIABLES = {"LARDER_ACCESS_KEY": "reader", "LARDER_SECRET_KEY": "pw"}
GALLERY_FILE = file_with("gallery pw read /own/\n")

# With these arguments, `larder bench` asks for one missing key.
ONE_READ = ("--op", "missing", "-n", "1")

# sudo would not help root, which lacks its capabilities in these tests.
AS_WHOM = "with sudo" if os.geteuid() else "as the user who owns"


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
        refusal = self.run_locally("status", "--master", self.cluster.url, "--config", "server.conf",
                                   exit_status=2)

        self.assertRegex(refusal.stderr, r"dir: unknown option .* give --store DIR instead of --config")

    def test_master_conf_provides_the_address_the_ca_and_the_secret(self):
        self.configure_master()

        self.assert_has_full_access()

    def test_the_advertised_address_is_used(self):
        # The listening port is closed, because a slow response would make the command continue there.
        closed_port = free_port()
        self.configure_master(f"port = {closed_port}\nadvertise = localhost:{self.cluster.port}\n")

        refusal = self.run_locally("rm", "absent", exit_status=1)

        self.assertIn("https://localhost:", refusal.stderr)

    def test_the_advertised_address_is_tried_first(self):
        closed_port = free_port()
        self.configure_master(f"port = {closed_port}\nadvertise = localhost:{closed_port}\n")

        refusal = self.run_locally("status", exit_status=1)

        self.assertRegex(refusal.stderr, "(?s)https://localhost:.*https://127.0.0.1:")

    def test_an_untouched_master_conf_does_not_hide_volume_conf(self):
        text = f"dir = /v\nmaster = 127.0.0.1:{self.cluster.port}\ntls-cert = /unread\n{self.security_lines}"
        # The file is in UTF-16 with CRLF, as an editor on Windows may write it.
        (self.home / "volume.conf").write_text(text, encoding="utf-16", newline="\r\n")
        self.assert_has_full_access()

    def test_server_conf_takes_precedence_over_master_conf(self):
        self.make_store()
        self.append_to("master.conf", f"port = {free_port()}\n")
        # The first directory does not exist, so the command must continue with the second.
        (self.home / "server.conf").write_text(f"dir = {self.home}/unmounted,{self.home}/disk\n")

        self.assert_has_full_access()

    @no_stalls
    def test_the_store_option_takes_precedence_over_larder_master(self):
        self.make_store()

        self.assert_has_full_access("--store", "disk", LARDER_MASTER=f"127.0.0.1:{free_port()}")

    @no_stalls
    def test_larder_store_works_like_the_store_option(self):
        self.make_store()

        self.assert_has_full_access(LARDER_STORE="disk")

    @no_stalls  # A volume counts its master as inactive after one second.
    def test_rebuild_gets_the_ca_and_the_secret_from_the_store_option(self):
        self.make_store()

        refusal = self.run_locally("rebuild", "--store", "disk", "--db", "index", "--volumes",
                                   self.cluster.names()[0], exit_status=1)

        # Only a request with the right CA and secret can learn that the volume is in use.
        self.assertIn("in use by the master", refusal.stderr)

    @no_stalls
    def test_the_store_option_needs_a_client_conf(self):
        self.make_store()  # The store is in a subdirectory, which does not count.

        refusal = self.run_locally("ls", "--store", ".", exit_status=2)

        self.assertIn("has no client.conf", refusal.stderr)

    @no_stalls
    def test_the_store_option_can_be_combined_only_with_a_listed_master(self):
        self.make_store()

        self.assert_has_full_access("--store", "disk", "-m", self.cluster.url)

        unlisted = f"localhost:{self.cluster.port}"
        refusal = self.run_locally("ls", "--store", "disk", "-m", unlisted, exit_status=2)
        self.assertIn("only one", refusal.stderr)

    def test_a_listed_master_gets_the_local_ca_and_secret(self):
        self.configure_master()
        address = f"127.0.0.1:{self.cluster.port}"
        for spelling in address, f"https://{address}", f"HTTPS://{address}/,":
            self.assert_has_full_access("-m", spelling)
        self.assert_has_full_access(LARDER_MASTER=address)
        self.run_locally("bench", address, *ONE_READ)

    def test_one_unlisted_master_withholds_the_secret(self):
        self.configure_master()
        masters = f"{self.cluster.url},https://127.0.0.1:{free_port()}"
        refusal = self.run_locally("ls", "--tls-ca", CA.cert, "-m", masters, exit_status=1)
        self.assertRegex(refusal.stderr, "401.*apply only to")

    def test_an_ordinary_user_is_told_all_that_is_missing(self):
        (self.home / "locked").touch(mode=0)
        self.configure_master(f"secret = {self.home}/locked\ntls-ca = {self.home}/locked\n")
        self.obey_file_modes()

        # The user can read neither the CA nor the secret.
        refusal = self.run_locally("ls", exit_status=1)
        self.assertRegex(refusal.stderr, f"{AS_WHOM}.*LARDER_TLS_CA.*LARDER_ACCESS_KEY")

        # With an access key, only the CA is missing.
        refusal = self.run_locally("ls", variables=READER_VARIABLES, exit_status=1)
        self.assertNotIn("access key", refusal.output)

        self.run_locally("ls", variables={"LARDER_TLS_CA": CA.cert, **READER_VARIABLES})

    def test_config_says_as_whom_to_read_the_settings(self):
        self.make_store()
        (self.home / "disk/settings.json").touch(mode=0)
        self.obey_file_modes()

        refusal = self.run_locally("config", "--store", "disk", exit_status=1)

        self.assertIn(f"Run the command {AS_WHOM}", refusal.stderr)

    def test_ls_shows_what_an_ordinary_access_key_may_know(self):
        self.configure_master()
        self.run_locally("put", "own/kept")
        self.run_locally("put", "own/hidden%25")
        self.run_locally("unlink", "own/hidden%25")

        def ls_as_gallery(option):
            return self.run_locally("ls", "--credentials", GALLERY_FILE, "own/", option)

        # 9dd4e461 begins the MD5 of "x". Dashes replace the generation and the number of replicas.
        live = ls_as_gallery("-lh")
        self.assertRegex(live.stdout, r"^live +- 9dd4e461\w+ +- +1B \S+ \S+ /own/kept\n$")

        unlinked = ls_as_gallery("--unlinked")
        self.assertEqual(unlinked.stdout, "/own/hidden%25\n")
        self.assertEqual(unlinked.stderr, "")

        unlinked_in_detail = ls_as_gallery("-ul")
        self.assertEqual(unlinked_in_detail.stdout.split(), ["unlinked", "-", "-", "-", "/own/hidden%25"])

    def test_an_access_key_for_one_bucket_is_told_to_name_it(self):
        self.configure_master()

        refusal = self.run_locally("ls", "--credentials", GALLERY_FILE, exit_status=1)

        self.assertIn("Name one of its buckets", refusal.stderr)

    def make_store_whose_first_master_is_down(self):
        """Returns the address of that master."""
        self.make_store()
        stopped = f"127.0.0.1:{free_port()}"
        (self.home / "disk/client.conf").write_text(
            f"master = https://{stopped},{self.cluster.url}\n{self.security_lines}")
        return stopped

    def test_confirm_clock_does_not_fail_over(self):
        stopped = self.make_store_whose_first_master_is_down()

        refusal = self.run_locally("confirm-clock", "--store", "disk", exit_status=1)

        self.assertIn(stopped, refusal.stderr)

    def test_confirm_clock_needs_an_address_on_a_machine_without_a_master(self):
        self.make_store_whose_first_master_is_down()
        # With an `advertise` that is not among the masters, this machine has only volumes.
        self.append_to("disk/client.conf", f"advertise = 127.0.0.1:{free_port()}\n")

        refusal = self.run_locally("confirm-clock", "--store", "disk", exit_status=2)
        self.assertIn("with -m", refusal.stderr)

        finished = self.run_locally("confirm-clock", "--store", "disk", "-m", self.cluster.url)
        self.assertIn("now trusts", finished.stdout)

    def unlisted_url(self):
        """Returns a URL of the running master that the files do not have."""
        return f"https://localhost:{self.cluster.port}"

    def test_the_local_ca_is_not_used_for_an_unlisted_master(self):
        self.configure_master()

        refusal = self.run_locally("ls", "-m", self.unlisted_url(), exit_status=1)

        self.assertIn("certificate", refusal.stderr)

    def test_the_local_secret_is_not_sent_to_an_unlisted_master(self):
        self.configure_master()

        refusal = self.run_locally("ls", "--tls-ca", CA.cert, exit_status=1,
                                   variables={"LARDER_MASTER": self.unlisted_url()})

        self.assertIn("401", refusal.stderr)

    def test_bench_sends_the_local_secret_only_to_a_listed_master(self):
        self.configure_master()

        self.run_locally("bench", self.unlisted_url(), "--tls-ca", CA.cert, *ONE_READ, exit_status=1)
        self.run_locally("bench", *ONE_READ, exit_status=0)

    def test_rebuild_does_not_send_the_local_secret_to_the_volumes_that_it_is_given(self):
        self.configure_master()

        refusal = self.run_locally("rebuild", "--tls-ca", CA.cert, "--db", "index", "--volumes",
                                   self.cluster.names()[0], exit_status=1)

        self.assertIn("--secret", refusal.stderr)

    def test_an_access_key_is_not_overridden_by_the_local_secret(self):
        self.configure_master()

        self.run_locally("ls", "--credentials", READER_FILE)

        refusal = self.run_locally("put", "k", variables=READER_VARIABLES, exit_status=1)
        self.assertIn("403", refusal.stderr)

    def test_a_missing_secret_is_named(self):
        self.configure_master(f"secret = {self.home}/gone\n")

        refusal = self.run_locally("ls", exit_status=1)

        self.assertRegex(refusal.stderr, "401.*/gone could not be read")

    def test_an_unreadable_secret_is_named(self):
        (self.home / "secret").touch(mode=0)
        self.configure_master(f"secret = {self.home}/secret\n")
        self.obey_file_modes()

        refusal = self.run_locally("status", exit_status=1)

        self.assertRegex(refusal.stderr, f"401.*/secret could not be read.*{AS_WHOM}.*access key")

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
        # An installation names its configuration directory in the file share/larder/config-dir.
        prefix = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        (prefix / "share/larder").mkdir(parents=True)
        (prefix / "share/larder/config-dir").write_text("%s\n" % self.home)
        (prefix / "bin").mkdir()
        shutil.copy(BIN + "/larder", prefix / "bin")

        run_larder("put", self.key(), programs=prefix / "bin", variables={"LARDER_CONFIG_DIR": None},
                   data="x")

    def assert_commands_name_the_native_port(self, *options, native_port):
        for line in "status", "ls", "put s3://b/k", "put b/k", "rm -r b", "verify", "console -p 0":
            with self.subTest(line, options=options):
                refusal = self.run_locally(*line.split(), *options, exit_status=2)
                self.assertRegex(refusal.stderr, f"S3 port.*native port, {native_port}")

    def test_the_s3_port_of_an_open_store_is_recognized(self):
        s3_port = free_port()
        plain = self.new_cluster(volumes=1, subvolumes=1, master_options=["--s3", str(s3_port)])

        self.assert_commands_name_the_native_port("-m", f"127.0.0.1:{s3_port}", native_port=plain.port)

    def test_the_s3_port_is_recognized_with_any_credentials(self):
        no_credentials = []
        for credentials in no_credentials, ["--credentials", READER_FILE], SECRET.options:
            self.assert_commands_name_the_native_port(*TO_S3_PORT, *credentials,
                                                      native_port=self.cluster.port)

    def test_bench_recognizes_the_s3_port(self):
        refusal = self.run_locally("bench", *TO_S3_PORT, "-n", "1", "-c", "1", exit_status=1)

        self.assertIn("S3 port", refusal.stdout)
