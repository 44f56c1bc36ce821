"""What the index knows of locks and settings outlasts the loss of attributes and of volumes.

A sidecar is an internal object that holds later changes to a version's tags, lock and ACL. A bucket's
settings are an internal object too. rebuild() deletes the index, builds a new one from the volumes' files,
and starts the master. repair() runs `larder verify --repair`, which reconciles a restored index with the
files on the volumes.

`self.bucket` has object lock, and put() stores a version of its `object_key`. lock_of() returns a version's
retention mode, retention date and legal hold.
"""
import json
import os

from healing import wait_state
from locks import LATE, MODE, UNTIL, versioning
from rebuilds import RebuildTest
from s3 import files_of, text
from waiting import wait_for

LOCKED = {MODE: "COMPLIANCE", UNTIL: LATE}
FIELDS = "user.larder.fields"  # This extended attribute has a replica's stored headers, including the lock.


def paths_on(store, volume):
    return [os.path.join(volume.dir, name) for name in store.files(volume)]


def files_with_lock(store, volume):
    return [path for path in paths_on(store, volume)
            if FIELDS in os.listxattr(path) and b"COMPLIANCE" in os.getxattr(path, FIELDS)]


class RepairedMetadata(RebuildTest):
    def add_volume(self, store):
        volume = store.new_volume()
        store.run_larder("add-volume", volume.address)
        wait_state(store, volume, "up")

    def test_a_new_replica_gets_the_lock_that_its_source_has_lost(self):
        store = self.start_s3_store(volumes=1)

        def remove_lock(path):
            os.removexattr(path, FIELDS)

        def weaken_lock(path):
            fields = os.getxattr(path, FIELDS)
            os.setxattr(path, FIELDS, fields.replace(b"COMPLIANCE", b"GOVERNANCE"))

        def put_and_spoil(name, size, spoil):
            key = f"{self.bucket}/{name}"
            self.ok(self.s3.put(key, b"x" * size, LOCKED))
            [path] = files_with_lock(store, store.volumes[0])  # The earlier files have lost their locks.
            spoil(path)
            return key

        # The target of a drain fetches a large object directly from the source.
        keys = [
            put_and_spoil("lost-small", size=5, spoil=remove_lock),
            put_and_spoil("altered-small", size=5, spoil=weaken_lock),
            put_and_spoil("lost-large", size=100000, spoil=remove_lock),
            put_and_spoil("altered-large", size=100000, spoil=weaken_lock),
        ]

        # The drain writes the locks from the index, so a rebuild finds them.
        self.add_volume(store)
        store.run_larder("drain", store.names()[0])
        wait_for("the old replicas are gone", lambda: not store.files(store.volumes[0]))
        self.rebuild(store)
        self.read_back(keys[0])  # This waits until the master serves reads.
        for key in keys:
            self.assertEqual(self.lock_of(key), ("COMPLIANCE", LATE, None), key)

    def test_sidecars_and_settings_are_rewritten_to_another_volume(self):
        store = self.start_s3_store(volumes=1)
        self.put()
        self.ok(self.put_legal_hold("ON"))
        other = self.plain_bucket("/other")
        self.ok(self.s3.put(other, versioning("Enabled"), versioning=""))
        store.settle()
        lost = store.volumes[0]
        sidecars = files_of(store, "/admin/s3/h")
        settings = files_of(store, "/admin/s3/c/")
        contents = {self.read(path) for path in sidecars + settings}
        self.assertEqual(len(contents), 3)  # There are one sidecar and the settings of two buckets.

        # The only volume with the sidecar and the settings is lost, and the master writes them again.
        self.add_volume(store)
        lost.kill()
        store.run_larder("remove-volume", "--lost", "--allow-loss", lost.address)
        survivor = store.volumes[1]
        wait_for("the other volume has them",
                 lambda: contents.issubset(self.read(path) for path in paths_on(store, survivor)))

        # The bucket accepts writes, and the volume's own list of the store's volumes lacks the lost one.
        self.ok(self.s3.put(other + "/k", b"value"))
        member_list = os.path.join(survivor.dir, ".larder/members")

        def knows_of_the_removal():
            members = json.loads(self.read(member_list))
            return lost.address not in str(members["volumes"])

        wait_for("the other volume knows of the removal", knows_of_the_removal, ignoring=FileNotFoundError)

        # A rebuild from the other volume finds the settings.
        self.lose_index(store)
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "1",
                         "--subvolumes", str(store.subvolumes), "--volumes", survivor.address)
        store.volumes.remove(lost)
        store.start_master()
        self.assertEqual(text(self.read_back(other, versioning=""), "Status"), "Enabled")

    def test_a_restore_reports_no_loss_of_what_the_backup_has(self):
        store = self.start_s3_store(volumes=2)
        versions = [self.put(LOCKED) for _ in range(2)]
        store.settle()
        backup, _ = self.backup(store)
        self.lose_index(store)

        # One replica of each version loses its attributes, and the other disappears.
        for path in files_with_lock(store, store.volumes[0]):
            for name in os.listxattr(path):
                os.removexattr(path, name)
        for path in files_with_lock(store, store.volumes[1]):
            os.remove(path)

        # The locks come from the backup.
        self.start_restored(store, backup)
        report = self.repair(store)
        # The report counts both versions as moved, because their replicas differ from the backup's.
        self.assertRegex(report, r"moved +2 ")
        self.assertNotIn("metadata lost", report)
        for version in versions:
            self.assertEqual(self.lock_of(self.object_key, versionId=version), ("COMPLIANCE", LATE, None))
