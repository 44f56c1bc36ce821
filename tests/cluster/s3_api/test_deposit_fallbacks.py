"""A follower usually deposits a large upload: it sends the body straight to the volume servers. It forwards
the body to the leader instead whenever a deposit might fail or break a promise.

The leader later has a deposit adopted as the object, or discarded. expecting_deposits() checks how many uploads in its
block had each outcome, so without arguments it proves that nothing was deposited. `self.s3` is a client of
the follower. put_all_but_last_byte() sends a PUT except for its last byte, and finish() completes it.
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
        with self.expecting_deposits():
            self.ok(self.s3.put(key, BODY))
        self.assert_object(key, BODY)

    def test_an_upload_is_forwarded_without_a_cluster_secret(self):
        self.cluster_class = S3Masters
        self.use(self.new_masters(volumes=1))
        self.assert_put_is_forwarded(self.object_key)

    def test_a_shard_joins_during_an_upload(self):
        self.cluster_class = SecretShards
        self.use(self.new_masters(volumes=1))
        self.await_deposits()
        keys = [f"{self.object_key}{number}" for number in range(8)]
        uploads = {key: self.put_all_but_last_byte(key, BODY) for key in keys}
        shard = self.cluster.join()
        moved = [key for key in uploads if self.cluster.owner(key) is shard]
        self.assertTrue(0 < len(moved) < len(uploads))

        # The uploads of keys that now belong to the new shard fail, and leave nothing behind. With several
        # shards, later uploads are forwarded for every key.
        for key, connection in uploads.items():
            with self.expecting_deposits(adopted=key not in moved, discarded=key in moved):
                self.expect(self.finish(connection), 503 if key in moved else 200)
            self.expect(self.s3.head(key), 404 if key in moved else 200)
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
    def test_only_the_leader_reaches_a_zone(self):
        cluster = self.new_masters(replicas=2, start=False)
        for volume, zone in zip(cluster.volumes, "aab"):
            volume.argv += ["--zone", zone]
        # Only the follower gives up on a paused volume quickly. The leader waits for 60 seconds.
        cluster.masters[1].argv += ["--voltimeout=500ms"]
        start_together(cluster.volumes)
        cluster.start_master()
        self.use(cluster)
        self.await_deposits()

        distant = cluster.volumes[2]

        def follower_sees_it_down():
            volumes = cluster.admin("/admin/volumes", self.follower)["volumes"]
            return any(volume["name"] == distant.address and volume["state"] == "down" for volume in volumes)

        distant.pause()
        wait_for("the follower has given up on the zone", follower_sees_it_down, every=0.1)

        # The follower makes no deposit, so the object still gets a replica in that zone.
        connection = self.put_all_but_last_byte(self.object_key, BODY)
        distant.resume()
        with self.expecting_deposits():
            self.ok(self.finish(connection))
        self.assertIn(distant.address, cluster.record(self.object_key)["volumes"])
