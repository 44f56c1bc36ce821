"""Follows larder-production(7) and its runbooks on three simulated machines."""
import pathlib
import re

from harness import ROOT
from machines import COMPARE_FILES, STORE_FILES, MachinesTest, access_runbooks, on, runbook

PRODUCTION = "tools/manual/larder-production.7.md"


class ProductionTest(MachinesTest):
    def test_three_commands_per_machine(self):
        synopsis = pathlib.Path(ROOT, PRODUCTION).read_text().split("```")[1].strip()
        first, others = ([line[9:] for line in part.replace("DIR", "/var/lib/larder/store").splitlines()]
                         for part in synopsis.split("\n\n"))
        self.assertEqual((len(first), len(others)), (3, 3))
        said = self.apart(
            "boot 1; boot 2; boot 3\n" + on("store1", "\n".join(first))
            + on("store2", "\n".join(others)) + on("store3", "\n".join(others))
            # The master has just restarted, and `larder status` waits only briefly for its count.
            + on("store3", "while [[ $(larder status) == *'being counted'* ]]; do sleep 0.1; done")
            + on("store3", "stat -c '%U %a' /etc/larder/token; larder status; echo hello | larder put k"))
        self.assertIn("root 600\nready\n", said)
        self.assertIn("\nsurvives: any two machines\n", said)

    def test_larder_server(self):
        said = self.apart(
            self.follow(PRODUCTION)
            + on("store1", STORE_FILES)  # These are newer than the backup.
            + runbook("store1", "Restore the index from a backup") + on("store1", COMPARE_FILES)
            + runbook("store2", "Replace a disk", MOUNT="/mnt/disk2", DEVICE=self.new_disk(None))
            + runbook("store1", "Replace a disk", MOUNT="/mnt/disk1", DEVICE=self.new_disk(None))
            + runbook("store1", "Rebuild the index from the objects")
            + self.swap_machine(PRODUCTION, 3, "larder-server")
            + runbook("store3", "Replace a machine", OTHER="store1")
            + self.swap_machine(PRODUCTION, 1, "larder-server")
            + on("store1", "echo 'listen = 0.0.0.0' >>/etc/larder/server.conf")
            + runbook("store1", "Replace a machine", OTHER="store3")
            + runbook("store1", "Restore the access keys")
            + runbook("store3", "Remove a machine", VOLUMES="192.0.2.3:3001 192.0.2.3:3002")
            + on("store1", COMPARE_FILES) + access_runbooks("/mnt/disk1/larder/security"))
        self.assertIn("hello\nhello\nready\n", said)
        self.assertCountEqual(re.findall(r"192\.0\.2\.(\d):300[12]\S* +there", said), "123")
        self.assertIn("SUCCESS", said)
        self.assertIn("\n403\n", said)
        self.assertRegex(said, r"\napp +read,write +/photos/\n")
        self.assertNotIn("192.0.2.3", said.rpartition("\nready\n")[2])
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n$")
