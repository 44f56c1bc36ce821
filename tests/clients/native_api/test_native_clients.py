"""Ordinary HTTP clients, with their defaults, do the same jobs on an open store and on every master of a
secured store.

Each program in clients/ takes METHOD URL SOURCE [HEADER]. SOURCE is a file to send, "-" for the standard
input, or "" for no body. The variable ACCOUNT has an access key and its secret key. The program prints the
response's body, and writes its status and ETag to the standard error.
"""
import collections
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from unittest import mock
from urllib.parse import quote

from access import Secret, basic, file_with
from certificates import Authority
from command_runner import ANY, run_command
from harness import fetch
from http11 import SIGNERS
from shards import Groups, ShardsTest

CLIENTS = pathlib.Path(__file__).resolve().with_name("clients")
CA = Authority()
TRUST = {name: CA.cert
         for name in ("CURL_CA_BUNDLE", "NODE_EXTRA_CA_CERTS", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE")}
SECRET = Secret()
ACCOUNT = "app:the-secret-of-app"
CONTENT = os.urandom(3_000_001)  # A master closes the connection if it refuses more than 1 MiB.
# This shell command prints the file $0 in two parts, with a pause after the first megabyte.
SLOW_STREAM = 'head -c 1000000 "$0"; sleep 0.3; tail -c +1000001 "$0"'

Response = collections.namedtuple("Response", "status etag body")


class SecuredStore(Groups):
    """Two shards, the first of which has two masters. ACCOUNT may read and write below /app/."""

    def __init__(self):
        secured = [*SECRET.options, *CA.options()]
        credentials = file_with(ACCOUNT.replace(":", " ") + " read,write /app/\n")
        super().__init__(masters=2, etcds=1, volumes=1, volume_options=secured,
                         master_options=["--overwrite", "--credentials", credentials, *secured])

    def new_shard(self, options=None, via=None):
        shard = super().new_shard(options, via)
        SIGNERS[shard.port] = SECRET.sign
        return shard


class Jobs:
    """The jobs of one client. A subclass provides command(), which returns the client's command line.

    A job stores only keys that `self.keys` yields, and sends its requests to `self.url`."""

    def setUp(self):
        super().setUp()
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.home / "content"
        self.file.write_bytes(CONTENT)
        self.client = self.command()

    def send(self, method, target, source="", *headers, **options):
        environment = {"PATH": os.environ["PATH"], "ACCOUNT": self.account, **TRUST}

        finished = run_command(*self.client, method, self.url + target, source, *headers, env=environment,
                               cwd=self.home, **options)

        status, etag = finished.stderr.splitlines()[-1].split(" ")
        return Response(int(status), etag, finished.stdout_bytes)

    def directly(self, method, key, body=None):
        """Sends a request without the client under test."""
        return fetch(method, self.url + key, body, basic(self.account) if self.account else {})

    def new_object(self, content):
        key = next(self.keys)
        self.expect(self.directly("PUT", key, content), 201)
        return key

    def assert_stored(self, key, content):
        stored = self.expect(self.directly("GET", key), 200).body
        self.assertEqual(len(stored), len(content))
        self.assertTrue(stored == content)

    def upload_a_file(self):
        key = next(self.keys)

        response = self.send("PUT", key, self.file)

        self.assertEqual(response.status, 201)
        self.assertEqual(response.etag, f'"{hashlib.md5(CONTENT).hexdigest()}"')
        self.assert_stored(key, CONTENT)

    def replace_an_object_with_a_slow_stream(self):
        key = self.new_object(b"old")

        with subprocess.Popen(["sh", "-c", SLOW_STREAM, self.file], stdout=subprocess.PIPE) as stream:
            response = self.send("PUT", key, "-", stdin=stream.stdout)

        self.assertEqual(response.status, 201)
        self.assert_stored(key, CONTENT)

    def read_a_range(self):
        key = self.new_object(CONTENT)

        response = self.send("GET", key, "", "Range: bytes=1000-1999")

        self.assertEqual(response.status, 206)
        self.assertEqual(response.body, CONTENT[1000:2000])

    def replace_an_object_only_if_it_is_unchanged(self):
        key = next(self.keys)
        first = self.send("PUT", key, file_with("first"))
        condition = "If-Match: " + first.etag

        self.assertEqual(self.send("PUT", key, file_with("second"), condition).status, 201)
        self.assertEqual(self.send("PUT", key, self.file, condition).status, 412)
        self.assert_stored(key, b"second")

    def list_in_pages(self):
        folder = next(self.keys) + "/"
        keys = [folder + name for name in ("a", "b c", "d+e")]
        for key in keys:
            self.expect(self.directly("PUT", quote(key), b"content"), 201)

        first = json.loads(self.send("GET", f"{folder}?list&limit=2").body)
        second = json.loads(self.send("GET", f"{folder}?list&limit=2&start={quote(first['next'])}").body)

        self.assertEqual(first["keys"] + second["keys"], keys)
        self.assertEqual(second["next"], "")

    def delete_an_object(self):
        key = self.new_object(b"content")

        self.assertEqual(self.send("DELETE", key).status, 204)
        self.expect(self.directly("GET", key), 404)

    def do_all_jobs(self, url, account, keys):
        self.url, self.account, self.keys = url, account, keys
        for job in (self.upload_a_file, self.replace_an_object_with_a_slow_stream, self.read_a_range,
                    self.replace_an_object_only_if_it_is_unchanged, self.list_in_pages,
                    self.delete_an_object):
            with self.subTest(job=job.__name__):
                job()

    def test_an_open_store(self):
        cluster = self.new_cluster(volumes=1, master_options=["--overwrite"])

        self.do_all_jobs(cluster.url, account="", keys=(f"/app/{number}" for number in range(100)))

    def test_a_secured_store(self):
        # Only the setup signs its requests with the cluster secret.
        with mock.patch.dict(SIGNERS):
            store = self.new_store(SecuredStore)
            SIGNERS.update({master.port: SECRET.sign for master in store.masters})
            other_shard = store.join()
            leader = store.writer()
            (follower,) = store.followers()

            paths = {"the leader": (leader, leader),
                     "a follower": (follower, leader),
                     "the leader, for another shard": (leader, other_shard),
                     "a follower, for another shard": (follower, other_shard)}
            keys = {path: [store.key_of(owner, f"/app/{row}-{number}-") for number in range(6)]
                    for row, (path, (_, owner)) in enumerate(paths.items())}

        for path, (master, _) in paths.items():
            with self.subTest(path=path):
                self.do_all_jobs(master.url, ACCOUNT, iter(keys[path]))


class Curl(Jobs, ShardsTest):
    def command(self):
        return ["sh", CLIENTS / "with_curl.sh"]


class Requests(Jobs, ShardsTest):
    def command(self):
        # Debian's package is only for Debian's Python, which need not be the one that runs the tests.
        for python in filter(shutil.which, (sys.executable, "/usr/bin/python3")):
            if run_command(python, "-c", "import requests", exit_status=ANY).exit_status == 0:
                return [python, CLIENTS / "with_requests.py"]
        self.skipTest("needs Python's requests")


class NetHttp(Jobs, ShardsTest):
    def command(self):
        if not shutil.which("go"):
            self.skipTest("needs Go")

        run_command("go", "build", "-o", self.home / "client", CLIENTS / "with_net_http.go")
        return [self.home / "client"]


class Fetch(Jobs, ShardsTest):
    def command(self):
        if not shutil.which("node"):
            self.skipTest("needs Node.js")
        return ["node", CLIENTS / "with_fetch.mjs"]
