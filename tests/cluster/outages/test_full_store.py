"""Whatever frees space or protects data works on a full store.

A disk counts as full if it has less free space than its --reserve, and writes then get 507. In LargeReserve,
the bucket has object lock. put() stores a version of `self.object_key`, and returns its ID. patiently()
repeats a request while it gets 503.
"""
import json
import os

from lifecycles import PAST, LifecycleTest, rule
from locks import LockTest
from namespaces import NetworkTest
from s3 import endpoint_of
from s3_stores import READER, ROOT, credentials
from waiting import wait_for

HUGE_RESERVE = ["--reserve", "1000T"]


class LargeReserve(LockTest, LifecycleTest):
    def test_full_volumes(self):
        self.assert_can_be_emptied(servers_of=lambda cluster: cluster.volumes)

    def test_a_full_index_disk(self):
        self.assert_can_be_emptied(servers_of=lambda cluster: [cluster.master])

    def test_a_deny_can_be_added(self):
        cluster = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        self.make_full(cluster.volumes)

        statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
                     "Resource": f"arn:aws:s3:::{self.bucket[1:]}/secret"}
        policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
        self.patiently(lambda: self.s3.put(self.bucket, policy, policy=""), 200, 204)

        self.assert_denied(endpoint_of(cluster.master, account=READER).get(self.bucket + "/secret"))

    def test_a_delete_waits_for_an_offline_volume(self):
        """Clients retry after a 503, but not after a 507."""
        cluster = self.start_s3_store(volumes=2)
        self.put()
        full, offline = cluster.volumes
        offline.stop()
        self.make_full([full])
        for state in ('"full"', '"down"'):
            wait_for("a volume is " + state,
                     lambda state=state: state in json.dumps(cluster.admin("/admin/volumes")))

        self.expect(self.s3.delete(self.object_key), 503)

        offline.start()
        self.patiently(lambda: self.s3.delete(self.object_key), 204)

    def make_full(self, servers):
        """Restarts the servers with a reserve that exceeds any disk."""
        for server in servers:
            server.stop()
            server.argv += HUGE_RESERVE
            server.start()
        wait_for("the store is full", lambda: self.s3.put(self.bucket + "/new", b"value").status == 507)

    def assert_can_be_emptied(self, servers_of):
        """Makes the disks of servers_of(cluster) full, and removes objects in every way."""
        cluster = self.start_s3_store(volumes=2)
        held = self.put({"x-amz-object-lock-legal-hold": "ON"})
        for name in ("/cli", "/expires"):
            self.ok(self.s3.put(self.bucket + name, b"value"))
        self.expect(cluster.put("/unversioned", b"value"), 201)

        self.make_full(servers_of(cluster))
        cluster.client.close()

        # Both APIs and the command can delete.
        self.patiently(lambda: self.s3.delete(self.object_key), 204)
        self.expect(self.s3.get(self.object_key), 404)
        cluster.run_larder("rm", self.bucket + "/cli")
        self.expect(cluster.delete("/unversioned"), 204)

        # A legal hold still protects its version, and can be lifted.
        self.is_locked(held)
        self.ok(self.put_legal_hold("OFF", versionId=held))
        self.expect(self.s3.delete(self.object_key, versionId=held), 204)

        # A lifecycle rule can be added, and takes effect.
        self.set_rules(rule(PAST, "expires"))
        wait_for("the object expires", lambda: self.s3.get(self.bucket + "/expires").status == 404)

        # The store was full all along.
        self.expect(self.s3.put(self.bucket + "/new", b"value"), 507)
        self.expect(cluster.put("/empty", b"", Larder_Empty="1"), 507)


class SmallDisk(NetworkTest):
    def test_uploads_stop_before_the_reserve_of_the_index(self):
        store = self.host()
        (store / "disk").mkdir()
        self.inside(store, "mount", "-t", "tmpfs", "-o", "size=64m", "none", store / "disk")
        store.start("disk", "--listen", "0.0.0.0")

        # Uploads fill the disk until they get 507, which leaves space for the index.
        keys = []
        for size in (8 << 20, 1 << 20):
            while True:
                key = f"/{len(keys)}"
                response = self.expect(store.request("PUT", key, os.urandom(size)), 201, 507)
                if response.status == 507:
                    break
                keys.append(key)
        disk = os.statvfs(store.seen(store / "disk"))
        self.assertGreater(disk.f_bavail * disk.f_frsize, 16 << 20)  # The master's default --reserve.

        # Deletes still work, and make space for uploads.
        for key in keys:
            self.expect(store.request("DELETE", key), 204)
        wait_for("uploads work again", lambda: store.request("PUT", "/again", b"value").status == 201,
                 ignoring=OSError)
