"""`larder verify` refuses options that it would ignore, and gives advice that works."""
import shutil

from healing import wait_state
from tool_cases import BackupTest


class Verify(BackupTest):
    def test_the_masters_option_excludes_the_options_of_other_checks(self):
        store = self.new_cluster(volumes=1)
        for option in "--json", "--repair", "--deep":
            refusal = store.run_larder("verify", "--masters", option, exit_status=2)
            self.assertIn(option + " cannot be used with --masters", refusal.stderr)

    def test_repair_after_a_disk_was_replaced(self):
        store = self.new_cluster(volumes=2)
        self.expect(store.put("/k", b"value"), 201)
        backup, _ = self.backup(store)

        # The index and one disk are lost.
        self.lose_index(store)
        store.volumes[0].stop()
        shutil.rmtree(store.volumes[0].dir)
        store.volumes[0].start()
        self.restore(store, backup)
        store.start_master(ready=False)
        # The master refuses the empty disk, because it is not the one that the backup knows.
        wait_state(store, store.volumes[0], "foreign")

        # The repair fails with a command to run, and succeeds after that command.
        advice = store.run_larder("verify", "--repair", exit_status=2).stderr
        self.assertIn("'larder add-volume --replace %s'" % store.names()[0], advice)
        store.run_larder("add-volume", "--replace", store.names()[0])
        self.repair(store)
        self.assertEqual(self.expect(store.get("/k"), 200).body, b"value")
