"""The CLI and the console decide by a refusal's code, and not by its words.

RewordedTest sends their requests through a proxy that keeps each error's code but replaces its message. The
last two classes check that shards and followers return the code in the header Larder-Error.
"""
import re
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory

from access import file_with
from console import Console
from console_user import User, text_of
from harness import ClusterTest, fetch
from http_relay import HttpRelay
from masters import MastersTest, have_etcd
from shards import ShardsTest
from waiting import wait_for

SECRET = ("--secret", file_with("the secret of this test's cluster\n"))
WITH_A_READER = ("--credentials", file_with("reader reader-secret read\n"), *SECRET)


def reword(body):
    """Replaces an error's message. For a bucket, it is the message for the opposite case."""
    is_s3_error = b"<Message>" in body
    if not is_s3_error:
        return b"no\n"

    if b"of its versions" in body:
        opposite = b"the bucket is not empty; delete its objects first"
    else:
        opposite = b"The bucket is not empty. Delete all of its versions and delete markers first"
    return re.sub(rb"(?<=<Message>)[^<]*", opposite, body)


class RewordingRelay(HttpRelay):
    """Replaces the message of each error, but keeps its code."""

    def respond(self, request):
        response = self.forward(request)
        if response.status >= 400 and response.body:
            response.body = reword(response.body)
            del response.headers["Content-Length"]  # The relay adds the new length.
        return response


class RewordedTest(ClusterTest):
    def start_store(self, master_options=(), secret=()):
        """Provides `self.cluster`, and `self.user`, who visits its console. `secret` holds the options with
        which the volume server and the console get the cluster secret."""
        self.cluster = self.new_cluster(volumes=1, subvolumes=1, master_options=master_options,
                                        volume_options=secret)
        self.url = self.enterContext(RewordingRelay(self.cluster.master.address)).url
        console = self.enterContext(Console(self.cluster, "-m", self.url, *secret))
        self.user = User(console)

    def run_at_url(self, *args, **options):
        """Runs a command through the proxy."""
        return self.cluster.run_larder(*args, "-m", self.url, **options)

    def assert_command_does_not_remove(self, bucket):
        refusal = self.run_at_url("bucket", bucket, "--remove", exit_status=1)
        self.assertIn("larder rm -r --versions", refusal.stderr)

    def test_the_console_empties_a_bucket_without_versions(self):
        self.start_store()
        # The bucket has no versioning. Its name would mislead a client that searches the message for a word.
        self.run_at_url("bucket", "versions", "--create")
        self.expect(self.cluster.put("/versions/a", "x"), 201)
        self.assert_command_does_not_remove("versions")

        self.expect(self.user.delete_folder("/versions/"), 303)  # The console redirects after a success.

        self.expect(self.cluster.get("/versions/a"), 404)

    def test_the_console_does_not_empty_a_bucket_with_versions(self):
        self.start_store()
        self.run_at_url("bucket", "history", "--create", "--versioning", "on")
        self.expect(self.cluster.put("/history/a", "x"), 201)
        self.assert_command_does_not_remove("history")

        refusal = self.expect(self.user.delete_folder("/history/"), 409)

        self.assertIn("It keeps versions", text_of(refusal))
        self.expect(self.cluster.get("/history/a"), 200)

    def start_protected_store_with_small_bucket(self):
        """The master forbids deletes. The bucket "small" has a quota of 1K, and the object "a"."""
        self.start_store(master_options=["--protect"])
        self.run_at_url("bucket", "small", "--create", "--quota", "1K")
        wait_for("the quota is in force",
                 lambda: "small" in self.cluster.admin("/admin/totals?quotas")["quotas"])
        self.patiently(lambda: self.cluster.put("/small/a", "x"), 201)

    def test_an_object_that_exists_with_the_same_content_is_no_error(self):
        self.start_protected_store_with_small_bucket()
        folder = self.enterContext(TemporaryDirectory())
        Path(folder, "a").write_text("x")

        self.run_at_url("put", "-r", folder, "/small/", exit_status=0)

    def test_other_credentials_are_not_advised_for_a_protected_object(self):
        self.start_protected_store_with_small_bucket()

        refusal = self.user.post("/delete", key="/small/a")

        self.expect(refusal, 403)
        self.assertNotIn("--credentials", text_of(refusal))

    def test_the_console_says_that_a_bucket_is_full(self):
        self.start_protected_store_with_small_bucket()

        refusal = self.user.upload("/small/b", bytes(2048))

        self.assertIn("The bucket is full", text_of(refusal))

    def test_a_missing_permission_stops_the_removal_of_versions(self):
        self.start_store(master_options=["--overwrite", *WITH_A_READER], secret=SECRET)
        self.run_at_url("bucket", "history", "--create", "--versioning", "on", *SECRET)
        for _ in range(3):
            self.run_at_url("put", "/history/a", file_with("x"), *SECRET)

        errors = self.run_at_url("rm", "--versions", "--yes", "/history/a", "--credentials",
                                 file_with("reader reader-secret\n"), exit_status=1).stderr

        # The command has stopped at the first of the three versions.
        self.assertEqual(errors.count("could not destroy"), 1, errors)

    def test_the_last_admin_stays(self):
        self.start_store(master_options=WITH_A_READER, secret=SECRET)
        # "boss" becomes the only access key that may manage access keys.
        self.expect(self.user.post("/add-access-key", name="boss", permissions="keys"), 200)

        refusal = self.expect(self.user.post("/remove-access-key", name="boss"), 409)

        self.assertIn("Add another one first", text_of(refusal))
        self.assertNotIn("--force", text_of(refusal))


def check_codes(test, store, masters):
    """Checks each master's codes for an overwrite, and for the deletion of a bucket with objects."""
    test.patiently(lambda: fetch("PUT", store.url + "/admin/buckets/full", b""), 200)
    test.expect(store.put("/full/a", "x"), 201)

    for master in masters:
        overwrite = fetch("PUT", master.url + "/full/a", b"y")
        test.assertEqual(overwrite.headers.get("larder-error"), "KeyExists")

        deletion = fetch("DELETE", master.url + "/admin/buckets/full")
        test.assertEqual(deletion.headers.get("larder-error"), "BucketHasObjects")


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
