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

from harness import BIN, build_release, fetch, from_release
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
RETENTION = configuration("<Mode>COMPLIANCE</Mode><Days>1</Days>")
PROTECTIONS = {
    "object-lock": RETENTION,
    "quota": b"<BucketQuota><Bytes>1000000</Bytes></BucketQuota>",
    "publicAccessBlock": b"<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls>"
                         b"</PublicAccessBlockConfiguration>"}
RELEASE_1_4, RELEASE_1_5 = "7081097b", "4fd1e56f"
SERVER_ERROR = b"HTTP/1.1 500 Failed\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
# A bucket's settings and its marker have keys of their own, and so may belong to different shards.
SETTINGS_KEY, MARKER_KEY = "/admin/s3/c", "/admin/s3/b"


def policy(bucket, prefix=""):
    return ('{"Version":"2012-10-17", "Statement":[{"Effect":"Allow", "Principal":"*", '
            '"Action":"s3:GetObject", "Resource":"arn:aws:s3:::%s/%s*"}]}' % (bucket[1:], prefix)).encode()


def first_name(pattern, is_suitable):
    """Returns the first suitable name that has a number in place of the pattern's {}."""
    return next(filter(is_suitable, map(pattern.format, range(999))))


def shard_of(key):
    return owner(key, [1, 2])


class Gate(TcpRelay):
    """Stands in front of a shard. Once `admit` is set and the shard has received a deletion mark, each
    request that matches `pattern` is refused unless admit() returns true."""

    admit, pattern, marked = None, LOOKUP, False

    def on_request(self, connection, data):
        admit = self.admit
        if admit and b'"deleting"' in data:
            self.marked = True
        if admit and self.marked and self.pattern.match(data) and not admit():
            connection.respond_and_close(SERVER_ERROR)
        return data


class FailedDeletionTest(S3Test, ShardsTest):
    def start(self, marker_shard, release=None):
        """Returns a store, the gate of its shard 2, and a bucket with a policy and versioning. Shard 1 stores
        the bucket's settings, and `marker_shard` stores its marker. Shard 2 runs `release`, if given."""
        store = self.new_store(**with_endpoint(volumes=1))
        self.use_new_bucket(store.master)

        gate = self.enterContext(Gate())
        shard = store.new_shard(["--advertise", gate.address])
        gate.target_port = shard.port
        with racing():  # wait_settled() and wait_connected() wait for the shard.
            shard.start()
        store.wait_settled()
        if release:
            shard.stop()
            shard.argv = from_release(build_release(release), shard.argv)
            shard.start()
        store.wait_connected()

        bucket = first_name("/kept-{}", lambda name: shard_of(SETTINGS_KEY + name) == 1
                            and shard_of(MARKER_KEY + name) == marker_shard)
        self.patiently(lambda: self.s3.put(bucket), 200)
        self.patiently(lambda: self.s3.put(bucket, policy(bucket), policy=""), 204)
        self.ok(self.s3.put(bucket, VERSIONING, versioning=""))
        return store, gate, bucket

    def test_the_settings_remain_although_the_bucket_cannot_be_looked_up(self):
        _, gate, bucket = self.start(marker_shard=2)
        gate.admit = lambda: False
        self.expect(self.s3.delete(bucket), 503)
        gate.admit = None
        self.assertTrue(gate.marked)
        self.assertEqual(self.ok(self.s3.get(bucket, policy="")).body, policy(bucket))
        self.assertIn(b"Enabled", self.ok(self.s3.get(bucket, versioning="")).body)

    def test_a_policy_that_was_stored_meanwhile_stays(self):
        bucket = self.change_during_failed_deletion(
            lambda bucket: self.s3.put(bucket, policy(bucket, "narrower/"), policy=""))
        self.assertEqual(self.ok(self.s3.get(bucket, policy="")).body, policy(bucket, "narrower/"))

    def test_a_policy_that_was_deleted_meanwhile_does_not_return(self):
        bucket = self.change_during_failed_deletion(lambda bucket: self.s3.delete(bucket, policy=""))
        self.assert_s3_error(self.s3.get(bucket, policy=""), 404, "NoSuchBucketPolicy")

    def protect(self, bucket):
        """Gives the bucket more settings, and returns all of its settings."""
        for name, body in PROTECTIONS.items():
            self.expect(self.s3.put(bucket, body, **{name: ""}), 200, 204)
        return self.settings(bucket)

    def settings(self, bucket):
        return [self.ok(self.s3.get(bucket, **{name: ""})).body
                for name in ("policy", "versioning", *PROTECTIONS)]

    @staticmethod
    def key_per_shard(bucket):
        return [first_name(bucket + "/{}", lambda key: shard_of(key) == 1),
                first_name(bucket + "/{}", lambda key: shard_of(key) == 2)]

    def assert_uploads_are_locked(self, bucket):
        for key in self.key_per_shard(bucket):
            self.patiently(lambda key=key: self.s3.put(key, b"value"), 200)
            self.assertEqual(self.ok(self.s3.head(key)).headers[MODE], "COMPLIANCE")

    @contextlib.contextmanager
    def paused_deletion(self, store, gate, bucket, succeeds=False):
        """Holds a DeleteBucket in the search that follows its deletion mark, and yields its future. After the
        block, that search fails unless `succeeds` is true."""
        searching, resumed = threading.Event(), threading.Event()

        def hold_once():
            gate.admit = None
            searching.set()
            resumed.wait()
            gate.admit = None if succeeds else lambda: False
            return succeeds

        gate.pattern, gate.admit = SEARCH, hold_once
        with ThreadPoolExecutor() as pool:
            deletion = pool.submit(endpoint_of(store.master).delete, bucket)
            try:
                wait_for("the deletion searches for objects", searching.is_set)
                yield deletion
            finally:
                resumed.set()

        wait_for("the search has resumed", lambda: succeeds or gate.admit)
        gate.admit, gate.marked = None, False

    def test_no_upload_escapes_the_lock(self):
        store, gate, bucket = self.start(marker_shard=1)
        settings = self.protect(bucket)
        self.expect(fetch("PUT", store.master.url + "/other/source", b"value", follow=True), 201)
        uploads = {key: self.begin_multipart(key, [b"part"]) for key in self.key_per_shard(bucket)}

        # While the deletion is in progress, every write is refused and the settings remain.
        with self.paused_deletion(store, gate, bucket) as deletion:
            for key, upload in uploads.items():
                for response in (self.s3.put(key, b"value"), self.s3.copy("/other/source", key),
                                 self.s3.complete(key, upload, [b"part"]), self.s3.delete(key),
                                 self.s3.post(key, uploads="")):
                    self.assertIn(b"<Code>SlowDown</Code>", response.body)
                self.expect(fetch("PUT", store.master.url + key, b"value", follow=True), 503)
            self.assert_s3_error(self.s3.delete(bucket), 503, "SlowDown")
            self.assertEqual(self.settings(bucket), settings)

        # After the deletion has failed, the default retention still applies to the uploads.
        self.expect(deletion.result(), 503)
        self.assertEqual(self.settings(bucket), settings)
        for key, upload in uploads.items():
            self.ok(self.s3.complete(key, upload, [b"part"]))
            self.assertEqual(self.ok(self.s3.head(key)).headers[MODE], "COMPLIANCE")

    def test_an_upload_that_the_first_search_missed_keeps_the_bucket(self):
        store, gate, bucket = self.start(marker_shard=1)
        settings, key = self.protect(bucket), self.key_per_shard(bucket)[0]
        gate.marked = True  # The gate then holds the first search, which precedes the mark.
        with self.paused_deletion(store, gate, bucket, succeeds=True) as deletion:
            self.ok(self.s3.put(key, b"value"))
        self.assert_s3_error(deletion.result(), 409, "BucketNotEmpty")
        self.assertEqual(self.settings(bucket), settings)
        self.assertEqual(self.ok(self.s3.head(key)).headers[MODE], "COMPLIANCE")
        self.ok(self.s3.put(key, b"value"))

    def test_the_settings_remain_if_the_marker_cannot_be_deleted(self):
        _, gate, bucket = self.start(marker_shard=2)
        settings = self.protect(bucket)
        gate.pattern, gate.admit = re.compile(rb"DELETE "), lambda: False
        self.expect(self.s3.delete(bucket), 503)
        self.assertEqual(self.settings(bucket), settings)
        self.assert_uploads_are_locked(bucket)

    def test_a_crash_leaves_the_bucket_as_it_was(self):
        store, gate, bucket = self.start(marker_shard=1)
        settings = self.protect(bucket)
        with self.paused_deletion(store, gate, bucket):
            store.master.kill()
        store.master.start()
        self.assert_uploads_are_locked(bucket)
        self.assertEqual(self.settings(bucket), settings)

    def test_a_shard_of_1_4_0_respects_the_deletion(self):
        store, gate, bucket = self.start(marker_shard=2, release=RELEASE_1_4)
        settings = self.protect(bucket)
        with self.paused_deletion(store, gate, bucket):
            self.expect(self.s3.put(self.key_per_shard(bucket)[1], b"value"), 503)
        self.assertEqual(self.settings(bucket), settings)
        self.expect(self.s3.delete(bucket), 204)

        # If the earlier release stores a locked bucket's settings, the deletion is refused.
        bucket = first_name("/old-{}", lambda name: shard_of(SETTINGS_KEY + name) == 2)
        self.ok(self.s3.put(bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))
        self.ok(self.s3.put(bucket, RETENTION, object_lock=""))
        self.assertIn(b"Upgrade all shards", self.expect(self.s3.delete(bucket), 503).body)
        self.assert_uploads_are_locked(bucket)

    def change_during_failed_deletion(self, change):
        """Calls change(bucket) during a DeleteBucket, which then fails. Returns the bucket."""
        store, gate, bucket = self.start(marker_shard=1)
        with self.paused_deletion(store, gate, bucket) as deletion:
            self.expect(change(bucket), 204)
        self.expect(deletion.result(), 503)
        self.assertIn(b"Enabled", self.ok(self.s3.get(bucket, versioning="")).body)
        return bucket


class LeftMarkTest(LockTest, MastersTest):
    """A master undoes a deletion that another master has left unfinished."""

    cluster_class = S3Masters

    def leave_mark(self, master):
        """Leaves what a master leaves if it dies between deleting the marker and clearing the settings."""
        self.bucket, self.object_key = "/marked", "/marked/k"
        left = {"versioning": VERSIONING.decode(), "object-lock": RETENTION.decode(),
                "deleting": str(int(time.time() * 1000))}
        self.expect(fetch("PUT", master.url + "/admin/settings" + self.bucket, json.dumps(left).encode()),
                    204)
        self.ok(self.s3.head(self.bucket))

    def await_undo(self, master):
        """Waits until the deletion is undone, and checks that a new version gets the default retention."""
        wait_for_log(master, "event=deletion-undone")
        self.ok(self.s3.head(self.bucket))
        self.is_locked(self.put())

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
        cluster = self.start_s3_store(volumes=1)
        cluster.master.stop()
        cluster.master.argv = from_release(build_release(RELEASE_1_5), cluster.master.argv)
        cluster.start_master()
        self.leave_mark(cluster.master)

        cluster.master.kill()
        cluster.master.argv = from_release(BIN, cluster.master.argv)
        cluster.start_master()
        self.await_undo(cluster.master)

    def test_a_new_leader_finds_the_mark(self):
        cluster = self.new_masters(masters=2, volumes=1)
        leader, follower = cluster.writer(), cluster.followers()[0]
        self.use_new_bucket(follower)  # `self.s3` now uses the master that will become the leader.
        self.leave_mark(leader)
        leader.stop()
        self.await_undo(follower)


if __name__ == "__main__":
    unittest.main()
