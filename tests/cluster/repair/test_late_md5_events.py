"""A pending MD5 is completed on every replica after a shard move, a change of leader or a drain.

CompleteMultipartUpload leaves an object's MD5 "pending". The janitor, which is the master's background job,
computes it unless a request needs it first. The janitor waits while the upload from postpone_md5s() is open,
or for up to 15 seconds while keep_busy() sends requests. work() returns a key's record without asking for the
MD5. assert_intact() waits until the record and both files have the right MD5.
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
    def names_on_shard(self, shard):
        """Returns names of objects in the bucket that this shard owns in a store of two shards."""
        names = [f"k{number:02}" for number in range(99)]
        return [name for name in names if owner(f"{self.bucket}/{name}", [1, 2]) == shard]

    @races  # Until the new shard has an upload, it postpones the MD5s only for a limited time.
    def test_a_pending_md5_follows_its_key_when_a_shard_joins_and_leaves(self):
        store = self.new_store(**with_endpoint(volumes=2))
        self.use_new_bucket(store.master)
        second = store.new_shard([])
        busy = self.keep_busy(second)
        staying_names = self.names_on_shard(1)
        moving_names = self.names_on_shard(2)
        upload_on_first = self.postpone_md5s(store, f"{self.bucket}/{staying_names[0]}")
        requested = self.put_with_pending_md5(store, moving_names[0])
        returning = self.put_with_pending_md5(store, moving_names[1])

        # The MD5s stay pending when the keys move to the new shard.
        second.start()
        store.wait_settled()
        upload_on_second = self.postpone_md5s(store, f"{self.bucket}/{moving_names[2]}")
        for key in requested, returning:
            self.assertIn(key, store.own_keys(second))
            self.assertNotIn(key, store.own_keys(store.master))
            self.assert_pending_everywhere(store, key)

        # The new shard computes one MD5 for a request.
        response = store.at(store.master, "HEAD", requested, query="relay")
        self.assertEqual(response.headers["content-md5"], MD5)

        # The other MD5 is still pending when its key returns to the first shard.
        store.remove(second)
        self.assertIn(returning, store.own_keys(store.master))
        self.assert_pending_everywhere(store, returning)

        # Nothing holds the janitor back any longer.
        busy.set()
        upload_on_first.close()
        upload_on_second.close()
        for key in requested, returning:
            self.assert_intact(store, key)
        store.run_larder("verify", "--deep")


class MastersWithS3(Masters):
    def add_master(self, options=None, volumes=None):
        return super().add_master([*self.master_options, "--s3", str(free_port())], volumes)


@unittest.skipUnless(have_etcd(), "needs etcd")
class LeaderChangeTest(EventTest, MastersTest):
    cluster_class = MastersWithS3

    def test_a_new_leader_completes_the_pending_md5(self):
        store = self.new_masters(masters=2, volumes=2, subvolumes=2)
        old = store.writer()
        new = store.followers()[0]
        self.use_new_bucket(old)
        self.keep_busy(new)
        store.url = old.url  # The helpers send their requests there.
        self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)
        places = self.work(store, key)["volumes"]
        store.catch_up()  # A new leader claims only the subvolumes that its health checks have seen.

        # The leader dies before any replica has the MD5.
        old.kill()
        self.assertEqual(self.stored_md5s(store, key), [None, None])

        # The follower becomes the leader, and the old leader returns as its follower.
        store.end_lease(old)
        self.assertIs(store.writer(), new)
        store.url = new.url
        self.s3 = endpoint_of(new)
        with racing():
            old.start()
        store.wait_master_ready()

        # A volume computes an MD5 only for the master that has claimed the subvolume.
        for place in places:
            _, _, subvolume = place.partition("/")
            claim = re.compile(f'owner subvolume="{subvolume}" .* master={new.address}')
            wait_for_log(store.volume_of(place), claim)

        # The janitor of a new leader waits for ten seconds, so a request starts the computation here.
        self.assertEqual(store.get_at(old, key, follow=False).headers["content-md5"], MD5)
        self.assert_intact(store, key)
        self.wait_same(store)
        store.run_larder("verify", "--deep")


class DrainTest(EventTest):
    def test_a_pending_md5_is_completed_after_a_drain(self):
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
