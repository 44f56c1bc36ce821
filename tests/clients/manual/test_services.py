"""Follows larder-services(7) on three simulated machines.

A test joins shell scripts into one, which fails at the first command that fails. on(HOST, COMMANDS) is a
script for one machine, and $TOP is a directory that all machines share. runbook(HOST, HEADING, STEPS) runs
these numbered steps of a procedure in the manual, and its other keywords replace the procedure's
placeholders.

The shell function set_up_copy sets up a nightly offsite copy. run_night stores one object, deletes another
unless it has --no-deletion, runs the copy, and checks that the copy has these changes.
"""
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
# Its steps are: 1 stop the master, 2 restore a backup, 3 rebuild, 4 start the master, 5 repair.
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

            # Swap a disk. mount_disk() stands for step 2.
            runbook("store2", SWAP, [1], DIR=DIR, DISK="sv01"),
            self.mount_disk("store2", DIR + "/sv01"),
            runbook("store2", SWAP, [3], DIR=DIR, DISK="sv01"),
            on("store2", "larder status"),
            on("store2", "run_night"),

            # Restore the index from the backup.
            runbook("store1", RECOVER, [1, 2, 4, 5], INDEX=INDEX, OPTIONS=""),
            on("store1", "larder verify"),

            # Replace a volume's machine, and rebuild the index. unplug() keeps /etc/larder in $TOP.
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
        # `larder stat` has found one replica on each machine.
        self.assertCountEqual(re.findall(r"store(\d):3001/sv0[01] +there", said), "123")
        # access_runbooks() prints 200 for a new access key, hello from a public bucket, and finally 403 for
        # the removed access key and 200 for its successor.
        self.assertRegex(said, r"(?s)\n200\n.*hello\n.*403\n200\n$")
