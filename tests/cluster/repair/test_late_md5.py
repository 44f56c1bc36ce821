"""CompleteMultipartUpload leaves the object's MD5 for later, and whatever shows that MD5 waits for it.

Until then the MD5 is "pending". The janitor, which is the master's background job, computes it unless a
request needs it first.

put_with_pending_md5() stores a multipart object of PARTS, whose bytes are WHOLE and whose MD5 is MD5, and returns its key.
postpone_md5s() opens a large upload, and the janitor leaves MD5s pending until that is closed. keep_busy()
has the same effect for up to 15 seconds, also across a restart. work() returns a key's record without asking
for the MD5, whereas store.record() asks for it. assert_finished() waits until every replica has the MD5.
"""
import shutil
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from command_runner import ANY
from harness import free_port
from http11 import Raw
from late_md5 import MD5, PARTS, WHOLE, LateTest
from masters import MastersTest, have_etcd
from s3 import PART, endpoint_of, etag, files_of, joined_etag, text, with_endpoint
from shards import ShardsTest
from timing import no_stalls, racing
from waiting import wait_for
from watching import Watch


class RequestTest(LateTest):
    def test_a_search_does_not_wait(self):
        store = self.start_s3_store(volumes=1)
        self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)
        self.assertEqual(store.run_larder("find", "--larger", "1M").stdout.split(), [key])
        self.assert_pending(store, key)

    def test_whatever_shows_the_md5_waits(self):
        store = self.start_s3_store("--overwrite", volumes=1)
        self.postpone_md5s(store)

        def copy_in_s3(key):
            return text(self.ok(self.s3.copy(key, key + "2")), "ETag")

        def copy_natively(key):
            return store.request("PUT", key + "2", b"", query="from=" + key).headers["content-md5"]

        def refuse_conditional_delete(key):
            """The response has no MD5, but its 412 proves that the master has compared the real MD5."""
            self.expect(store.request("DELETE", key, headers={"If-None-Match": etag(WHOLE)}), 412)
            return MD5

        # Each of these requests shows the MD5, and gets a new object whose MD5 is pending.
        views = {
            "get": lambda key: store.request("GET", key, follow=False).headers["content-md5"],
            "relay": lambda key: store.request("HEAD", key, query="relay").headers["content-md5"],
            "record": lambda key: store.record(key)["md5"],
            "list": lambda key: store.list(key, "list&sizes")["values"][0]["md5"],
            "copy": copy_natively,
            "s3-copy": copy_in_s3,
            "condition": refuse_conditional_delete,
            "ls": lambda key: store.run_larder("ls", "--long", key).stdout,
        }
        for name, view in views.items():
            with self.subTest(name):
                self.assertIn(MD5, view(self.put_with_pending_md5(store, name)))
        store.run_larder("verify", "--deep")

    def test_s3_does_not_wait_and_watches_do(self):
        store = self.start_s3_store(volumes=2)
        unfinished = self.postpone_md5s(store)

        # Note the current position in the stream of events.
        first = Watch(store, "/nothing", read=False)
        since = int(first.fields["larder-sequence"])
        first.close()

        # S3 serves and lists the object while its MD5 is pending.
        key = self.put_with_pending_md5(store)
        self.ok(self.s3.put(key + "2", b"later"))
        self.assert_object(key, WHOLE, {"etag": joined_etag(PARTS)})
        self.assertEqual(self.s3.get(key, {"Range": "bytes=-7"}).body, b"the end")
        self.assertEqual(text(self.s3.get(self.bucket), "Contents/ETag"), joined_etag(PARTS))
        self.assert_pending(store, key)

        # A watch reports the real MD5, and keeps the events in order.
        watch = Watch(store, key, since=since)
        self.addCleanup(watch.close)
        wait_for("both events have arrived", lambda: len(watch.events) == 2)
        self.assertEqual([(data["key"], '"%s"' % data["md5"]) for _, _, data in watch.events],
                         [(key, etag(WHOLE)), (key + "2", etag(b"later"))])

        unfinished.close()
        self.assert_finished(store, key)

    def test_only_the_janitor_waits_for_a_large_upload(self):
        store = self.start_s3_store(volumes=2)
        with Raw(store.master.port) as upload:
            upload.send(b"PUT /large HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\nfirst")
            wait_for("the upload has begun", lambda: self.work(store, "/large"))
            waiting, wanted = self.put_with_pending_md5(store, "waiting"), self.put_with_pending_md5(store, "wanted")
            self.assertEqual(store.record(wanted)["md5"], MD5)

            time.sleep(3.5)  # Without the upload, the janitor would start after two seconds.
            self.assert_pending(store, waiting)
        self.assert_finished(store, waiting)

    def test_an_overwrite_or_delete_cancels_the_pending_md5(self):
        store = self.start_s3_store(volumes=2)
        unfinished = self.postpone_md5s(store)

        # Overwriting or deleting the object cancels its pending MD5.
        key = self.put_with_pending_md5(store)
        self.ok(self.s3.put(key, b"small"))
        self.assertNotIn("md5_pending", store.record(key))
        self.put_with_pending_md5(store, parts=[PART, PART])
        self.expect(self.s3.delete(key), 204)
        self.assertNotIn("md5_pending", self.work(store, key))

        # The object is replaced while its MD5 is being computed.
        self.put_with_pending_md5(store, parts=[PART, PART])
        upload = self.begin_multipart(key, PARTS)
        with ThreadPoolExecutor(1) as pool:
            record = pool.submit(store.record, key)
            self.ok(self.s3.complete(key, upload, PARTS))
            self.assertIn('"%s"' % record.result()["md5"], (etag(PART * 2), etag(WHOLE)))

        unfinished.close()
        self.assert_finished(store, key)


class FailureTest(LateTest):
    def test_master_and_volume_are_killed(self):
        store = self.start_s3_store(volumes=2)
        self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)

        # The MD5 is still pending after the master has been killed.
        busy = self.keep_busy(store.master)
        store.master.kill()
        with racing():  # The janitor postpones the MD5 only for a limited time.
            store.start_master()
        self.assert_pending(store, key)

        # One replica is enough to compute it, but the work stays recorded until the other volume is back.
        store.volumes[0].kill()
        self.assertEqual(store.record(key)["md5"], MD5)
        self.assertIn("md5_pending", self.work(store, key))
        store.volumes[0].start()
        busy.set()
        self.assert_finished(store, key)

    def test_corrupt_and_lost_replicas(self):
        store = self.start_s3_store(volumes=3, replicas=2)
        unfinished = self.postpone_md5s(store)

        # No MD5 is computed from corrupt replicas, but one intact replica is enough.
        hopeless, corrupt = (self.put_with_pending_md5(store, name) for name in ("hopeless", "corrupt"))
        for path in files_of(store, hopeless) + files_of(store, corrupt)[:1]:
            with open(path, "r+b") as file:
                file.seek(6 << 20)
                file.write(b"rot")
        self.assertEqual(store.record(hopeless)["md5"], "")
        self.expect(self.s3.delete(hopeless), 204)
        self.assertEqual(store.record(corrupt)["md5"], MD5)

        # The scrub leaves the MD5 of an intact object pending.
        intact = self.put_with_pending_md5(store, "intact")
        store.run_larder("scrub", "--wait")
        self.assert_pending(store, intact)
        unfinished.close()
        self.assert_finished(store, corrupt)
        self.assertEqual(store.record(intact)["md5"], MD5)

        # The MD5 is also completed after a volume with a replica has been given up.
        unfinished = self.postpone_md5s(store, self.bucket + "/unfinished2")
        lost = self.put_with_pending_md5(store, "lost")
        volume = store.volume_of(self.work(store, lost)["volumes"][0])
        volume.kill()
        wait_for("the volume is removed", lambda: store.run_larder(
            "remove-volume", "--lost", "--yes", volume.address, exit_status=ANY).exit_status == 0)
        unfinished.close()
        self.assert_finished(store, lost)

    def test_rebuild(self):
        store = self.start_s3_store(volumes=2)
        with self.postpone_md5s(store):
            key = self.put_with_pending_md5(store)

        store.master.stop()
        shutil.rmtree(store.path("index"))
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "2", "--subvolumes", "2",
                         "--volumes", ",".join(store.names()))
        with racing():  # The request must arrive before the janitor computes the MD5.
            store.start_master()

        self.assertEqual(store.request("HEAD", key, follow=False).headers["content-md5"], MD5)
        self.assert_finished(store, key)

    def test_restore(self):
        store = self.start_s3_store(volumes=2)
        with self.postpone_md5s(store):
            key = self.put_with_pending_md5(store)
            store.run_larder("backup", store.path("backup"))

        self.keep_busy(store.master)
        store.master.stop()
        shutil.rmtree(store.path("index"))
        store.run_larder("restore", store.path("backup"), "--db", store.path("index"))
        store.start_master(ready=False)
        with racing():  # The request must arrive before the janitor computes the MD5.
            store.run_larder("verify", "--repair")

        self.assertEqual(store.record(key)["md5"], MD5)
        self.assert_finished(store, key)


class ShardTest(LateTest, ShardsTest):
    def test_another_shard_has_the_key(self):
        store = self.new_store(**with_endpoint(volumes=1))
        other = store.join([])
        self.use_new_bucket(store.master)

        # The key belongs to the second shard. A HEAD and a listing at the first shard each get its MD5.
        self.postpone_md5s(store, store.key_of(other, self.bucket + "/unfinished"))
        key = store.key_of(other, self.bucket + "/k")
        self.put_in_parts(key, PARTS)
        self.assertEqual(store.at(store.master, "HEAD", key, query="relay").headers["content-md5"], MD5)
        self.put_in_parts(key, PARTS)
        self.assertEqual(store.list(self.bucket + "/", "list&sizes")["values"][0]["md5"], MD5)


@unittest.skipUnless(have_etcd(), "needs etcd")
class FollowerTest(LateTest, MastersTest):
    @no_stalls  # The test limits the duration of a request.
    def test_a_follower_asks_the_leader(self):
        store = self.new_masters(masters=2, etcds=1, volumes=1)
        without_s3 = store.writer()  # This is the leader at first.
        with_s3 = store.followers()[0]

        # Only the second master gets an S3 endpoint.
        with_s3.stop()
        with_s3.argv += ["--s3", str(free_port())]
        with_s3.start()
        without_s3.stop()  # The master with the S3 endpoint becomes the leader.
        wait_for("it accepts writes", lambda: endpoint_of(with_s3).put("/ready").status == 200)
        without_s3.start()
        store.wait_master_ready()

        self.use_new_bucket(with_s3)
        self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)

        # A read at the follower gets the MD5 without waiting for the leader's janitor.
        began = time.monotonic()
        self.assertEqual(store.get_at(without_s3, key, follow=False).headers["content-md5"], MD5)
        self.assertLess(time.monotonic() - began, 12, "the follower did not ask the leader at once")


if __name__ == "__main__":
    unittest.main()
