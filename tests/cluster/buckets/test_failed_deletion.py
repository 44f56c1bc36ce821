"""A DeleteBucket that fails leaves the bucket's settings in force, and no upload escapes them."""
import contextlib
import json
import re
import select
import shutil
import socket
import socketserver
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import BIN, SLOW, build_release, fetch, from_release
from locks import MODE, LockTest, configuration
from masters import MastersTest
from s3 import S3Test, endpoint_of, with_endpoint
from s3_stores import S3Masters
from shards import ShardsTest, owner
from timing import racing
from waiting import wait_for

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LOOKUP = re.compile(rb"(GET|HEAD|POST) /(?!admin/shards)")
# The search for a bucket's objects. Unlike LOOKUP, this lets the quota's periodic requests pass.
SEARCH = re.compile(rb"GET /admin/catalog\?\S*prefix=/kept-")
RETENTION = configuration("<Mode>COMPLIANCE</Mode><Days>1</Days>")
PROTECTIONS = {
    "object-lock": RETENTION,
    "quota": b"<BucketQuota><Bytes>1000000</Bytes></BucketQuota>",
    "publicAccessBlock": b"<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls>"
                         b"</PublicAccessBlockConfiguration>"}
RELEASE_1_4 = "7081097b"


def policy(bucket, prefix=""):
    return ('{"Version":"2012-10-17", "Statement":[{"Effect":"Allow", "Principal":"*", '
            '"Action":"s3:GetObject", "Resource":"arn:aws:s3:::%s/%s*"}]}' % (bucket[1:], prefix)).encode()


class Gate(socketserver.ThreadingTCPServer):
    """Relays connections to a shard's `port`. Once `admit` is set and the shard has received a deletion
    mark, each request that matches `pattern` is refused unless admit() returns true."""
    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Relay)
        self.port, self.admit, self.pattern, self.marked = None, None, LOOKUP, False
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        gate = self.server
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", gate.port)) as upstream:
            other = {self.request: upstream, upstream: self.request}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                admit = gate.admit
                if admit and ready is self.request and b'"deleting"' in data:
                    gate.marked = True
                if admit and gate.marked and gate.pattern.match(data) and not admit():
                    self.request.sendall(b"HTTP/1.1 500 Failed\r\nContent-Length: 0\r\n"
                                         b"Connection: close\r\n\r\n")
                    return
                other[ready].sendall(data)


class FailedDeletionTest(S3Test, ShardsTest):
    def start(self, marker_shard, release=None):
        """Returns a store, the gate of its shard 2, and a bucket whose policy is stored by shard 1."""
        store = self.new_store(**with_endpoint(volumes=1))
        self.enter(store.master)
        gate = self.enterContext(Gate())
        self.addCleanup(gate.shutdown)
        shard = store.new_shard(["--advertise", "127.0.0.1:%d" % gate.server_address[1]])
        gate.port = shard.port
        with racing():  # The next two lines wait for the shard.
            shard.start()
        store.wait_settled()
        if release:
            shard.stop()
            shard.argv = from_release(build_release(release), shard.argv)
            shard.start()
        store.wait_connected()
        bucket = next(name for name in map("/kept-{}".format, range(999))
                      if [owner("/admin/s3/" + kind + name, [1, 2]) for kind in "cb"] == [1, marker_shard])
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
        bucket = self.interrupt(lambda bucket: self.s3.put(bucket, policy(bucket, "narrower/"), policy=""))
        self.assertEqual(self.ok(self.s3.get(bucket, policy="")).body, policy(bucket, "narrower/"))

    def test_a_policy_that_was_deleted_meanwhile_does_not_return(self):
        bucket = self.interrupt(lambda bucket: self.s3.delete(bucket, policy=""))
        self.refused(self.s3.get(bucket, policy=""), 404, "NoSuchBucketPolicy")

    def protect(self, bucket):
        """Gives the bucket more settings, and returns all of its settings."""
        for name, body in PROTECTIONS.items():
            self.expect(self.s3.put(bucket, body, **{name: ""}), 200, 204)
        return self.settings(bucket)

    def settings(self, bucket):
        return [self.ok(self.s3.get(bucket, **{name: ""})).body
                for name in ("policy", "versioning", *PROTECTIONS)]

    @staticmethod
    def keys(bucket):
        """Returns a key of each shard."""
        return [next(key for key in map((bucket + "/{}").format, range(999)) if owner(key, [1, 2]) == shard)
                for shard in (1, 2)]

    def accepts_locked_uploads(self, bucket):
        for key in self.keys(bucket):
            self.patiently(lambda key=key: self.s3.put(key, b"value"), 200)
            self.assertEqual(self.ok(self.s3.head(key)).headers[MODE], "COMPLIANCE")

    @contextlib.contextmanager
    def paused_deletion(self, store, gate, bucket, succeeds=False):
        """Holds a DeleteBucket in the search after its first change of the settings. Yields its future."""
        searching, resumed = threading.Event(), threading.Event()

        def hold_once():
            gate.admit = None
            searching.set()
            resumed.wait(60 * SLOW)
            gate.admit = None if succeeds else lambda: False
            return succeeds
        gate.pattern, gate.admit = SEARCH, hold_once
        with ThreadPoolExecutor() as pool:
            deletion = pool.submit(endpoint_of(store.master).delete, bucket)
            try:
                self.assertTrue(searching.wait(60 * SLOW))
                yield deletion
            finally:
                resumed.set()
        wait_for("the search to resume", lambda: succeeds or gate.admit)
        gate.admit, gate.marked = None, False

    def test_no_upload_escapes_the_lock(self):
        store, gate, bucket = self.start(marker_shard=1)
        settings = self.protect(bucket)
        self.expect(fetch("PUT", store.master.url + "/other/source", b"value", follow=True), 201)
        uploads = {key: self.upload(key, [b"part"]) for key in self.keys(bucket)}

        # While the deletion is in progress, every write is refused and the settings remain.
        with self.paused_deletion(store, gate, bucket) as deletion:
            for key, upload in uploads.items():
                for response in (self.s3.put(key, b"value"), self.s3.copy("/other/source", key),
                                 self.s3.complete(key, upload, [b"part"]), self.s3.delete(key),
                                 self.s3.post(key, uploads="")):
                    self.assertIn(b"<Code>SlowDown</Code>", response.body)
                self.expect(fetch("PUT", store.master.url + key, b"value", follow=True), 503)
            self.refused(self.s3.delete(bucket), 503, "SlowDown")
            self.assertEqual(self.settings(bucket), settings)

        # After the deletion has failed, the default retention still applies to the uploads.
        self.expect(deletion.result(), 503)
        self.assertEqual(self.settings(bucket), settings)
        for key, upload in uploads.items():
            self.ok(self.s3.complete(key, upload, [b"part"]))
            self.assertEqual(self.ok(self.s3.head(key)).headers[MODE], "COMPLIANCE")

    def test_an_upload_that_the_first_search_missed_keeps_the_bucket(self):
        store, gate, bucket = self.start(marker_shard=1)
        settings, key = self.protect(bucket), self.keys(bucket)[0]
        gate.marked = True  # Holds the first search instead.
        with self.paused_deletion(store, gate, bucket, succeeds=True) as deletion:
            self.ok(self.s3.put(key, b"value"))
        self.refused(deletion.result(), 409, "BucketNotEmpty")
        self.assertEqual(self.settings(bucket), settings)
        self.assertEqual(self.ok(self.s3.head(key)).headers[MODE], "COMPLIANCE")
        self.ok(self.s3.put(key, b"value"))

    def test_the_settings_remain_if_the_marker_cannot_be_deleted(self):
        _, gate, bucket = self.start(marker_shard=2)
        settings = self.protect(bucket)
        gate.pattern, gate.admit = re.compile(rb"DELETE "), lambda: False
        self.expect(self.s3.delete(bucket), 503)
        self.assertEqual(self.settings(bucket), settings)
        self.accepts_locked_uploads(bucket)

    def test_a_crash_leaves_the_bucket_as_it_was(self):
        store, gate, bucket = self.start(marker_shard=1)
        settings = self.protect(bucket)
        with self.paused_deletion(store, gate, bucket):
            store.master.kill()
        store.master.start()
        self.accepts_locked_uploads(bucket)
        self.assertEqual(self.settings(bucket), settings)

    def test_a_shard_of_1_4_0_respects_the_deletion(self):
        store, gate, bucket = self.start(marker_shard=2, release=RELEASE_1_4)
        settings = self.protect(bucket)
        with self.paused_deletion(store, gate, bucket):
            self.expect(self.s3.put(self.keys(bucket)[1], b"value"), 503)
        self.assertEqual(self.settings(bucket), settings)
        self.expect(self.s3.delete(bucket), 204)

        bucket = next(name for name in map("/old-{}".format, range(999))
                      if owner("/admin/s3/c" + name, [1, 2]) == 2)
        self.ok(self.s3.put(bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))
        self.ok(self.s3.put(bucket, RETENTION, object_lock=""))
        self.assertIn(b"Upgrade all shards", self.expect(self.s3.delete(bucket), 503).body)
        self.accepts_locked_uploads(bucket)

    def interrupt(self, change):
        """Makes the change during a DeleteBucket, which then fails."""
        store, gate, bucket = self.start(marker_shard=1)
        with self.paused_deletion(store, gate, bucket) as deletion:
            self.expect(change(bucket), 204)
        self.expect(deletion.result(), 503)
        self.assertIn(b"Enabled", self.ok(self.s3.get(bucket, versioning="")).body)
        return bucket


class LeftMarkTest(LockTest, MastersTest):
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
        wait_for("the deletion to be undone", lambda: "event=deletion-undone" in master.log_text())
        self.ok(self.s3.head(self.bucket))
        self.is_locked(self.put())

    def test_a_rebuild_finds_the_mark(self):
        c = self.store(volumes=1)
        self.leave_mark(c.master)
        c.master.kill()
        shutil.rmtree(c.path("index"))
        done = c.larder("rebuild", "--db", c.path("index"), "--replicas", "1", "--subvolumes", "2",
                        "--volumes", c.names()[0], master=False)
        self.assertEqual(done.returncode, 0, done)
        c.start_master()
        self.await_undo(c.master)

    def test_an_upgraded_master_finds_the_mark_of_1_5_0(self):
        c = self.store(volumes=1)
        c.master.stop()
        c.master.argv = from_release(build_release("4fd1e56f"), c.master.argv)
        c.start_master()
        self.leave_mark(c.master)

        c.master.kill()
        c.master.argv = from_release(BIN, c.master.argv)
        c.start_master()
        self.await_undo(c.master)

    def test_a_new_leader_finds_the_mark(self):
        c = self.new_masters(masters=2, volumes=1)
        leader, follower = c.writer(), c.followers()[0]
        self.enter(follower)
        self.leave_mark(leader)
        leader.stop()
        self.await_undo(follower)


if __name__ == "__main__":
    unittest.main()
