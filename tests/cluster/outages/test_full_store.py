"""Whatever frees space or protects data works on a full store.

A disk counts as full if it has less free space than its --reserve, and writes then get 507. patiently()
repeats a request while it gets 503, and then expects one of the given statuses.
"""
import json
import os

from healing import wait_state
from lifecycles import PAST, LifecycleTest, rule
from locks import LockTest
from namespaces import NetworkTest
from s3 import MIB, endpoint_of
from s3_stores import READER, ROOT, credentials
from waiting import wait_for

HUGE_RESERVE = ["--reserve", "1000T"]
DEFAULT_INDEX_RESERVE = 16 * MIB  # the master's --reserve


class LargeReserve(LockTest, LifecycleTest):
    """`self.bucket` has object lock. put() stores a version of `self.object_key`, and returns its ID."""

    def test_objects_can_be_removed_from_full_volumes(self):
        cluster = self.start_s3_store(volumes=2)
        self.assert_can_be_emptied(cluster, full_servers=cluster.volumes)

    def test_objects_can_be_removed_while_the_disk_of_the_index_is_full(self):
        cluster = self.start_s3_store(volumes=2)
        self.assert_can_be_emptied(cluster, full_servers=[cluster.master])

    def test_a_deny_can_be_added(self):
        cluster = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        self.make_full(cluster.volumes)

        statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
                     "Resource": f"arn:aws:s3:::{self.bucket.removeprefix('/')}/secret"}
        policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
        self.patiently(lambda: self.s3.put(self.bucket, policy, policy=""), 200, 204)

        reader = endpoint_of(cluster.master, account=READER)
        self.assert_denied(reader.get(self.bucket + "/secret"))

    def test_a_delete_waits_for_an_offline_volume(self):
        """Clients retry after a 503, but not after a 507."""
        cluster = self.start_s3_store(volumes=2)
        self.put()
        full, offline = cluster.volumes
        offline.stop()
        self.make_full([full])
        wait_for("a volume is full", lambda: '"full"' in json.dumps(cluster.admin("/admin/volumes")))
        wait_state(cluster, offline, "down")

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

    def assert_can_be_emptied(self, cluster, full_servers):
        """Stores objects, makes the servers' disks full, and removes the objects in every way."""
        held = self.put({"x-amz-object-lock-legal-hold": "ON"})
        for name in ("/cli", "/expires"):
            self.ok(self.s3.put(self.bucket + name, b"value"))
        self.expect(cluster.put("/unversioned", b"value"), 201)

        self.make_full(full_servers)
        cluster.client.close()  # Its connections may be to a server that has restarted.

        # Both APIs and the command can delete.
        self.patiently(lambda: self.s3.delete(self.object_key), 204)
        self.expect(self.s3.get(self.object_key), 404)
        cluster.run_larder("rm", self.bucket + "/cli")
        self.expect(cluster.delete("/unversioned"), 204)

        # A legal hold still protects its version, and can be lifted.
        self.is_locked(held)
        self.ok(self.put_legal_hold("OFF", versionId=held))
        self.expect(self.s3.delete(self.object_key, versionId=held), 204)

        # A lifecycle rule can be added, and takes effect. This one has an expiry date in the past.
        self.set_rules(rule(PAST, "expires"))
        wait_for("the object expires", lambda: self.s3.get(self.bucket + "/expires").status == 404)

        # The store was full all along.
        self.expect(self.s3.put(self.bucket + "/new", b"value"), 507)
        self.expect(cluster.put("/empty", b"", Larder_Empty="1"), 507)


class SmallDisk(NetworkTest):
    """A larder-server has its index and its objects on one small file system."""

    def upload_until_full(self, store, prefix, size):
        """Stores objects of this size until an upload gets 507, and returns their keys."""
        keys = []
        while True:
            key = f"{prefix}{len(keys)}"
            response = store.request("PUT", key, os.urandom(size))
            if response.status == 507:
                return keys
            self.expect(response, 201)
            keys.append(key)

    def test_uploads_stop_before_the_reserve_of_the_index(self):
        store = self.host()
        disk = store / "disk"
        disk.mkdir()
        self.inside(store, "mount", "-t", "tmpfs", "-o", "size=64m", "none", disk)
        store.start("disk", "--listen", "0.0.0.0")

        # Uploads fill the disk until they get 507, which leaves space for the index.
        keys = self.upload_until_full(store, "/large-", size=8 * MIB)
        keys += self.upload_until_full(store, "/small-", size=MIB)
        usage = os.statvfs(store.seen(disk))  # Only the server's mount namespace has the tmpfs.
        free_bytes = usage.f_bavail * usage.f_frsize
        self.assertGreater(free_bytes, DEFAULT_INDEX_RESERVE)

        # Deletes still work, and make space for uploads.
        for key in keys:
            self.expect(store.request("DELETE", key), 204)
        wait_for("uploads work again", lambda: store.request("PUT", "/again", b"value").status == 201,
                 ignoring=OSError)
