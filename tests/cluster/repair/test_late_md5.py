"""CompleteMultipartUpload leaves the object's MD5 for later, and whatever shows that MD5 waits for it.

Until then the MD5 is "pending". The janitor, which is the master's background job, computes it unless a
request needs it first.

put_with_pending_md5() stores a multipart object of PARTS, whose bytes are WHOLE and whose MD5 is MD5.
postpone_md5s() opens a large upload, and the janitor leaves MD5s pending until that is closed. keep_busy()
has the same effect for up to 15 seconds, also across a restart. work() returns a key's record without asking
for the MD5, whereas store.record() asks for it. assert_finished() waits until every replica has the MD5.
"""
import shutil
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from command_runner import ANY
from harness import free_port, md5
from http11 import Raw
from late_md5 import MD5, PARTS, WHOLE, LateTest
from masters import MastersTest, have_etcd
from s3 import MIB, PART, endpoint_of, etag, files_of, joined_etag, text, with_endpoint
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

    def store_with_pending_object(self):
        """Returns a store whose janitor computes no MD5s, and the key of an object whose MD5 is pending."""
        store = self.start_s3_store("--overwrite", volumes=1)
        self.postpone_md5s(store)
        return store, self.put_with_pending_md5(store)

    def test_a_redirect_waits_for_the_md5(self):
        store, key = self.store_with_pending_object()

        response = store.request("GET", key, follow=False)

        self.assertEqual(response.headers["content-md5"], MD5)
        store.run_larder("verify", "--deep")

    def test_a_relayed_head_waits_for_the_md5(self):
        store, key = self.store_with_pending_object()

        response = store.request("HEAD", key, query="relay")

        self.assertEqual(response.headers["content-md5"], MD5)
        store.run_larder("verify", "--deep")

    def test_a_request_for_the_record_waits_for_the_md5(self):
        store, key = self.store_with_pending_object()

        self.assertEqual(store.record(key)["md5"], MD5)
        store.run_larder("verify", "--deep")

    def test_a_listing_with_sizes_waits_for_the_md5(self):
        store, key = self.store_with_pending_object()

        listing = store.list(key, what="list&sizes")

        self.assertEqual(listing["values"][0]["md5"], MD5)
        store.run_larder("verify", "--deep")

    def test_a_native_copy_waits_for_the_md5(self):
        store, key = self.store_with_pending_object()

        response = store.request("PUT", key + "2", b"", query="from=" + key)

        self.assertEqual(response.headers["content-md5"], MD5)
        store.run_larder("verify", "--deep")

    def test_an_s3_copy_waits_for_the_md5(self):
        store, key = self.store_with_pending_object()

        response = self.ok(self.s3.copy(key, key + "2"))

        self.assertIn(MD5, text(response, "ETag"))
        store.run_larder("verify", "--deep")

    def test_a_conditional_delete_waits_for_the_md5(self):
        store, key = self.store_with_pending_object()

        response = store.request("DELETE", key, headers={"If-None-Match": etag(WHOLE)})

        self.expect(response, 412)  # This proves that the master has compared the real MD5.
        store.run_larder("verify", "--deep")

    def test_a_long_ls_waits_for_the_md5(self):
        store, key = self.store_with_pending_object()

        listing = store.run_larder("ls", "--long", key).stdout

        self.assertIn(MD5, listing)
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
        reported = [(data["key"], data["md5"]) for _, _, data in watch.events]
        self.assertEqual(reported, [(key, MD5), (key + "2", md5(b"later"))])

        unfinished.close()
        self.assert_finished(store, key)

    def test_only_the_janitor_waits_for_a_large_upload(self):
        store = self.start_s3_store(volumes=2)
        with Raw(store.master.port) as upload:
            upload.send(b"PUT /large HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\nfirst")
            wait_for("the upload has begun", lambda: self.work(store, "/large"))
            waiting = self.put_with_pending_md5(store, name="waiting")
            wanted = self.put_with_pending_md5(store, name="wanted")

            # A request gets its MD5 although the upload is open.
            self.assertEqual(store.record(wanted)["md5"], MD5)

            time.sleep(3.5)  # Without the upload, the janitor would start after two seconds.
            self.assert_pending(store, waiting)
        self.assert_finished(store, waiting)

    def test_an_overwrite_or_delete_cancels_the_pending_md5(self):
        store = self.start_s3_store(volumes=2)
        self.postpone_md5s(store)

        key = self.put_with_pending_md5(store)
        self.ok(self.s3.put(key, b"small"))
        self.assertNotIn("md5_pending", store.record(key))

        self.put_with_pending_md5(store, parts=[PART, PART])
        self.expect(self.s3.delete(key), 204)
        self.assertNotIn("md5_pending", self.work(store, key))

    def test_an_object_can_be_replaced_while_its_md5_is_being_computed(self):
        store = self.start_s3_store(volumes=2)
        unfinished = self.postpone_md5s(store)
        key = self.put_with_pending_md5(store, parts=[PART, PART])
        replacement = self.begin_multipart(key, PARTS)

        # The request for the record starts the computation, and may see either object.
        with ThreadPoolExecutor(1) as pool:
            record = pool.submit(store.record, key)
            self.ok(self.s3.complete(key, replacement, PARTS))
            self.assertIn(record.result()["md5"], [md5(PART + PART), MD5])

        unfinished.close()
        self.assert_finished(store, key)


class FailureTest(LateTest):
    def test_a_pending_md5_survives_crashes_of_the_master_and_of_a_volume(self):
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

    def corrupt_second_part(self, path):
        with open(path, "r+b") as file:
            file.seek(len(PARTS[0]) + MIB)
            file.write(b"rot")

    def test_a_delete_whose_condition_cannot_be_checked_is_refused(self):
        store = self.start_s3_store(volumes=1)
        self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)
        [path] = files_of(store, key)
        self.corrupt_second_part(path)

        response = store.request("DELETE", key, headers={"If-None-Match": etag(WHOLE)})

        self.expect(response, 503)
        self.assertIn(b"the condition needs the object's MD5", response.body)
        self.expect(store.request("DELETE", key), 204)

    def test_no_md5_is_computed_from_corrupt_replicas(self):
        store = self.start_s3_store(volumes=3, replicas=2)
        self.postpone_md5s(store)
        key = self.put_with_pending_md5(store, name="hopeless")

        for path in files_of(store, key):
            self.corrupt_second_part(path)

        self.assertEqual(store.record(key)["md5"], "")
        self.expect(self.s3.delete(key), 204)

    def test_one_intact_replica_is_enough_and_the_scrub_computes_no_md5(self):
        store = self.start_s3_store(volumes=3, replicas=2)
        unfinished = self.postpone_md5s(store)
        corrupt = self.put_with_pending_md5(store, name="corrupt")

        self.corrupt_second_part(files_of(store, corrupt)[0])
        self.assertEqual(store.record(corrupt)["md5"], MD5)

        # The scrub leaves the MD5 of an intact object pending.
        intact = self.put_with_pending_md5(store, name="intact")
        store.run_larder("scrub", "--wait")
        self.assert_pending(store, intact)

        # Both objects end up with their MD5s, and the corrupt replica is repaired.
        unfinished.close()
        self.assert_finished(store, corrupt)
        self.assertEqual(store.record(intact)["md5"], MD5)

    def test_the_md5_is_completed_after_a_volume_with_a_replica_was_given_up(self):
        store = self.start_s3_store(volumes=3, replicas=2)
        unfinished = self.postpone_md5s(store)
        key = self.put_with_pending_md5(store, name="lost")
        volume = store.volume_of(self.work(store, key)["volumes"][0])

        def try_to_give_up_the_volume():
            removal = store.run_larder("remove-volume", "--lost", "--allow-loss", volume.address,
                                       exit_status=ANY)
            return removal.exit_status == 0

        volume.kill()
        wait_for("the volume is removed", try_to_give_up_the_volume)
        unfinished.close()

        self.assert_finished(store, key)

    def test_a_pending_md5_is_completed_after_a_rebuild(self):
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

    def test_a_pending_md5_is_completed_after_a_restore(self):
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
    def test_a_request_gets_the_pending_md5_of_another_shards_key(self):
        store = self.new_store(**with_endpoint(volumes=1))
        other = store.join([])
        self.use_new_bucket(store.master)

        # The key belongs to the second shard. A HEAD and a listing at the first shard each get its MD5.
        self.postpone_md5s(store, store.key_of(other, self.bucket + "/unfinished"))
        key = store.key_of(other, self.bucket + "/k")
        self.put_in_parts(key, PARTS)
        self.assertEqual(store.at(store.master, "HEAD", key, query="relay").headers["content-md5"], MD5)

        self.put_in_parts(key, PARTS)  # The MD5 is pending again.
        listing = store.list(self.bucket + "/", what="list&sizes")
        self.assertEqual(listing["values"][0]["md5"], MD5)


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
