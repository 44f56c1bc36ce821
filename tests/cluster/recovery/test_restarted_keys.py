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
    def start_with_fake_clock(self):
        store = self.new_cluster(**with_endpoint(volumes=1), start=False)
        self.cluster = store
        self.clock = Clock(store.path("clock"))
        self.clock.apply_to(store.volumes[0])
        store.volumes[0].start()
        store.start_master()
        self.use_new_bucket(store.master)

    def write(self, key, *values):
        for value in values:
            self.ok(self.s3.put(key, value))

    def back_up_and_delete(self, *keys):
        self.cluster.settle()
        backup, _ = self.backup(self.cluster)
        for key in keys:
            self.expect(self.s3.delete(key), 204)
        self.cluster.settle()
        return backup

    def check_restore(self, backup, *keys, status=0):
        """Restores the backup, expects `status` from the repair, and checks that each key contains "last"."""
        self.cluster.settle()
        self.lose_index(self.cluster)
        self.start_restored(self.cluster, backup)
        self.repair(self.cluster, status=status)
        self.verify(self.cluster)
        for key in keys:
            self.assert_object(key, b"last")

    def test_a_restored_index_does_not_serve_the_earlier_object(self):
        self.cluster = store = self.start_s3_store(volumes=2, replicas=2)
        gone, left = keys = self.bucket + "/gone", self.bucket + "/left"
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

    def test_the_volumes_clock_is_slow(self):
        self.start_with_fake_clock()
        self.clock.shift(-600)
        overwritten, unlinked = self.bucket + "/overwritten", self.bucket + "/unlinked"
        self.write(overwritten, b"first", b"second")
        self.write(unlinked, b"first")
        self.expect(self.cluster.request("UNLINK", unlinked), 204)
        backup = self.back_up_and_delete(overwritten, unlinked)
        for key in (overwritten, unlinked):
            self.write(key, b"last")
        self.check_restore(backup, overwritten, unlinked, status=1)

    def test_the_new_object_is_only_on_a_volume_that_is_left_out(self):
        self.cluster = store = self.start_s3_store(volumes=2, replicas=1)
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
