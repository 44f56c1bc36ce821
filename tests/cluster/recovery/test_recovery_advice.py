"""`larder verify` refuses options that it would ignore, and gives advice that works."""
import shutil

from tool_cases import BackupTest
from waiting import wait_for


class Verify(BackupTest):
    def test_masters_refuses_the_options_of_other_checks(self):
        c = self.new_cluster(volumes=1)
        for option in "--json", "--repair", "--deep":
            done = self.run_tool(c, 2, "verify", "--masters", option)
            self.assertIn(option + " cannot be used with --masters", done.stderr.decode())

    def test_repair_after_a_disk_was_replaced(self):
        c = self.new_cluster(volumes=2)
        self.expect(c.put("/k", b"value"), 201)
        backup, _ = self.backup(c)

        # The index and one disk are lost.
        self.lose_index(c)
        c.volumes[0].stop()
        shutil.rmtree(c.volumes[0].dir)
        c.volumes[0].start()
        self.restore(c, backup)
        c.start_master(ready=False)
        wait_for("the master notices",
                 lambda: any(volume["state"] == "foreign" for volume in c.admin("/admin/volumes")["volumes"]))

        # The repair fails with a command to run, and succeeds after that command.
        advice = self.run_tool(c, 2, "verify", "--repair").stderr.decode()
        self.assertIn("'larder add-volume --replace %s'" % c.names()[0], advice)
        self.run_tool(c, 0, "add-volume", "--replace", c.names()[0])
        self.repair(c)
        self.assertEqual(self.expect(c.get("/k"), 200).body, b"value")
