"""An object that the index has forgotten keeps its files, and can be brought back."""
import os
import shutil

from healing import HealingTest
from tool_cases import BackupTest

EAGER_AUDIT = ["--grace", "0s", "--orphan-after", "1ms"]


class ForgottenObjects(HealingTest, BackupTest):
    def test_a_restore_names_every_lost_object(self):
        c = self.new_cluster(volumes=1, subvolumes=1, master_options=EAGER_AUDIT)
        values, [old] = self.fill(c, 25), c.volumes
        new = c.new_volume()
        self.run_tool(c, 0, "add-volume", new.address)
        old.stop()
        self.run_tool(c, 0, "remove-volume", "--lost", "--yes", old.address)
        self.soon(lambda: c.put("/kept", "x"), 201)

        # The repair names all 25 objects of the lost volume, and leaves their files alone.
        backup, _ = self.backup(c)
        self.lose_index(c)
        self.start_restored(c, backup)
        said = self.run_tool(c, 0, "verify", "--repair").stderr.decode()
        for key in values:
            self.assertIn(key + ": dropped", said)
        self.assertNotIn("/kept", said)
        self.assertEqual(len(c.files(old)), len(values))

    def test_the_audit_spares_a_volume_that_was_skipped(self):
        c = self.new_cluster(volumes=2, replicas=1, subvolumes=1, master_options=EAGER_AUDIT)
        skipped = c.volumes[0]
        c.master.stop()
        shutil.copytree(c.path("index"), c.path("older"))
        c.start_master()
        values = self.fill(c, 30)
        files = c.files(skipped)
        c.catch_up()

        # The older index is repaired without one volume. The scrub keeps that volume's unknown files.
        self.lose_index(c)
        shutil.move(c.path("older"), c.path("index"))
        c.start_master(ready=False)
        self.repair(c, "--adopt", "--without", skipped.address)
        self.wait_state(c, skipped, "up")
        self.run_tool(c, 0, "scrub", "--wait")
        self.assertEqual(c.files(skipped), files)

        # A later repair adopts them.
        self.repair(c, "--adopt")
        for key, value in values.items():
            self.assertEqual(self.expect(c.get(key), 200).body, value)

    def test_a_known_loss_outlasts_a_restore(self):
        c = self.new_cluster(volumes=1, subvolumes=1)
        [(key, value)], [volume] = self.fill(c, 1).items(), c.volumes
        path = os.path.join(volume.dir, *c.files(volume))
        os.rename(path, c.path("aside"))
        self.run_tool(c, 1, "verify", "--settle", "1ms")
        backup, _ = self.backup(c)
        self.lose_index(c)
        self.start_restored(c, backup)
        self.assertIn(key + ": in doubt", self.run_tool(c, 1, "verify", "--repair").stderr.decode())
        self.expect(c.get(key), 503)
        os.renames(c.path("aside"), path)
        self.assertEqual(self.soon(lambda: c.get(key), 200).body, value)
