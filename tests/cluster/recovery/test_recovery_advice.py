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

    def test_a_repair_names_the_command_that_accepts_a_replaced_disk(self):
        store = self.new_cluster(volumes=2)
        self.expect(store.put("/k", b"value"), 201)
        backup, _ = self.backup(store)

        # The index and one disk are lost.
        self.lose_index(store)
        replaced = store.volumes[0]
        replaced.stop()
        shutil.rmtree(replaced.dir)
        replaced.start()

        # The restored master refuses the empty disk as "foreign", because the backup knows another disk.
        self.restore(store, backup)
        store.start_master(ready=False)
        wait_state(store, replaced, "foreign")

        # The repair fails with a command to run, and succeeds after that command.
        advice = store.run_larder("verify", "--repair", exit_status=2).stderr
        self.assertIn(f"'larder add-volume --replace {replaced.address}'", advice)
        store.run_larder("add-volume", "--replace", replaced.address)
        store.run_larder("verify", "--repair")
        self.assertEqual(self.expect(store.get("/k"), 200).body, b"value")
