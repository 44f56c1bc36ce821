"""The CLI and the console decide by a refusal's code, and by its words only if the master sends no code.

The cases in Decisions run twice: through a proxy that keeps each error's code but replaces its message, and
against an earlier master that sends no codes. The last two classes check that shards and followers return the
code in the header Larder-Error.
"""
import re
import threading
import unittest
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory

from access import file_with
from console import Console
from console_user import User, text_of
from harness import ClusterTest, build_release, fetch, from_release
from masters import MastersTest, have_etcd
from shards import ShardsTest
from waiting import wait_for

SECRET = ("--secret", file_with("the secret of this test's cluster\n"))


class Decisions:
    """The cases. A subclass defines start_master(), which returns the URL that clients use."""

    def begin(self, *options, **more):
        """Starts a store with these options of the master, and a console that `self.user` visits."""
        self.cluster = self.new_cluster(volumes=1, subvolumes=1, master_options=options, start=False, **more)
        self.url = self.start_master()
        console = Console(self.cluster, "-m", self.url, *more.get("volume_options", ()))
        self.user = User(self.enterContext(console))

    def run_at_url(self, *args, **options):
        """Runs a command with the URL that start_master() has returned."""
        return self.cluster.run_larder(*args, "-m", self.url, **options)

    def test_only_a_bucket_without_versions_is_emptied(self):
        self.begin()
        # Despite its name, the bucket "versions" has no versioning. Only "history" has.
        for bucket, options in (("versions", ()), ("history", ("--versioning", "on"))):
            self.run_at_url("bucket", bucket, "--create", *options)
            self.expect(self.cluster.put(f"/{bucket}/a", "x"), 201)
            refusal = self.run_at_url("bucket", bucket, "--remove", exit_status=1)
            self.assertIn("larder rm -r --versions", refusal.stderr)

        # The console refuses to delete a bucket with versions. It empties the other bucket, and redirects.
        self.assertIn("It keeps versions", text_of(self.expect(self.user.delete_folder("/history/"), 409)))
        self.expect(self.cluster.get("/history/a"), 200)
        self.expect(self.user.delete_folder("/versions/"), 303)
        self.expect(self.cluster.get("/versions/a"), 404)

    def test_existing_keys_protection_and_quotas(self):
        self.begin("--protect")
        self.run_at_url("bucket", "small", "--create", "--quota", "1K")
        wait_for("the quota is in force",
                 lambda: "small" in self.cluster.admin("/admin/totals?quotas")["quotas"])
        self.patiently(lambda: self.cluster.put("/small/a", "x"), 201)

        # An object that is already stored with the same content is no error.
        folder = self.enterContext(TemporaryDirectory())
        Path(folder, "a").write_text("x")
        self.run_at_url("put", "-r", folder, "/small/")

        # --protect forbids the delete, so other credentials would not help. The console reports the master's
        # refusal as 502.
        refusal = self.expect(self.user.post("/delete", key="/small/a"), 502)
        self.assertNotIn("--credentials", text_of(refusal))
        self.assertIn("The bucket is full", text_of(self.user.upload("/small/b", bytes(2048))))

    def test_a_missing_permission_stops_the_removal_of_versions(self):
        self.begin("--overwrite", "--credentials", file_with("reader reader-secret read\n"), *SECRET,
                   volume_options=SECRET)
        self.run_at_url("bucket", "history", "--create", "--versioning", "on", *SECRET)
        for _ in range(3):
            self.run_at_url("put", "/history/a", file_with("x"), *SECRET)

        errors = self.run_at_url("rm", "--versions", "--yes", "/history/a", "--credentials",
                                 file_with("reader reader-secret\n"), exit_status=1).stderr
        # The command has stopped at the first of the three versions.
        self.assertEqual(errors.count("could not destroy"), 1, errors)

    def test_the_last_admin_stays(self):
        self.begin("--credentials", file_with("reader reader-secret read\n"), *SECRET, volume_options=SECRET)
        # "boss" becomes the only access key that may manage access keys.
        self.expect(self.user.post("/add-access-key", name="boss", permissions="keys"), 200)
        refusal = text_of(self.expect(self.user.post("/remove-access-key", name="boss"), 409))
        self.assertIn("Add another one first", refusal)
        self.assertNotIn("--force", refusal)


def reword(body):
    """Replaces an error's message. For a bucket, it is an earlier master's message for the opposite case."""
    if b"<Message>" not in body:
        return b"no\n"
    opposite = (b"the bucket is not empty; delete its objects first" if b"of its versions" in body else
                b"The bucket is not empty. Delete all of its versions and delete markers first")
    return re.sub(rb"(?<=<Message>)[^<]*", opposite, body)


class Rewording(BaseHTTPRequestHandler):
    """A proxy that replaces the message of each error, but keeps its code."""

    def relay(self):
        with closing(HTTPConnection("127.0.0.1", self.server.master_port)) as master:
            sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            master.request(self.command, self.path, sent or None, dict(self.headers))
            response = master.getresponse()
            body = response.read()
        headers = {name.lower(): value for name, value in response.getheaders()} | {"connection": "close"}
        headers.pop("transfer-encoding", None)
        if response.status >= 400 and body:
            body = reword(body)
            headers["content-length"] = len(body)
        self.send_response_only(response.status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = relay


class RewordedTest(Decisions, ClusterTest):
    def start_master(self):
        self.cluster.volumes[0].start()
        self.cluster.start_master()
        proxy = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Rewording))
        proxy.master_port = self.cluster.port
        threading.Thread(target=proxy.serve_forever, args=(0.01,)).start()
        self.addCleanup(proxy.shutdown)
        return f"http://127.0.0.1:{proxy.server_port}"


class EarlierMasterTest(Decisions, ClusterTest):
    def start_master(self):
        # This is the last release whose master sends no codes.
        self.cluster.master.argv = from_release(build_release("86706ca"), self.cluster.master.argv)
        self.cluster.volumes[0].start()
        self.cluster.start_master()
        return self.cluster.url


def check_codes(test, store, masters):
    """Checks each master's codes for an overwrite, and for the deletion of a bucket with objects."""
    test.patiently(lambda: fetch("PUT", store.url + "/admin/buckets/full", b""), 200)
    test.expect(store.put("/full/a", "x"), 201)
    for master in masters:
        for response, code in ((fetch("PUT", master.url + "/full/a", b"y"), "KeyExists"),
                               (fetch("DELETE", master.url + "/admin/buckets/full"), "BucketHasObjects")):
            test.assertEqual(response.headers.get("larder-error"), code)


class ShardedTest(ShardsTest):
    def test_every_shard_returns_the_code(self):
        store = self.new_store(shards=2, volumes=1, master_options=[])
        check_codes(self, store, store.shards)


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class FollowerTest(MastersTest):
    def test_a_follower_returns_the_code(self):
        store = self.new_masters(masters=2, volumes=1, master_options=[])
        store.writer()  # This waits until there is a leader.
        check_codes(self, store, store.followers())
