"""CompleteMultipartUpload leaves the object's MD5 for later, and whatever shows that MD5 waits for it."""
import shutil
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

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
        c = self.store(volumes=1)
        self.postpone_md5s(c)
        key = self.pending(c)
        self.assertEqual(self.tool(c, "find", "--larger", "1M").split(), [key])
        self.assert_pending(c, key)

    def test_whatever_shows_the_md5_waits(self):
        c = self.store("--overwrite", volumes=1)
        self.postpone_md5s(c)

        def copy_in_s3(key):
            return text(self.ok(self.s3.copy(key, key + "2")), "ETag")

        def delete_if_match(key):
            self.expect(c.request("DELETE", key, headers={"If-None-Match": etag(WHOLE)}), 412)
            return MD5
        views = {
            "get": lambda key: c.request("GET", key, follow=False).headers["content-md5"],
            "relay": lambda key: c.request("HEAD", key, query="relay").headers["content-md5"],
            "record": lambda key: c.record(key)["md5"],
            "list": lambda key: c.list(key, "list&sizes")["values"][0]["md5"],
            "copy": lambda key: c.request("PUT", key + "2", b"", query="from=" + key).headers["content-md5"],
            "s3-copy": copy_in_s3,
            "condition": delete_if_match,
            "ls": lambda key: self.tool(c, "ls", "--long", key),
        }
        for name, view in views.items():
            with self.subTest(name):
                self.assertIn(MD5, view(self.pending(c, name)))
        self.tool(c, "verify", "--deep")

    def test_s3_does_not_wait_and_watches_do(self):
        c = self.store(volumes=2)
        unfinished = self.postpone_md5s(c)
        first = Watch(c, "/nothing", read=False)
        since = int(first.fields["larder-sequence"])
        first.close()

        # S3 serves and lists the object while its MD5 is pending.
        key = self.pending(c)
        self.ok(self.s3.put(key + "2", b"later"))
        self.has(key, WHOLE, {"etag": joined_etag(PARTS)})
        self.assertEqual(self.s3.get(key, {"Range": "bytes=-7"}).body, b"the end")
        self.assertEqual(text(self.s3.get(self.bucket), "Contents/ETag"), joined_etag(PARTS))
        self.assert_pending(c, key)

        # A watch reports the real MD5, and keeps the events in order.
        watch = Watch(c, key, since=since)
        self.addCleanup(watch.close)
        wait_for("both events have arrived", lambda: len(watch.events) == 2)
        self.assertEqual([(data["key"], '"%s"' % data["md5"]) for _, _, data in watch.events],
                         [(key, etag(WHOLE)), (key + "2", etag(b"later"))])

        unfinished.close()
        self.assert_finished(c, key)

    def test_only_the_janitor_waits_for_a_large_upload(self):
        c = self.store(volumes=2)
        with Raw(c.master.port) as upload:
            upload.send(b"PUT /large HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\nfirst")
            wait_for("the upload has begun", lambda: self.work(c, "/large"))
            waiting, wanted = self.pending(c, "waiting"), self.pending(c, "wanted")
            self.assertEqual(c.record(wanted)["md5"], MD5)

            time.sleep(3.5)  # Without the upload, the janitor would start after two seconds.
            self.assert_pending(c, waiting)
        self.assert_finished(c, waiting)

    def test_overwrite_and_delete(self):
        c = self.store(volumes=2)
        unfinished = self.postpone_md5s(c)

        # Overwriting or deleting the object cancels its pending MD5.
        key = self.pending(c)
        self.ok(self.s3.put(key, b"small"))
        self.assertNotIn("md5_pending", c.record(key))
        self.pending(c, parts=[PART, PART])
        self.expect(self.s3.delete(key), 204)
        self.assertNotIn("md5_pending", self.work(c, key))

        # The object is replaced while its MD5 is being computed.
        self.pending(c, parts=[PART, PART])
        upload = self.upload(key, PARTS)
        with ThreadPoolExecutor(1) as pool:
            record = pool.submit(c.record, key)
            self.ok(self.s3.complete(key, upload, PARTS))
            self.assertIn('"%s"' % record.result()["md5"], (etag(PART * 2), etag(WHOLE)))

        unfinished.close()
        self.assert_finished(c, key)


class FailureTest(LateTest):
    def test_master_and_volume_are_killed(self):
        c = self.store(volumes=2)
        self.postpone_md5s(c)
        key = self.pending(c)

        # The MD5 is still pending after the master has been killed.
        busy = self.keep_busy(c.master)
        c.master.kill()
        with racing():  # The janitor postpones the MD5 only for a limited time.
            c.start_master()
        self.assert_pending(c, key)

        # One replica is enough to compute it, but the work stays recorded until the other volume is back.
        c.volumes[0].kill()
        self.assertEqual(c.record(key)["md5"], MD5)
        self.assertIn("md5_pending", self.work(c, key))
        c.volumes[0].start()
        busy.set()
        self.assert_finished(c, key)

    def test_corrupt_and_lost_replicas(self):
        c = self.store(volumes=3, replicas=2)
        unfinished = self.postpone_md5s(c)

        # No MD5 is computed from corrupt replicas, but one intact replica is enough.
        hopeless, corrupt = (self.pending(c, name) for name in ("hopeless", "corrupt"))
        for path in files_of(c, hopeless) + files_of(c, corrupt)[:1]:
            with open(path, "r+b") as file:
                file.seek(6 << 20)
                file.write(b"rot")
        self.assertEqual(c.record(hopeless)["md5"], "")
        self.expect(self.s3.delete(hopeless), 204)
        self.assertEqual(c.record(corrupt)["md5"], MD5)

        # The scrub leaves the MD5 of an intact object pending.
        intact = self.pending(c, "intact")
        self.tool(c, "scrub", "--wait")
        self.assert_pending(c, intact)
        unfinished.close()
        self.assert_finished(c, corrupt)
        self.assertEqual(c.record(intact)["md5"], MD5)

        # The MD5 is also completed after a volume with a replica has been given up.
        unfinished = self.postpone_md5s(c, self.bucket + "/unfinished2")
        lost = self.pending(c, "lost")
        volume = c.volume_of(self.work(c, lost)["volumes"][0])
        volume.kill()
        wait_for("the volume is removed",
                 lambda: c.larder("remove-volume", "--lost", "--yes", volume.address).returncode == 0)
        unfinished.close()
        self.assert_finished(c, lost)

    def test_rebuild(self):
        c = self.store(volumes=2)
        with self.postpone_md5s(c):
            key = self.pending(c)
        c.master.stop()
        shutil.rmtree(c.path("index"))
        self.tool(c, "rebuild", "--db", c.path("index"), "--replicas", "2", "--subvolumes", "2",
                  "--volumes", ",".join(c.names()))
        with racing():  # The request must arrive before the janitor computes the MD5.
            c.start_master()
        self.assertEqual(c.request("HEAD", key, follow=False).headers["content-md5"], MD5)
        self.assert_finished(c, key)

    def test_restore(self):
        c = self.store(volumes=2)
        with self.postpone_md5s(c):
            key = self.pending(c)
            self.tool(c, "backup", c.path("backup"))
        self.keep_busy(c.master)
        c.master.stop()
        shutil.rmtree(c.path("index"))
        self.tool(c, "restore", c.path("backup"), "--db", c.path("index"))
        c.start_master(ready=False)
        with racing():  # The request must arrive before the janitor computes the MD5.
            self.tool(c, "verify", "--repair")
        self.assertEqual(c.record(key)["md5"], MD5)
        self.assert_finished(c, key)


class ShardTest(LateTest, ShardsTest):
    def test_another_shard_has_the_key(self):
        c = self.new_store(**with_endpoint(volumes=1))
        other = c.join([])
        self.enter(c.master)
        self.postpone_md5s(c, c.key_of(other, self.bucket + "/unfinished"))
        key = c.key_of(other, self.bucket + "/k")
        self.put_in_parts(key, PARTS)
        self.assertEqual(c.at(c.master, "HEAD", key, query="relay").headers["content-md5"], MD5)
        self.put_in_parts(key, PARTS)
        self.assertEqual(c.list(self.bucket + "/", "list&sizes")["values"][0]["md5"], MD5)


@unittest.skipUnless(have_etcd(), "needs etcd")
class FollowerTest(LateTest, MastersTest):
    @no_stalls  # The test limits the duration of a request.
    def test_a_follower_asks_the_leader(self):
        c = self.new_masters(masters=2, etcds=1, volumes=1)
        leader, follower = c.writer(), c.followers()[0]
        follower.stop()
        follower.argv += ["--s3", str(free_port())]
        follower.start()
        leader.stop()  # The master with the S3 endpoint becomes the leader.
        wait_for("it accepts writes", lambda: endpoint_of(follower).put("/ready").status == 200)
        leader.start()
        c.wait_master_ready()

        self.enter(follower)
        self.postpone_md5s(c)
        key = self.pending(c)

        # A read at the follower gets the MD5 without waiting for the leader's janitor.
        began = time.monotonic()
        self.assertEqual(c.get_at(leader, key, follow=False).headers["content-md5"], MD5)
        self.assertLess(time.monotonic() - began, 12, "the follower did not ask the leader at once")


if __name__ == "__main__":
    unittest.main()
