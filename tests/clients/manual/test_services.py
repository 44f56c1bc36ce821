"""Follows larder-services(7) on three simulated machines."""
import re

import procedures
from simulated_machines import (COMPARE_FILES, HOSTS, STORE_FILES, SimulatedMachinesTest, access_runbooks, on,
                                runbook, section)

SERVICES = "tools/manual/larder-services.7.md"
DIR = "/var/lib/larder/volume"
INDEX = "/var/lib/larder/index"
REBUILD = ("--volumes store1:3001,store2:3001,store3:3001 --replicas 3 --subvolumes 2 "
           "--secret /etc/larder/secret --tls-ca /etc/larder/ca.pem")
OFFSITE, BACKUP = "tools/manual/larder-offsite.7.md", "Back up the index"
RECOVER = "Restore or rebuild the index"
SWAP = "Swap the disk of a subvolume"


def refill(host):
    return (on(host, "chown -R larder: /var/lib/larder; systemctl enable --now larder-volume")
            + runbook(host, ("Volumes", "Refill an empty volume"), page=SERVICES, VOLUME=host + ":3001")
            + on(host, "larder status"))


class ServicesTest(SimulatedMachinesTest):
    def install(self, host):
        return self.boot([host], [DIR + "/sv00", DIR + "/sv01"]) + on(host, "apt install ~/larder_*.deb")

    def test_separate_services(self):
        setup = re.sub(r"(?m)^   ", "", section(SERVICES, "Servers on several machines"))
        backup = "\n".join(line for step in procedures.steps(OFFSITE, BACKUP) for line in step)

        said = self.run_isolated(
            *map(self.install, HOSTS),
            self.blocks(setup, HOSTS),
            on("store1", "echo hello | larder put photos/a; larder stat photos/a; larder verify --deep"),
            on("store2", "set_up_copy"),
            on("store2", backup),
            on("store1", "scp store2:/var/backups/larder/index index.backup"),
            on("store1", STORE_FILES),

            # Swap a disk.
            runbook("store2", SWAP, [1], DIR=DIR, DISK="sv01"),
            self.mount_disk("store2", DIR + "/sv01"),
            runbook("store2", SWAP, [3], DIR=DIR, DISK="sv01"),
            on("store2", "larder status"),
            on("store2", "run_night"),

            # Restore the index from the backup.
            runbook("store1", RECOVER, [1, 2, 4, 5], INDEX=INDEX, OPTIONS=""),
            on("store1", "larder verify"),

            # Replace a volume's machine, and rebuild the index.
            self.unplug("store3", "larder-volume"),
            self.install("store3"),
            on("store3", "cp -a $TOP/saved-store3/. /etc/larder"),
            refill("store3"),
            runbook("store1", RECOVER, [1, 3, 4], INDEX=INDEX, OPTIONS=REBUILD),
            on("store1", "larder verify"),

            # Replace the master's machine.
            self.unplug("store1", "larder-master larder-volume"),
            self.install("store1"),
            on("store1", "chown -R larder: /var/lib/larder; cp -a $TOP/saved-store1/. /etc/larder"),
            runbook("store1", RECOVER, [1, 3, 4], INDEX=INDEX, OPTIONS=REBUILD + " --without store1:3001"),
            refill("store1"),
            on("store1", "larder verify"),
            # A rebuild makes the copy withhold deletions.
            on("store2", "run_night --no-deletion"),
            on("store1", COMPARE_FILES),
            access_runbooks("/etc/larder")).stdout

        self.assertIn("\nready\n", said)
        self.assertRegex(said, r"\n/var/backups/larder/index: \d+ keys?, [\d,]+ bytes, as of ")
        self.assertIn("; all is well\n", said.rpartition("\nready\n")[2])
        self.assertCountEqual(re.findall(r"store(\d):3001/sv0[01] +there", said), "123")
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n$")
