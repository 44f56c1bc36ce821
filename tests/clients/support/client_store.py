"""A store with an S3 endpoint and credentials, and what the tests of all clients share.

Clients see nothing of the user's environment. They get their own home directory, no proxy, and an explicit
endpoint and access key, so no client contacts another host.
"""
import itertools
import os
import pathlib
import random
import subprocess
import sys
import sysconfig
import tempfile
from unittest import mock

from certificates import Authority
from command_runner import run_command
from harness import Cluster, ClusterTest, curl, free_port, scheme, start_together

# Made by tools/internal/clients.sh.
VENV = (os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")) + "/larder-tests/clients"
if not os.path.exists(VENV + "/installed"):  # The first tier needs only rclone.
    print("The S3 clients from PyPI are not in %s. If a test needs them, run tools/deps.sh test." % VENV)
sys.path.insert(0, sysconfig.get_path("platlib", "posix_prefix", {"platbase": VENV}))

KEY, SECRET, REGION = "tester", "only/for+these-tests", "us-east-1"
MIB = 1 << 20
CA = Authority()
# Each of these is also a valid file name.
ODD_NAMES = ["a blank", "a+plus", "100%", "%2F%20", "what?x=1&y", "#hash", "<a>&amp;'\"", "a;b,c:d=e@f$",
             "~(*)![]{}^`|", "back\\slash", "grüße/日本語/🥫", "e\u0301", ".hidden", "dots...",
             "-dash", "CASE", "case", "/".join(["long" * 50] * 4)]


def random_bytes(size):
    """Returns the same bytes for the same size."""
    return random.Random(size).randbytes(size)


def sample_files(largest):
    """Returns the contents of files by name. Some have odd names, one is empty, and one has the given
    size."""
    return {**{name: name.encode() for name in ODD_NAMES},
            **{"sizes/%d" % size: random_bytes(size) for size in (0, 1, 65536, MIB + 1, largest)}}


class Store(Cluster):
    def __init__(self, tls, volumes):
        options = CA.options() if tls else []
        super().__init__(volumes, subvolumes=1, master_options=options, volume_options=options, start=False)
        self.s3_address = "127.0.0.1:%d" % free_port()
        self.s3_url = scheme(options) + self.s3_address
        credentials = pathlib.Path(self.path("credentials"))
        credentials.touch(0o600)
        credentials.write_text("%s %s admin\n" % (KEY, SECRET))
        self.master.argv += ["--s3", self.s3_address, "--credentials", str(credentials)]
        self.start()

    def start(self):
        start_together(self.volumes)
        self.start_master()

    def curl(self, key, *args, **options):
        return super().curl(key, "-L", "--cacert", CA.cert, "-u", KEY + ":" + SECRET, *args, **options)

    def boto3(self, secret=SECRET, key=KEY, token=None, service="s3", **config):
        """Returns a client that does not retry, because retries would hide errors."""
        import boto3
        import botocore.config
        return boto3.client(service, REGION, endpoint_url=self.s3_url, verify=CA.cert,
                            aws_access_key_id=key, aws_secret_access_key=secret, aws_session_token=token,
                            config=botocore.config.Config(retries={"total_max_attempts": 1}, **config))


class KeyedStore(Store):
    def start(self):
        self.master.argv.append("--client-keys")
        super().start()


class ClientTest(ClusterTest):
    """The tests of a class share a store. Each test has its own bucket name and working directory."""

    TLS = False
    VOLUMES = 2
    _buckets = itertools.count()

    @classmethod
    def setUpClass(cls):
        cls.cluster = Store(cls.TLS, cls.VOLUMES)

    def setUp(self):
        self.bucket = "bucket-%d" % next(self._buckets)
        self.uri = "s3://" + self.bucket
        # A browser's helper processes may still write to it after the browser has exited.
        home = tempfile.TemporaryDirectory(dir=self.cluster.dir, ignore_cleanup_errors=True)
        self.home = pathlib.Path(self.enterContext(home))
        self.enterContext(mock.patch.dict(
            os.environ, clear=True, PATH=VENV + "/bin:" + os.environ["PATH"], LC_ALL="C.UTF-8",
            HOME=str(self.home), TMPDIR=tempfile.gettempdir(), AWS_EC2_METADATA_DISABLED="true",
            AWS_ENDPOINT_URL=self.cluster.s3_url, AWS_DEFAULT_REGION=REGION, AWS_MAX_ATTEMPTS="1",
            AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET, LARDER_CONFIG_DIR=""))

    def run_client(self, *argv, **options):
        """Runs a program in the test's home directory, with the store's endpoint in its environment."""
        return run_command(*argv, cwd=self.home, **options)

    def mc_command(self):
        """Returns the command line of MinIO's mc, in which the alias `store` stands for the store."""
        argv = [os.path.join(os.path.dirname(VENV), "mc/bin/mc"), "--no-color"]
        if not os.path.exists(argv[0]):
            self.skipTest("needs mc, which tools/deps.sh installs if it finds micromamba")
        os.environ["MC_UPDATE"] = "off"
        self.run_client(*argv, "alias", "set", "store", self.cluster.s3_url, KEY, SECRET)
        return argv

    def start_with_input(self, *argv, data):
        """Starts a program, and writes `data` to its standard input, which stays open."""
        process = self.enterContext(subprocess.Popen(argv, cwd=self.home, stdin=subprocess.PIPE))
        self.addCleanup(process.kill)
        process.stdin.write(data)
        process.stdin.flush()
        return process

    def write_files(self, folder, files):
        for name, data in files.items():
            path = self.home / folder / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(data)

    def expect_files(self, folder, files):
        top = self.home / folder
        self.assertEqual({str(p.relative_to(top)) for p in top.rglob("*") if p.is_file()}, set(files))
        for name, data in files.items():
            self.assertTrue((top / name).read_bytes() == data, name + " differs")

    def curl_native(self, name, *args, **options):
        """Requests an object of the bucket with curl, through the native API."""
        return self.cluster.curl("/%s/%s" % (self.bucket, name), *args, **options)

    def expect_stored(self, files):
        """Reads the objects through the native API, to check that no client's framing was stored."""
        for name, data in files.items():
            self.assertTrue(self.expect(self.curl_native(name), 200).body == data, name + " differs")

    def curl_url(self, url, *args, **options):
        """Requests a URL with curl, without credentials."""
        self.assertTrue(url.startswith(self.cluster.s3_url + "/"), url)
        return curl("--cacert", CA.cert, *args, url.strip(), **options)
