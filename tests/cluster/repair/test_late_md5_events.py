"""A pending MD5 is completed on every replica after a shard move, a change of leader or a drain.

CompleteMultipartUpload leaves an object's MD5 "pending". The janitor, which is the master's background job,
computes it unless a request needs it first. put_with_pending_md5() stores such an object, and returns its key. The janitor
waits while the upload from postpone_md5s() is open, or for up to 15 seconds while keep_busy() sends requests.
assert_intact() waits until the record and both files have the right MD5.
"""
import re
import unittest

from harness import free_port
from late_md5 import MD5, EventTest
from masters import Masters, MastersTest, have_etcd
from s3 import endpoint_of, with_endpoint
from shards import ShardsTest, owner
from timing import races, racing
from waiting import wait_for, wait_for_log


class ShardMoveTest(EventTest, ShardsTest):
    def keys_of(self, shard):
        """Returns an iterator over keys that this shard owns in a store of two shards."""
        return (key for key in map((self.bucket + "/k{:02}").format, range(99))
                if owner(key, [1, 2]) == shard)

    @races  # Until the new shard has an upload, it postpones the MD5s only for a limited time.
    def test_a_shard_joins_and_leaves(self):
        store = self.new_store(**with_endpoint(volumes=2))
        self.use_new_bucket(store.master)
        second = store.new_shard([])
        busy = self.keep_busy(second)
        moving = self.keys_of(2)
        uploads = [self.postpone_md5s(store, next(self.keys_of(1)))]
        requested, returning = keys = [self.put_with_pending_md5(store, next(moving).rpartition("/")[2]) for _ in range(2)]

        # The MD5s stay pending when the keys move to the new shard.
        second.start()
        store.wait_settled()
        uploads.append(self.postpone_md5s(store, next(moving)))
        for key in keys:
            self.assertIn(key, store.own_keys(second))
            self.assertNotIn(key, store.own_keys(store.master))
            self.assert_pending_everywhere(store, key)

        # The new shard computes one MD5 for a request. The first shard's janitor computes the other.
        self.assertEqual(store.at(store.master, "HEAD", requested, query="relay").headers["content-md5"], MD5)
        store.remove(second)
        self.assertIn(returning, store.own_keys(store.master))
        self.assert_pending_everywhere(store, returning)

        # Nothing holds the janitor back any longer.
        busy.set()
        for upload in uploads:
            upload.close()
        for key in keys:
            self.assert_intact(store, key)
        store.run_larder("verify", "--deep")


class MastersWithS3(Masters):
    def add_master(self, options=None, volumes=None):
        return super().add_master([*self.master_options, "--s3", str(free_port())], volumes)


@unittest.skipUnless(have_etcd(), "needs etcd")
class LeaderChangeTest(EventTest, MastersTest):
    cluster_class = MastersWithS3

    def test_the_leader_is_killed(self):
        store = self.new_masters(masters=2, volumes=2, subvolumes=2)
        old = store.writer()
        new = store.followers()[0]
        self.use_new_bucket(old)
        self.keep_busy(new)
        store.url = old.url
        self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)
        places = self.work(store, key)["volumes"]
        store.catch_up()  # A new leader claims only the subvolumes that its health checks have seen.

        # The leader dies before any replica has the MD5.
        old.kill()
        self.assertEqual(self.stored_md5s(store, key), [None, None])
        store.end_lease(old)
        self.assertIs(store.writer(), new)
        store.url = new.url
        self.s3 = endpoint_of(new)
        with racing():
            old.start()
        store.wait_master_ready()

        # A volume computes an MD5 only for the master that has claimed the subvolume.
        for place in places:
            claim = re.compile(f'owner subvolume="{place.partition("/")[2]}" .* master={new.address}')
            wait_for_log(store.volume_of(place), claim)

        # The janitor of a new leader waits for ten seconds, so a request starts the computation here.
        self.assertEqual(store.get_at(old, key, follow=False).headers["content-md5"], MD5)
        self.assert_intact(store, key)
        self.wait_same(store)
        store.run_larder("verify", "--deep")


class DrainTest(EventTest):
    def test_a_volume_with_a_replica_is_drained(self):
        store = self.start_s3_store(volumes=3, replicas=2)
        upload = self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)
        volume = store.volume_of(self.work(store, key)["volumes"][0])
        self.assert_pending_everywhere(store, key)

        # The volume is drained while the MD5 is pending.
        store.run_larder("drain", "--no-wait", volume.address)
        upload.close()
        wait_for("the volume has no files", lambda: not store.files(volume))
        self.assert_intact(store, key)
        store.run_larder("verify", "--deep")


if __name__ == "__main__":
    unittest.main()
