"""What `larder import` stores, including its stamps, is intact after an upgrade from 1.3.0 or a return.

A stamp is what an import notes on an object to recognize later changes: two digests of 16 hexadecimal digits
each. When a user sets a lock, the second digest becomes hyphens. A sidecar is a hidden object that has the
changed tags or locks of a version.

give() sends a PUT to the source of the import, and `self.s3` is a client of the target. The keyword arguments
of run_import(), such as copied=6, are the counts that its summary must show. assert_arrived() compares
objects in both stores.
"""
import shutil

from command_runner import run_larder
from harness import BIN, build_release, from_release, start_together
from importing import HEADERS, LOCK, WITH_LOCK, ImportTest, hold, tagging
from s3 import endpoint_of, with_endpoint

EARLIER = "bcd1197c"  # This is release 1.3.0.
CATCH_UP = "--delete", "--leave-locked-versions"
KEYS = PLAIN, PARTS, RETAGGED, RELEASED, CONFIRMED = [
    "/vault/" + name for name in ("plain", "parts", "retagged", "released", "confirmed")]
DELETED = "/vault/deleted"


class Stamps(ImportTest):
    def setUp(self):
        self.earlier = build_release(EARLIER)
        self.source = endpoint_of(self.new_cluster(**with_endpoint(volumes=1)).master)
        self.give("/vault", b"", WITH_LOCK)
        for key in PLAIN, RETAGGED, DELETED:
            self.give(key, key.encode(), HEADERS)
        for key in RELEASED, CONFIRMED:
            self.give(key, key.encode(), LOCK)
        self.give_parts(PARTS, [b"part"], HEADERS)

        # The earlier release imports those six objects.
        self.cluster = self.new_cluster(**with_endpoint(volumes=1, subvolumes=1, start=False))
        self.master_url = self.cluster.url
        self.restart_as(self.earlier)
        self.run_import(programs=self.earlier, copied=6)

    def restart_as(self, programs, rebuilds=False):
        cluster = self.cluster
        cluster.client.close()
        for server in cluster.master, *cluster.volumes:
            server.stop()
            server.argv = from_release(programs, server.argv)
        start_together(cluster.volumes)
        if rebuilds:
            shutil.rmtree(cluster.path("index"))
            run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "1", "--subvolumes", "1",
                       "--volumes", cluster.names()[0], programs=programs)
        cluster.start_master()
        cluster.settle()
        self.s3 = endpoint_of(cluster.master)

    def stamp(self, key):
        """Returns what `larder import` has noted on the object, to recognize later changes."""
        return self.s3.head(key, {"x-amz-larder-import": "true"}).headers.get("larder-import")

    def store_new_stamps(self, programs=BIN):
        """Has a release stamp two sidecars and a delete marker, and blank half of a stamp."""
        self.restart_as(programs)
        first = self.stamp(RETAGGED)
        self.give(RETAGGED, tagging(b"new"), tagging="")
        self.give(RELEASED, hold("OFF"), legal_hold="")
        self.expect(self.source.delete(DELETED), 204)

        # A user of the target repeats the imported hold.
        self.ok(self.s3.put(CONFIRMED, hold("ON"), legal_hold=""))
        self.run_import(*CATCH_UP, programs=programs, copied=0, updated=2, deleted=1)
        self.assertNotIn(self.stamp(RETAGGED), (None, first))
        self.assertRegex(self.stamp(DELETED), "^[0-9a-f]{32}$")
        self.assertRegex(self.stamp(CONFIRMED), "^[0-9a-f]{16}-{16}$")
        self.history = self.versions("/vault")

    def assert_intact(self):
        self.assert_arrived(*KEYS)
        self.assertEqual(self.expect(self.s3.get(DELETED), 404).headers["x-amz-delete-marker"], "true")
        self.assertEqual(self.versions("/vault"), self.history)

    def test_an_earlier_import_needs_no_change(self):
        history = self.versions("/vault")
        self.restart_as(BIN)
        self.assert_arrived(*KEYS, DELETED)
        self.run_import(*CATCH_UP, "--replace-settings", copied=0, updated=0, deleted=0, unchanged=6)
        self.assert_arrived(*KEYS, DELETED)
        self.assertEqual(self.versions("/vault"), history)

    def test_the_earlier_release_serves_and_keeps_the_new_stamps(self):
        self.store_new_stamps()
        self.restart_as(self.earlier)
        self.assert_intact()
        self.run_import("--delete", programs=self.earlier, copied=0, unchanged=5)
        self.run_import(*CATCH_UP, copied=0, unchanged=5)
        self.assert_intact()

        # After the upgrade, an import still tells its own changes from a legal hold that was set here.
        self.restart_as(BIN)
        self.give(DELETED, b"back")
        self.give(RETAGGED, tagging(b"newer"), tagging="")
        self.give(CONFIRMED, hold("OFF"), legal_hold="")
        self.assertIn("kept " + CONFIRMED, self.run_import(*CATCH_UP, status=1, copied=1, updated=1, kept=1))
        self.assert_arrived(DELETED, RETAGGED)
        self.assertEqual(self.s3.head(CONFIRMED).headers["x-amz-object-lock-legal-hold"], "ON")

    def test_the_stamps_of_release_1_4(self):
        self.store_new_stamps(build_release("7081097b"))
        self.restart_as(BIN)
        self.run_import(*CATCH_UP, copied=0, updated=0, deleted=0, unchanged=5)
        self.assert_intact()

    def test_both_releases_rebuild_objects_with_the_new_stamps(self):
        self.store_new_stamps()
        for programs in self.earlier, BIN:
            self.restart_as(programs, rebuilds=True)
            self.assert_intact()
        self.run_import(*CATCH_UP, copied=0, updated=0, deleted=0, unchanged=5)
        self.assert_intact()
