"""An object that the index has forgotten keeps its files, and can be brought back.

repair() runs `larder verify --repair`, which reconciles a restored index with the files on the volumes. It
reports an object without files as "dropped" if the index forgets it, or as "in doubt" if the index keeps it.
With --adopt, it reconciles the index as if it had just been restored, which adds the files that the index
lacks. fill() stores random objects, and returns their contents by key.
"""
import os
import shutil

from healing import HealingTest
from tool_cases import BackupTest

# With these options, the master's audit may at once remove a file that no record refers to.
EAGER_AUDIT = ["--grace", "0s", "--orphan-after", "1ms"]


class ForgottenObjects(HealingTest, BackupTest):
    def test_a_restore_names_every_lost_object(self):
        store = self.new_cluster(volumes=1, subvolumes=1, master_options=EAGER_AUDIT)
        values = self.fill(store, count=25)

        # The only volume is given up with all its objects, and an empty one takes its place.
        (old,) = store.volumes
        new = store.new_volume()
        store.run_larder("add-volume", new.address)
        old.stop()
        store.run_larder("remove-volume", "--lost", "--allow-loss", old.address)
        self.soon(lambda: store.put("/kept", "x"), 201)

        # The repair names all 25 objects of the lost volume, and leaves their files alone.
        backup, _ = self.backup(store)
        self.lose_index(store)
        self.start_restored(store, backup)
        report = store.run_larder("verify", "--repair").stderr
        for key in values:
            self.assertIn(key + ": dropped", report)
        self.assertNotIn("/kept", report)
        self.assertEqual(len(store.files(old)), len(values))

    def test_the_audit_spares_a_volume_that_was_skipped(self):
        store = self.new_cluster(volumes=2, replicas=1, subvolumes=1, master_options=EAGER_AUDIT)
        skipped = store.volumes[0]

        # The older copy of the index knows none of the objects.
        store.master.stop()
        shutil.copytree(store.path("index"), store.path("older"))
        store.start_master()
        values = self.fill(store, count=30)
        files = store.files(skipped)
        store.catch_up()

        # The older index is repaired without one volume. The scrub keeps that volume's unknown files.
        self.lose_index(store)
        shutil.move(store.path("older"), store.path("index"))
        store.start_master(ready=False)
        self.repair(store, "--adopt", "--without", skipped.address)
        self.wait_state(store, skipped, "up")
        store.run_larder("scrub", "--wait")
        self.assertEqual(store.files(skipped), files)

        # A later repair adopts them.
        self.repair(store, "--adopt")
        for key, value in values.items():
            self.assertEqual(self.expect(store.get(key), 200).body, value)

    def test_a_known_loss_outlasts_a_restore(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        values = self.fill(store, count=1)
        (key,) = values
        (volume,) = store.volumes
        (file_name,) = store.files(volume)
        path = os.path.join(volume.dir, file_name)

        # `verify` records in the index that the file is missing, so the backup knows of the loss.
        os.rename(path, store.path("aside"))
        store.run_larder("verify", "--settle", "1ms", exit_status=1)
        backup, _ = self.backup(store)

        # The repair does not take the missing file for a deletion after the backup.
        self.lose_index(store)
        self.start_restored(store, backup)
        repair = store.run_larder("verify", "--repair", exit_status=1)
        self.assertIn(key + ": in doubt", repair.stderr)
        self.expect(store.get(key), 503)

        # The object is readable again when its file returns.
        os.renames(store.path("aside"), path)
        response = self.soon(lambda: store.get(key), 200)
        self.assertEqual(response.body, values[key])
