"""Follows larder-services(7) and larder-recovery(7) on three simulated machines."""
import re

from machines import COMPARE_FILES, STORE_FILES, MachinesTest, access_runbooks, on, runbook

SERVICES = "tools/manual/larder-services.7.md"
MASTER = {"SERVICE": "larder-master", "INDEX": "/var/lib/larder/index"}
OPTIONS = "--replicas 3 --subvolumes 2 --secret /etc/larder/secret --tls-ca /etc/larder/ca.pem"


class ServicesTest(MachinesTest):
    def test_separate_services(self):
        said = self.apart(
            self.follow(SERVICES)
            + on("store1", STORE_FILES)
            + runbook("store2", "Swap the disk of a subvolume", DIR="/var/lib/larder/volume", DISK="sv01",
                      DEVICE=self.new_disk(None))
            + runbook("store1", "Restore the index from a backup", **MASTER)
            + self.swap_machine(SERVICES, 3, "larder-volume")
            + on("store3", "cp -a $TOP/saved3/. /etc/larder; systemctl start larder-volume")
            + runbook("store3", "Refill an empty volume", VOLUME="store3:3001")
            + runbook("store1", "Rebuild the index of a separate master", **MASTER, OPTIONS=OPTIONS,
                      VOLUMES="store1:3001,store2:3001,store3:3001")
            + self.swap_machine(SERVICES, 1, "larder-master larder-volume")
            + on("store1", "cp -a $TOP/saved1/. /etc/larder")
            + runbook("store1", "Replace the master's machine")
            + on("store1", COMPARE_FILES) + access_runbooks("/etc/larder"))
        self.assertIn("\nready\n", said)
        self.assertCountEqual(re.findall(r"store(\d):3001/sv0[01] +there", said), "123")
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n$")
