"""What `larder import` stores, including its stamps, is intact after an upgrade from 1.3.0 or 1.4.0.

A stamp is what an import notes on an object to recognize later changes: two digests of 16 hexadecimal digits
each. When a user sets a lock, the second digest becomes hyphens. A sidecar is a hidden object that has the
changed tags or locks of a version.

`self.source` is a client of the import's source, and `self.s3` is a client of its target. The keyword
arguments of run_import(), such as copied=0, are the counts that its summary must show. assert_arrived()
compares objects in both stores.
"""
import shutil

from command_runner import run_larder
from fixtures import Fixture
from harness import BIN, build_release, start_together
from importing import HEADERS, ImportTest, hold, tagging
from importing import LOCK as RETENTION_AND_HOLD
from importing import WITH_LOCK as ENABLE_OBJECT_LOCK
from s3 import endpoint_of, with_endpoint

RELEASE_1_3 = "bcd1197c"
RELEASE_1_4 = "7081097b"

# With these options, a repeated import also copies deletions, and succeeds although it leaves the older
# versions of locked objects at the source.
SYNC_OPTIONS = "--delete", "--leave-locked-versions"

# The keys are named after what change_objects_and_import() does to them.
PLAIN = "/vault/plain"  # It stays unchanged.
PARTS = "/vault/parts"  # This multipart object stays unchanged.
RETAGGED = "/vault/retagged"  # It gets other tags at the source.
RELEASED = "/vault/released"  # Its legal hold is turned off at the source.
CONFIRMED = "/vault/confirmed"  # A user of the target sets its imported legal hold again.
DELETED = "/vault/deleted"  # It is deleted at the source.
SURVIVORS = [PLAIN, PARTS, RETAGGED, RELEASED, CONFIRMED]
ALL_KEYS = [*SURVIVORS, DELETED]


class Stamps(ImportTest):
    def open_fixture(self, release, name, recipe=None):
        """Starts the source, but not the target, whose versions are in `self.history`. Release 1.3.0 has
        imported into the target. `release` has then run `recipe`, which gets its programs."""
        fixture = Fixture(self, release, name)
        source = self.new_cluster(**with_endpoint(volumes=1, start=False))
        self.source = endpoint_of(source.master)
        self.cluster = self.new_cluster(**with_endpoint(volumes=1, subvolumes=1, start=False))
        self.master_url = self.cluster.url
        if fixture.is_new:
            source.restart_as(fixture.programs)
            self.fill_source_and_import(build_release(RELEASE_1_3))
            if recipe:
                recipe(fixture.programs)
            self.history = self.versions("/vault")
        fixture.load(source, self.cluster, remember=["history"])
        source.restart_as(BIN)

    def fill_source_and_import(self, programs):
        self.put_at_source("/vault", b"", ENABLE_OBJECT_LOCK)
        for key in PLAIN, RETAGGED, DELETED:
            self.put_at_source(key, key.encode(), HEADERS)
        for key in RELEASED, CONFIRMED:
            self.put_at_source(key, key.encode(), RETENTION_AND_HOLD)
        self.give_parts(PARTS, [b"part"], HEADERS)

        self.restart_as(programs)
        self.run_import(programs=programs, copied=len(ALL_KEYS))

    def restart_as(self, programs, rebuild_index=False):
        """Restarts the target with the programs of a release. BIN has those of this release."""
        cluster = self.cluster
        cluster.switch_to(programs)
        start_together(cluster.volumes)
        if rebuild_index:
            shutil.rmtree(cluster.path("index"))
            run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "1", "--subvolumes", "1",
                       "--volumes", cluster.names()[0], programs=programs)
        cluster.start_master()
        cluster.settle()
        self.s3 = endpoint_of(cluster.master)

    def stamp(self, key):
        """Returns what `larder import` has noted on the object, to recognize later changes."""
        return self.s3.head(key, {"x-amz-larder-import": "true"}).headers.get("larder-import")

    def change_objects_and_import(self, programs):
        """Upgrades the target to `programs`, changes four objects, and repeats the import. Returns the stamp
        that RETAGGED had before."""
        self.restart_as(programs)
        old_stamp = self.stamp(RETAGGED)
        self.put_at_source(RETAGGED, tagging(b"new"), tagging="")
        self.put_at_source(RELEASED, hold("OFF"), legal_hold="")
        self.expect(self.source.delete(DELETED), 204)
        self.ok(self.s3.put(CONFIRMED, hold("ON"), legal_hold=""))

        self.run_import(*SYNC_OPTIONS, programs=programs,
                        copied=0, updated=len([RETAGGED, RELEASED]), deleted=len([DELETED]))
        return old_stamp

    def assert_new_stamps(self, old_stamp):
        """Checks the stamps of a sidecar, of a delete marker, and of an object that a user has locked."""
        self.assertNotIn(self.stamp(RETAGGED), (None, old_stamp))
        self.assertRegex(self.stamp(DELETED), "^[0-9a-f]{32}$")
        self.assertRegex(self.stamp(CONFIRMED), "^[0-9a-f]{16}-{16}$")

    def assert_intact(self, history):
        """Checks that the target matches the source, and that it has exactly the versions in `history`."""
        self.assert_arrived(*SURVIVORS)
        self.assertEqual(self.expect(self.s3.get(DELETED), 404).headers["x-amz-delete-marker"], "true")
        self.assertEqual(self.versions("/vault"), history)

    def test_an_earlier_import_needs_no_change(self):
        self.open_fixture(RELEASE_1_3, "import-stamps")
        self.restart_as(BIN)
        self.assert_arrived(*ALL_KEYS)
        self.run_import(*SYNC_OPTIONS, "--replace-settings",
                        copied=0, updated=0, deleted=0, unchanged=len(ALL_KEYS))
        self.assert_arrived(*ALL_KEYS)
        self.assertEqual(self.versions("/vault"), self.history)

    def test_an_import_recognizes_the_stamps_of_release_1_4(self):
        def import_changes(programs):
            self.assert_new_stamps(self.change_objects_and_import(programs))

        self.open_fixture(RELEASE_1_4, "import-stamps", import_changes)

        self.restart_as(BIN)
        self.run_import(*SYNC_OPTIONS, copied=0, updated=0, deleted=0, unchanged=len(SURVIVORS))
        self.assert_intact(self.history)

        # An import still tells its own changes from a legal hold that was set here.
        self.put_at_source(DELETED, b"back")
        self.put_at_source(RETAGGED, tagging(b"newer"), tagging="")
        self.put_at_source(CONFIRMED, hold("OFF"), legal_hold="")
        output = self.run_import(*SYNC_OPTIONS, status=1,
                                 copied=len([DELETED]), updated=len([RETAGGED]), kept=len([CONFIRMED]))
        self.assertIn("kept " + CONFIRMED, output)
        self.assert_arrived(DELETED, RETAGGED)
        self.assertEqual(self.s3.head(CONFIRMED).headers["x-amz-object-lock-legal-hold"], "ON")

    def test_a_rebuild_keeps_the_new_stamps(self):
        self.open_fixture(RELEASE_1_3, "import-stamps")
        old_stamp = self.change_objects_and_import(BIN)
        self.assert_new_stamps(old_stamp)
        history = self.versions("/vault")

        self.restart_as(BIN, rebuild_index=True)
        self.assert_intact(history)
        self.run_import(*SYNC_OPTIONS, copied=0, updated=0, deleted=0, unchanged=len(SURVIVORS))
        self.assert_intact(history)
