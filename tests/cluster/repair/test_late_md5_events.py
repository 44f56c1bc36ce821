"""A pending MD5 is completed on every replica after a shard move, a change of leader or a drain."""
import unittest

from harness import free_port
from late_md5 import MD5, EventTest
from masters import Masters, MastersTest, have_etcd
from s3 import endpoint_of, with_endpoint
from shards import ShardsTest, owner
from timing import races, racing
from waiting import wait_for


class ShardMoveTest(EventTest, ShardsTest):
    def keys_of(self, shard):
        return (key for key in map((self.bucket + "/k{:02}").format, range(99))
                if owner(key, [1, 2]) == shard)

    @races  # Until the new shard has an upload, it postpones the MD5s only for a limited time.
    def test_a_shard_joins_and_leaves(self):
        c = self.new_store(**with_endpoint(volumes=2))
        self.enter(c.master)
        second = c.new_shard([])
        busy, moving = self.keep_busy(second), self.keys_of(2)
        uploads = [self.postpone_md5s(c, next(self.keys_of(1)))]
        requested, returning = keys = [self.pending(c, next(moving).rpartition("/")[2]) for _ in range(2)]

        # The MD5s stay pending when the keys move to the new shard.
        second.start()
        c.wait_settled()
        uploads.append(self.postpone_md5s(c, next(moving)))
        for key in keys:
            self.assertIn(key, c.own_keys(second))
            self.assertNotIn(key, c.own_keys(c.master))
            self.assert_pending_everywhere(c, key)

        # The new shard computes one MD5 for a request. The first shard's janitor computes the other.
        self.assertEqual(c.at(c.master, "HEAD", requested, query="relay").headers["content-md5"], MD5)
        c.remove(second)
        self.assertIn(returning, c.own_keys(c.master))
        self.assert_pending_everywhere(c, returning)

        busy.set()
        for upload in uploads:
            upload.close()
        for key in keys:
            self.assert_intact(c, key)
        self.tool(c, "verify", "--deep")


class MastersWithS3(Masters):
    def add_master(self, options=None, volumes=None):
        return super().add_master([*self.master_options, "--s3", str(free_port())], volumes)


@unittest.skipUnless(have_etcd(), "needs etcd")
class LeaderChangeTest(EventTest, MastersTest):
    cluster_class = MastersWithS3

    def test_the_leader_is_killed(self):
        c = self.new_masters(masters=2, volumes=2, subvolumes=2)
        old, new = c.writer(), c.followers()[0]
        self.enter(old)
        self.keep_busy(new)
        c.url = old.url
        self.postpone_md5s(c)
        key = self.pending(c)
        c.catch_up()  # A new leader claims only the subvolumes that its health checks have seen.

        # The leader dies before any replica has the MD5.
        old.kill()
        self.assertEqual(self.stored_md5s(c, key), [None, None])
        c.end_lease(old)
        self.assertIs(c.writer(), new)
        c.url, self.s3 = new.url, endpoint_of(new)
        with racing():
            old.start()
        c.wait_master_ready()

        # The janitor of a new leader waits for ten seconds, so a request starts the computation here.
        self.assertEqual(c.get_at(old, key, follow=False).headers["content-md5"], MD5)
        self.assert_intact(c, key)
        self.wait_same(c)
        self.tool(c, "verify", "--deep")


class DrainTest(EventTest):
    def test_a_volume_with_a_replica_is_drained(self):
        c = self.store(volumes=3, replicas=2)
        upload = self.postpone_md5s(c)
        key = self.pending(c)
        volume = c.volume_of(self.work(c, key)["volumes"][0])
        self.assert_pending_everywhere(c, key)
        self.tool(c, "drain", "--no-wait", volume.address)
        upload.close()
        wait_for("the volume has no files", lambda: not c.files(volume))
        self.assert_intact(c, key)
        self.tool(c, "verify", "--deep")


if __name__ == "__main__":
    unittest.main()
