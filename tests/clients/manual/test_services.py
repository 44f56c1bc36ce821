"""Follows larder-services(7) on three simulated machines.

A test joins shell scripts into one, which fails at the first command that fails. on(HOST, COMMANDS) is a
script for one machine, and $TOP is a directory that all machines share. runbook(HOST, HEADING, STEPS) runs
these numbered steps of a procedure in the manual, and its other keywords replace the procedure's
placeholders.

The shell function set_up_copy sets up a nightly offsite copy. run_night stores one object, deletes another,
runs the copy, and checks that the copy has these changes.
"""
import re

import procedures
from simulated_machines import (COMPARE_FILES, HOSTS, STORE_FILES, SimulatedMachinesTest, access_runbooks, on,
                                runbook, section)

SERVICES = "tools/manual/internals/larder-services.7.md"
DIR = "/var/lib/larder/volume"
INDEX = "/var/lib/larder/index"
REBUILD_OPTIONS = ("--volumes store1:3001,store2:3001,store3:3001 --replicas 3 --subvolumes 2 "
                   "--secret /etc/larder/secret --tls-ca /etc/larder/ca.pem")
OFFSITE = "tools/manual/larder-offsite.7.md"
BACKUP = "Back up the index"
RECOVER = "Restore or rebuild the index"
STOP_MASTER, RESTORE_BACKUP, REBUILD_INDEX, START_MASTER, REPAIR = 1, 2, 3, 4, 5  # the steps of RECOVER
SWAP = "Swap the disk of a subvolume"


def restore_index():
    """Returns a script that restores ~/index.backup on the master's machine."""
    steps = [STOP_MASTER, RESTORE_BACKUP, START_MASTER, REPAIR]
    return runbook("store1", RECOVER, steps, INDEX=INDEX, OPTIONS="")


def rebuild_index(options):
    steps = [STOP_MASTER, REBUILD_INDEX, START_MASTER]
    return runbook("store1", RECOVER, steps, INDEX=INDEX, OPTIONS=options)


def refill_volume(host):
    """Returns a script that starts the empty volume of a new machine, and copies its replicas to it."""
    return "".join([
        on(host, "chown -R larder: /var/lib/larder"),
        on(host, "systemctl enable --now larder-volume"),
        runbook(host, ("Volumes", "Refill an empty volume"), page=SERVICES, VOLUME=host + ":3001"),
        on(host, "larder status")])


class ServicesTest(SimulatedMachinesTest):
    def install(self, host):
        """Returns a script that boots a machine with the package, and with two disks for its one volume."""
        machine = self.boot([host], mounts=[DIR + "/sv00", DIR + "/sv01"])
        return machine + on(host, "apt install ~/larder_*.deb")

    def test_separate_services_are_set_up_and_recovered_as_the_page_says(self):
        # The section's blocks are indented, because they belong to numbered steps.
        setup = re.sub(r"(?m)^   ", "", section(SERVICES, "Servers on several machines"))
        backup = "\n".join(line for step in procedures.steps(OFFSITE, BACKUP) for line in step)

        output = self.run_isolated(
            # Each machine runs a volume, and store1 also runs the master.
            *(self.install(host) for host in HOSTS),
            self.blocks(setup, HOSTS),
            on("store1", """
                echo hello | larder put photos/a
                larder stat photos/a
                larder verify --deep"""),

            # Make an offsite copy and a backup of the index, and then store files that the backup lacks.
            on("store2", "set_up_copy"),
            on("store2", backup),
            on("store1", "scp store2:/var/backups/larder/index index.backup"),
            on("store1", STORE_FILES),

            # Swap a disk. mount_disk() stands for step 2.
            runbook("store2", SWAP, steps=[1], DIR=DIR, DISK="sv01"),
            self.mount_disk("store2", DIR + "/sv01"),
            runbook("store2", SWAP, steps=[3], DIR=DIR, DISK="sv01"),
            on("store2", "larder status"),
            on("store2", "run_night"),

            # Restore the index from the backup.
            restore_index(),
            on("store1", "larder verify"),

            # Replace a volume's machine, and rebuild the index. unplug() keeps /etc/larder in $TOP.
            self.unplug("store3", units="larder-volume"),
            self.install("store3"),
            on("store3", "cp -a $TOP/saved-store3/. /etc/larder"),
            refill_volume("store3"),
            rebuild_index(REBUILD_OPTIONS),
            on("store1", "larder verify"),

            # Replace the master's machine. Its new volume is empty, so the rebuild must skip that volume.
            self.unplug("store1", units="larder-master larder-volume"),
            self.install("store1"),
            on("store1", "chown -R larder: /var/lib/larder"),
            on("store1", "cp -a $TOP/saved-store1/. /etc/larder"),
            rebuild_index(REBUILD_OPTIONS + " --without store1:3001"),
            refill_volume("store1"),
            on("store1", "larder verify"),

            # The copy, the objects and the procedures for access keys still work.
            on("store2", "run_night"),
            on("store1", COMPARE_FILES),
            access_runbooks("/etc/larder")).stdout

        # `larder stat` has found one replica on each machine.
        machines_with_replica = re.findall(r"(store\d):3001/sv0[01] +there", output)
        self.assertCountEqual(machines_with_replica, HOSTS)

        # The backup has reported what it has saved.
        self.assertRegex(output, r"\n/var/backups/larder/index: \d+ keys?, [\d,]+ bytes, as of ")

        # The `larder verify` after the last status has found no problem.
        self.assertIn("\nready\n", output)
        after_last_status = output.rpartition("\nready\n")[2]
        self.assertIn("; all is well\n", after_last_status)

        # access_runbooks() prints 200 for a new access key, hello from a public bucket, and finally 403 for
        # the removed access key and 200 for its successor.
        self.assertRegex(output, r"(?s)\n200\n.*hello\n.*403\n200\n$")
