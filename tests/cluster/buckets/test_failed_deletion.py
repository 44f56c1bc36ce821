"""A DeleteBucket that fails leaves the bucket's settings in force, and no upload escapes them.

A DeleteBucket searches the bucket for objects, stores a "deletion mark" among its settings, and searches
again. The mark stops uploads on all shards. The request then deletes the bucket's "marker", the internal
object that records that the bucket exists, and finally clears the settings together with the mark.

Most tests make one of these steps fail with a Gate, a relay between the two shards. patiently() repeats a
request while it gets 503.
"""
import contextlib
import json
import re
import shutil
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from fixtures import Fixture
from harness import BIN, fetch
from locks import MODE, LockTest, configuration
from masters import MastersTest
from s3 import S3Test, endpoint_of, with_endpoint
from s3_stores import S3Masters
from shards import ShardsTest, owner
from tcp_relay import TcpRelay
from timing import racing
from waiting import wait_for, wait_for_log

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
# Any read that one shard sends to another, except for the requests to /admin/shards.
LOOKUP = re.compile(rb"(GET|HEAD|POST) /(?!admin/shards)")
# The search for a bucket's objects. Unlike LOOKUP, this lets the quota's periodic requests pass.
SEARCH = re.compile(rb"GET /admin/catalog\?\S*prefix=/kept-")
MARKER_DELETION = re.compile(rb"DELETE ")
RETENTION = configuration("<Mode>COMPLIANCE</Mode><Days>1</Days>")
PROTECTIONS = {
    "object-lock": RETENTION,
    "quota": b"<BucketQuota><Bytes>1000000</Bytes></BucketQuota>",
    "publicAccessBlock": b"<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls>"
                         b"</PublicAccessBlockConfiguration>"}
RELEASE_1_5 = "4fd1e56f"
SERVER_ERROR = b"HTTP/1.1 500 Failed\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
# A bucket's settings and its marker have keys of their own, and so may belong to different shards.
SETTINGS_KEY = "/admin/s3/c"
MARKER_KEY = "/admin/s3/b"


def policy(bucket, prefix=""):
    """Returns a policy that lets everyone read the objects with a prefix."""
    return ('{"Version":"2012-10-17", "Statement":[{"Effect":"Allow", "Principal":"*", '
            '"Action":"s3:GetObject", "Resource":"arn:aws:s3:::%s/%s*"}]}' % (bucket[1:], prefix)).encode()


def first_name(pattern, is_suitable):
    """Returns the first suitable name that has a number in place of the pattern's {}."""
    return next(filter(is_suitable, map(pattern.format, range(999))))


def shard_of(key):
    return owner(key, [1, 2])


def key_on_shard(shard, bucket):
    return first_name(bucket + "/{}", lambda key: shard_of(key) == shard)


def key_per_shard(bucket):
    return [key_on_shard(1, bucket), key_on_shard(2, bucket)]


def refuse():
    return False


class Gate(TcpRelay):
    """Stands in front of a shard, and forwards everything until a test calls intercept()."""

    admit = None
    pattern = None
    is_waiting_for_mark = True

    def intercept(self, pattern, admit, after_mark=True):
        """Refuses each request that matches `pattern`, unless admit() returns true. With `after_mark`, this
        begins only when the shard has received a deletion mark."""
        self.pattern = pattern
        self.is_waiting_for_mark = after_mark
        self.admit = admit

    def open(self):
        self.admit = None

    def on_request(self, connection, data):
        admit = self.admit  # Another thread may open the gate meanwhile.
        if not admit:
            return data

        if b'"deleting"' in data:
            self.is_waiting_for_mark = False
        if not self.is_waiting_for_mark and self.pattern.match(data) and not admit():
            connection.respond_and_close(SERVER_ERROR)
        return data


class FailedDeletionTest(S3Test, ShardsTest):
    def start_two_shards(self, marker_shard):
        """Provides `self.store`, `self.gate` in front of its shard 2, and `self.s3`, a client of shard 1.

        Returns a bucket with a policy and versioning. Shard 1 stores the bucket's settings, and
        `marker_shard` stores its marker."""
        self.store = self.new_store(**with_endpoint(volumes=1))
        self.use_new_bucket(self.store.master)

        self.gate = self.enterContext(Gate())
        shard = self.store.new_shard(["--advertise", self.gate.address])
        self.gate.target_port = shard.port
        with racing():  # wait_settled() and wait_connected() wait for the shard.
            shard.start()
        self.store.wait_settled()
        self.store.wait_connected()

        def has_wanted_shards(name):
            return shard_of(SETTINGS_KEY + name) == 1 and shard_of(MARKER_KEY + name) == marker_shard

        bucket = first_name("/kept-{}", has_wanted_shards)
        self.patiently(lambda: self.s3.put(bucket), 200)
        self.patiently(lambda: self.s3.put(bucket, policy(bucket), policy=""), 204)
        self.ok(self.s3.put(bucket, VERSIONING, versioning=""))
        return bucket

    def add_protections(self, bucket):
        for name, body in PROTECTIONS.items():
            self.expect(self.s3.put(bucket, body, **{name: ""}), 200, 204)

    def setting(self, bucket, name):
        return self.ok(self.s3.get(bucket, **{name: ""})).body

    def all_settings(self, bucket):
        return {name: self.setting(bucket, name) for name in ("policy", "versioning", *PROTECTIONS)}

    def assert_has_default_retention(self, key):
        response = self.ok(self.s3.head(key))
        self.assertEqual(response.headers[MODE], "COMPLIANCE")

    def assert_uploads_are_locked(self, bucket):
        for key in key_per_shard(bucket):
            self.patiently(lambda key=key: self.s3.put(key, b"value"), 200)
            self.assert_has_default_retention(key)

    @contextlib.contextmanager
    def paused_deletion(self, bucket, after_mark=True, search_succeeds=False):
        """Holds a DeleteBucket in its search for objects, and yields the future of its response. That is the
        second search with `after_mark`, and otherwise the first. After the block, the search continues."""
        searching = threading.Event()
        block_ended = threading.Event()
        resumed = threading.Event()

        def hold_search():
            self.gate.open()  # The requests of the test's block must pass.
            searching.set()
            block_ended.wait()
            if not search_succeeds:
                self.gate.intercept(SEARCH, refuse, after_mark=False)  # Any retry must fail too.
            resumed.set()
            return search_succeeds

        self.gate.intercept(SEARCH, hold_search, after_mark=after_mark)
        with ThreadPoolExecutor() as pool:
            deletion = pool.submit(endpoint_of(self.store.master).delete, bucket)
            try:
                wait_for("the deletion searches for objects", searching.is_set)
                yield deletion
            finally:
                block_ended.set()

        wait_for("the search has resumed", resumed.is_set)
        self.gate.open()

    def test_the_settings_remain_although_the_bucket_cannot_be_looked_up(self):
        bucket = self.start_two_shards(marker_shard=2)

        self.gate.intercept(LOOKUP, refuse)
        self.expect(self.s3.delete(bucket), 503)
        self.gate.open()

        self.assertFalse(self.gate.is_waiting_for_mark)
        self.assertEqual(self.setting(bucket, "policy"), policy(bucket))
        self.assertIn(b"Enabled", self.setting(bucket, "versioning"))

    def test_a_policy_that_was_stored_meanwhile_stays(self):
        bucket = self.start_two_shards(marker_shard=1)
        new_policy = policy(bucket, "narrower/")

        with self.paused_deletion(bucket) as deletion:
            self.expect(self.s3.put(bucket, new_policy, policy=""), 204)

        self.expect(deletion.result(), 503)
        self.assertIn(b"Enabled", self.setting(bucket, "versioning"))
        self.assertEqual(self.setting(bucket, "policy"), new_policy)

    def test_a_policy_that_was_deleted_meanwhile_does_not_return(self):
        bucket = self.start_two_shards(marker_shard=1)

        with self.paused_deletion(bucket) as deletion:
            self.expect(self.s3.delete(bucket, policy=""), 204)

        self.expect(deletion.result(), 503)
        self.assertIn(b"Enabled", self.setting(bucket, "versioning"))
        self.assert_s3_error(self.s3.get(bucket, policy=""), 404, "NoSuchBucketPolicy")

    def test_no_upload_escapes_the_lock(self):
        bucket = self.start_two_shards(marker_shard=1)
        self.add_protections(bucket)
        settings = self.all_settings(bucket)
        native_url = self.store.master.url
        self.expect(fetch("PUT", native_url + "/other/source", b"value"), 201)
        uploads = {}
        for key in key_per_shard(bucket):
            uploads[key] = self.begin_multipart(key, [b"part"])

        # While the deletion is in progress, every write is refused and the settings remain.
        slow_down = b"<Code>SlowDown</Code>"
        with self.paused_deletion(bucket) as deletion:
            for key, upload in uploads.items():
                self.assertIn(slow_down, self.s3.put(key, b"value").body)
                self.assertIn(slow_down, self.s3.copy("/other/source", key).body)
                self.assertIn(slow_down, self.s3.complete(key, upload, [b"part"]).body)
                self.assertIn(slow_down, self.s3.delete(key).body)
                self.assertIn(slow_down, self.s3.post(key, uploads="").body)
                self.expect(fetch("PUT", native_url + key, b"value"), 503)
            self.assert_s3_error(self.s3.delete(bucket), 503, "SlowDown")
            self.assertEqual(self.all_settings(bucket), settings)

        # After the deletion has failed, the default retention still applies to the uploads.
        self.expect(deletion.result(), 503)
        self.assertEqual(self.all_settings(bucket), settings)
        for key, upload in uploads.items():
            self.ok(self.s3.complete(key, upload, [b"part"]))
            self.assert_has_default_retention(key)

    def test_an_upload_that_the_first_search_missed_keeps_the_bucket(self):
        bucket = self.start_two_shards(marker_shard=1)
        self.add_protections(bucket)
        settings = self.all_settings(bucket)
        key = key_on_shard(1, bucket)

        with self.paused_deletion(bucket, after_mark=False, search_succeeds=True) as deletion:
            self.ok(self.s3.put(key, b"value"))

        self.assert_s3_error(deletion.result(), 409, "BucketNotEmpty")
        self.assertEqual(self.all_settings(bucket), settings)
        self.assert_has_default_retention(key)
        self.ok(self.s3.put(key, b"value"))  # No mark is left that would stop uploads.

    def test_the_settings_remain_if_the_marker_cannot_be_deleted(self):
        bucket = self.start_two_shards(marker_shard=2)
        self.add_protections(bucket)
        settings = self.all_settings(bucket)

        self.gate.intercept(MARKER_DELETION, refuse)
        self.expect(self.s3.delete(bucket), 503)

        self.assertEqual(self.all_settings(bucket), settings)
        self.assert_uploads_are_locked(bucket)

    def test_a_crash_leaves_the_bucket_as_it_was(self):
        bucket = self.start_two_shards(marker_shard=1)
        self.add_protections(bucket)
        settings = self.all_settings(bucket)

        with self.paused_deletion(bucket):
            self.store.master.kill()
        self.store.master.start()

        self.assert_uploads_are_locked(bucket)
        self.assertEqual(self.all_settings(bucket), settings)


class LeftMarkTest(LockTest, MastersTest):
    """A master undoes a deletion that another master has left unfinished.

    LockTest's put() stores a version of `self.object_key`, and is_locked() checks that it cannot be deleted.
    """

    cluster_class = S3Masters

    marked_bucket = "/marked"

    def leave_mark(self, master):
        """Leaves what a master leaves if it dies between deleting the marker and clearing the settings."""
        settings = {
            "versioning": VERSIONING.decode(),
            "object-lock": RETENTION.decode(),
            "deleting": str(int(time.time() * 1000)),
        }
        url = master.url + "/admin/settings" + self.marked_bucket
        self.expect(fetch("PUT", url, json.dumps(settings).encode()), 204)
        self.ok(self.s3.head(self.marked_bucket))

    def await_undo(self, master):
        """Waits until the deletion is undone, and checks that a new version gets the default retention."""
        wait_for_log(master, "event=deletion-undone")
        self.ok(self.s3.head(self.marked_bucket))

        self.object_key = self.marked_bucket + "/k"
        version = self.put()
        self.is_locked(version)

    def test_a_rebuild_finds_the_mark(self):
        cluster = self.start_s3_store(volumes=1)
        self.leave_mark(cluster.master)

        cluster.master.kill()
        shutil.rmtree(cluster.path("index"))
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "1", "--subvolumes", "2",
                           "--volumes", cluster.names()[0], master=False)
        cluster.start_master()
        self.await_undo(cluster.master)

    def test_an_upgraded_master_finds_the_mark_of_1_5_0(self):
        fixture = Fixture(self, RELEASE_1_5, "deletion-mark")
        cluster = self.start_s3_store(volumes=1, release=fixture.programs)
        if fixture.is_new:
            self.leave_mark(cluster.master)
            cluster.master.kill()
        fixture.load(cluster)

        cluster.restart_as(BIN)
        self.await_undo(cluster.master)

    def test_a_new_leader_finds_the_mark(self):
        cluster = self.new_masters(masters=2, volumes=1)
        leader = cluster.writer()
        follower = cluster.followers()[0]
        self.use_new_bucket(follower)  # `self.s3` now uses the master that will become the leader.
        self.leave_mark(leader)
        leader.stop()
        self.await_undo(follower)


if __name__ == "__main__":
    unittest.main()
