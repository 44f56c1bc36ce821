"""Follows the procedures of larder-disks(7), larder-failover(7) and larder-recovery(7) on simulated machines.

That includes the steps of larder-by-hand(7). test_production.py follows the procedures that are not here.
"""
import procedures
from machines import (BY_HAND, COMPARE_FILES, HOSTS, PRODUCTION, STORE_FILES, MachinesTest, on, runbook,
                      section)

DISKS, FAILOVER, RECOVERY = ("tools/manual/larder-%s.7.md" % name
                             for name in ("disks", "failover", "recovery"))
CONF = "/etc/larder/server.conf"
ONLY_DISK, FETCH = "Replace a machine's only disk", "Fetch the index from another machine"
TAKE_OVER, NO_INDEX = "Continue after losing two machines", "Recover when every index is lost"
GROW = "Grow from one machine to three"
STOP = "systemctl stop larder-server"


def await_status(host, phrase="any one machine fails"):
    """Returns a script that waits until the store is healthy, and its status has the phrase."""
    return on(host, f"until said=$(larder status) && [[ $said == *'{phrase}'* ]]; do sleep 0.2; done")


def await_down(host, machine):
    return on(host, f"until {{ larder status || true; }} | grep '^{machine}:3001 *down'; do sleep 0.2; done")


def restarting(host, heading, steps=None, **fill):
    """As runbook(), for a reader who repeats `larder status` while a master restarts."""
    return runbook(host, heading, steps, **fill,
                   **{"larder status": "until larder status >/dev/null; do sleep 0.2; done; larder status"})


class DisksPageTest(MachinesTest):
    SCRIPT_SECONDS = 480

    def install(self, host):
        return self.boot([host]) + self.blocks(section(PRODUCTION, "Step 2"), [host])

    def store(self, change="true"):
        """Returns a script that starts three machines, each after the command `change`, and stores files."""
        return ("".join(self.install(host) + on(host, change) for host in HOSTS)
                + self.blocks(section(PRODUCTION, "Step 3"), HOSTS) + await_status("store1")
                + on("store1", STORE_FILES))

    def test_disks_and_machines_come_and_go(self):
        one_disk, disk2 = f"sed -i 's|,/mnt/disk2.*||' {CONF}", {"MOUNT": "/mnt/disk2"}
        said = self.apart(
            self.store(one_disk) + runbook("store1", "Scrub before a planned replacement")
            + on("store2", f"sed -i '/^dir/s|$|,/mnt/disk2/larder|' {CONF}")
            + restarting("store2", "Add a disk", **disk2) + await_status("store2", "store2:3002")
            + runbook("store2", "Remove a disk", [1], **disk2) + on("store2", one_disk)
            + runbook("store2", "Remove a disk", [3, 4], **disk2) + await_status("store1")
            + runbook("store3", ONLY_DISK, [1], MOUNT="/mnt/disk1") + self.mount_disk("store3", "/mnt/disk1")
            + runbook("store3", ONLY_DISK, [2, 3, 4], MOUNT="/mnt/disk1") + await_status("store1")
            + "".join(on(host, f"sed -i '/^machines/s/$/,store5/' {CONF}") for host in HOSTS)
            + self.boot(["store5"]) + runbook("store5", "Add a machine", OTHER="store1")
            + await_status("store1", "store5:3001") + runbook("store1", "Zones and weights")
            + self.unplug("store5") + await_down("store1", "store5")
            + runbook("store1", "Give up a dead machine", MACHINE="store5")
            + await_status("store1") + on("store1", COMPARE_FILES + "; larder verify --deep"))
        for heading in ONLY_DISK, "Add a machine":
            procedures.assert_shown(BY_HAND, heading, said)
        procedures.assert_shown(DISKS, "Zones and weights", said)
        self.assertTrue(said.endswith("all is well\n"), said)

    def test_each_job_is_one_command(self):
        def follow(host, heading, steps=None, **fill):
            return runbook(host, heading, steps, DISKS, OTHER="store1", **fill)

        said = self.apart(
            self.boot(HOSTS) + on("store1", "apt install larder_; systemctl start larder-server")
            + on("store1", STORE_FILES) + follow("store1", GROW, [1]) + follow("store2", "Add a machine")
            + follow("store3", "Add a machine") + follow("store1", GROW, [3])
            + self.mount_disk("store2", "/mnt/disk3") + follow("store2", "Add a disk", MOUNT="/mnt/disk3")
            + follow("store2", "Replace a disk", [1], MOUNT="/mnt/disk1")
            + self.mount_disk("store2", "/mnt/disk1")
            + follow("store2", "Replace a disk", [3], MOUNT="/mnt/disk1")
            + follow("store2", "Remove a disk", MOUNT="/mnt/disk2")
            + follow("store1", "Replace a machine", [1],
                     **{"larder ok-to-stop MACHINE": "until larder ok-to-stop store3; do sleep 1; done"})
            + self.unplug("store3") + self.boot(["store3"]) + follow("store3", "Add a machine", [1])
            + follow("store3", "Replace a machine", [3], join="join --yes") + on("store3", COMPARE_FILES))
        for heading in (GROW, "Add a machine", "Replace a machine", "Add a disk", "Replace a disk",
                        "Remove a disk"):
            procedures.assert_shown(DISKS, heading, said)

    def test_indexes_and_machines_are_lost(self):
        old = "/mnt/disk2/larder"
        said = self.apart(
            self.store() + runbook("store3", FETCH, [1]) + await_status("store3")
            + runbook("store3", FETCH, [2])
            + "".join(on(host, STOP) for host in HOSTS)
            + "".join(on(host, "rm -r /mnt/disk1/larder/index") for host in HOSTS)
            + "".join(on(host, "systemctl start larder-server") for host in HOSTS)
            + runbook("store1", NO_INDEX, [1, 3]) + await_status("store1") + runbook("store1", NO_INDEX, [5])
            + runbook("store2", "A disk returns too late", DIR=old + "/volume", DISK=old)
            + runbook("store2", "Before you erase an old disk", DIRS=old + "/volume.old-*")
            + await_status("store1") + self.unplug("store2") + self.unplug("store3")
            + runbook("store1", TAKE_OVER, [1, 2, 3, 4], MACHINES="store2,store3")
            + "".join(runbook("store1", TAKE_OVER, [5], MACHINE=host) for host in HOSTS[1:])
            + runbook("store1", TAKE_OVER, [7]) + on("store1", COMPARE_FILES))
        procedures.assert_shown(RECOVERY, FETCH, said)
        procedures.assert_shown(FAILOVER, NO_INDEX, said)
        procedures.assert_shown(FAILOVER, TAKE_OVER, said.rpartition("The index is reconciled")[2])
