"""A follower forwards a large upload to the leader whenever a deposit might fail or break a promise.

To deposit an upload is to send its body straight to the volume servers. The leader later has the deposit
adopted as the object, or discarded. expecting_deposits() checks how many uploads in its block had each
outcome. use() sets `cluster`, `leader`, `follower`, an unused `object_key`, and `s3`, which is a client of
the follower. await_deposits() uploads until the follower deposits.
"""
import http11
from depositing import BODY, SECRET, DepositTest, SecretMasters, temporary_files
from harness import start_together
from s3_stores import S3Masters
from shards import Joining
from timing import no_stalls
from waiting import wait_for


class SecretShards(Joining, SecretMasters):
    def new_shard(self, options=None, via=None):
        shard = super().new_shard(options, via)
        http11.SIGNERS[shard.port] = SECRET.sign
        return shard


class Fallbacks(DepositTest):
    def assert_put_is_forwarded(self, key):
        with self.expecting_deposits(adopted=0, discarded=0):
            self.ok(self.s3.put(key, BODY))
        self.assert_object(key, BODY)

    def test_an_upload_is_forwarded_without_a_cluster_secret(self):
        self.cluster_class = S3Masters  # Unlike the default class, it has no cluster secret.
        self.use(self.new_masters(volumes=1))
        self.assert_put_is_forwarded(self.object_key)

    def test_a_deposit_is_discarded_if_its_key_moves_to_a_new_shard(self):
        self.cluster_class = SecretShards
        self.use(self.new_masters(volumes=1))
        self.await_deposits()
        keys = [f"{self.object_key}{number}" for number in range(8)]
        uploads = {key: self.put_all_but_last_byte(key, BODY) for key in keys}

        new_shard = self.cluster.join()
        moved_keys = [key for key in keys if self.cluster.owner(key) is new_shard]
        staying_keys = [key for key in keys if key not in moved_keys]
        self.assertTrue(moved_keys)
        self.assertTrue(staying_keys)

        # The uploads of keys that now belong to the new shard fail, and leave nothing behind. The others
        # succeed. With several shards, later uploads are forwarded for every key.
        for key in moved_keys:
            with self.expecting_deposits(discarded=1):
                self.expect(self.finish(uploads[key]), 503)
            self.expect(self.s3.head(key), 404)
            self.assert_put_is_forwarded(key)

        for key in staying_keys:
            with self.expecting_deposits(adopted=1):
                self.ok(self.finish(uploads[key]))
            self.ok(self.s3.head(key))
            self.assert_put_is_forwarded(key)

    @no_stalls
    def test_the_retry_after_a_failed_deposit_is_forwarded(self):
        self.use(self.new_masters(volumes=1))
        self.await_deposits()
        [volume] = self.cluster.volumes

        # The volume server restarts, and so loses the deposit before the leader can adopt it.
        connection = self.deposit_only(self.object_key)  # This leaves the leader paused.
        volume.stop()
        self.assertEqual(temporary_files([volume]), [])
        volume.start()
        self.leader.resume()
        self.cluster.catch_up()

        self.expect(connection.answer(), 503)
        self.assert_s3_error(self.s3.get(self.object_key), 404, "NoSuchKey")
        self.assert_put_is_forwarded(self.object_key)

    @no_stalls
    def test_an_upload_is_forwarded_if_only_the_leader_reaches_a_zone(self):
        cluster = self.new_masters(replicas=2, start=False)
        for volume, zone in zip(cluster.volumes, ["a", "a", "b"]):
            volume.argv += ["--zone", zone]
        # Only the follower gives up on a paused volume quickly. The leader waits for 60 seconds.
        _, impatient_master = cluster.masters
        impatient_master.argv += ["--voltimeout=500ms"]
        start_together(cluster.volumes)
        cluster.start_master()
        self.use(cluster)
        self.assertIs(self.follower, impatient_master)
        self.await_deposits()

        distant = cluster.volumes[2]  # This is the only volume in zone b.

        def follower_sees_it_down():
            volumes = cluster.admin("/admin/volumes", self.follower)["volumes"]
            return any(volume["name"] == distant.address and volume["state"] == "down" for volume in volumes)

        distant.pause()
        wait_for("the follower has given up on the zone", follower_sees_it_down, every=0.1)

        # The follower makes no deposit, so the object still gets a replica in that zone.
        connection = self.put_all_but_last_byte(self.object_key, BODY)
        distant.resume()
        with self.expecting_deposits(adopted=0, discarded=0):
            self.ok(self.finish(connection))
        self.assertIn(distant.address, cluster.record(self.object_key)["volumes"])
