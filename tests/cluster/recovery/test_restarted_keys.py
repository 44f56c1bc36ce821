"""A restore keeps what was written to a key after its deletion, whatever the clocks said.

Each overwrite gives a key a higher generation, which is part of its file's name. After a deletion, the key
can start again at generation 0, so the backup may have a higher generation than the newest object.

lose_index() kills the master and deletes its index. repair() runs `larder verify --repair`, which reconciles
a restored index with the files on the volumes.
"""
import os
import shutil

from clocks import Clock
from s3 import S3Test, files_of, with_endpoint
from tool_cases import BackupTest
from waiting import wait_for

MAY_BE_NEWER = ": a file that is not served may be newer"


class RestartedKeys(S3Test, BackupTest):
    def start_store_with_a_slow_volume_clock(self, seconds_behind):
        store = self.new_cluster(**with_endpoint(volumes=1), start=False)
        self.cluster = store
        clock = Clock(store.path("clock"))
        clock.apply_to(store.volumes[0])
        store.volumes[0].start()
        store.start_master()
        self.use_new_bucket(store.master)
        clock.shift(-seconds_behind)
        return store

    def write(self, key, *values):
        """Stores each value in turn under the key."""
        for value in values:
            self.ok(self.s3.put(key, value))

    def back_up_and_delete(self, *keys):
        self.cluster.settle()
        backup, _ = self.backup(self.cluster)
        for key in keys:
            self.expect(self.s3.delete(key), 204)
        self.cluster.settle()
        return backup

    def test_a_restored_index_does_not_serve_the_earlier_object(self):
        store = self.start_s3_store(volumes=2, replicas=2)
        self.cluster = store
        gone = self.bucket + "/gone"  # No file of its earlier object will remain.
        left = self.bucket + "/left"  # One file of its earlier object will remain.
        keys = [gone, left]
        for key in keys:
            self.write(key, b"first", b"second")
        store.settle()
        path = max(files_of(store, left), key=len)  # The overwrite's file has the longer name.
        shutil.copy2(path, store.path("second"))

        # Both keys are deleted and written again after the backup.
        backup = self.back_up_and_delete(*keys)
        for key in keys:
            self.write(key, b"last")

        # The restored index serves neither, although one file of an earlier object is still there.
        self.lose_index(store)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        shutil.copy2(store.path("second"), path)
        self.start_restored(store, backup)
        for key in (gone, left):
            self.expect(store.get(key), 503)
            self.expect(self.s3.get(key), 503)

    def test_the_new_objects_are_kept_although_the_volumes_clock_is_slow(self):
        store = self.start_store_with_a_slow_volume_clock(seconds_behind=600)
        overwritten = self.bucket + "/overwritten"
        unlinked = self.bucket + "/unlinked"
        self.write(overwritten, b"first", b"second")
        self.write(unlinked, b"first")
        self.expect(store.request("UNLINK", unlinked), 204)

        # Both keys are deleted and written again after the backup.
        backup = self.back_up_and_delete(overwritten, unlinked)
        self.write(overwritten, b"last")
        self.write(unlinked, b"last")
        store.settle()

        self.lose_index(store)
        self.start_restored(store, backup)
        self.repair(store, status=1)

        self.verify(store)
        self.assert_object(overwritten, b"last")
        self.assert_object(unlinked, b"last")

    def test_a_new_object_on_a_skipped_volume_is_reported_and_can_be_adopted(self):
        store = self.start_s3_store(volumes=2, replicas=1)
        self.cluster = store
        key = self.bucket + "/k"
        self.write(key, b"first")
        holder = store.volume_of(store.record(key)["volumes"][0])

        # The backup is made while the deletion is pending.
        holder.stop()
        self.expect(store.delete(key), 204)
        backup, _ = self.backup(store)

        holder.start()
        wait_for("the deletion has ended", lambda: not store.record(key))
        self.write(key, b"last")

        # The repair without the volume reports the key, and a later repair adopts the new object.
        self.lose_index(store)
        self.start_restored(store, backup)
        repair = store.run_larder("verify", "--repair", "--without", holder.address, exit_status=1)
        self.assertIn(key + MAY_BE_NEWER, repair.stderr)
        store.settle()
        self.repair(store, "--adopt")
        self.assert_object(key, b"last")
