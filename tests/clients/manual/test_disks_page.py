"""Follows the procedures of larder-disks(7) and larder-failover(7) on simulated machines.

That includes the steps of larder-by-hand(7). test_production.py follows the procedures that are not here.

on(HOST, ...) runs shell commands on a machine, and the test fails at the first that fails. runbook(HOST,
HEADING) runs the commands of a section of the manual, or of the listed steps. Its keywords replace text in
those commands. set_up_copy sets up a nightly offsite copy, and run_night checks that it still works.
STORE_FILES uploads a folder, and COMPARE_FILES checks it.
"""
import by_hand
from simulated_machines import COMPARE_FILES, HOSTS, START, STORE_FILES, SimulatedMachinesTest, on, runbook

CONF = "/etc/larder/server.conf"
GROW = "Grow from one machine to three"
# This registers an offsite copy at another site. Growing the store must warn that it is locked out.
ANNOUNCE_FAR_COPY = "curl -fsS -X PUT 'http://127.0.0.1:3000/admin/offsite?name=far&schedule=nightly'"


def await_status(host, phrase="any one machine fails"):
    """Returns a script that waits until the store is healthy, and its status has the phrase."""
    return on(host, f"until said=$(larder status) && [[ $said == *'{phrase}'* ]]; do sleep 0.2; done")


def await_down(host, machine):
    return on(host, f"until {{ larder status || true; }} | grep '^{machine}:3001 *down'; do sleep 0.2; done")


class DisksPageTest(SimulatedMachinesTest):
    def three_machines(self, change="true"):
        """Returns a script that starts three machines, each after the command `change`, and stores files."""
        return (self.boot(HOSTS) + by_hand.prepare(HOSTS) + "".join(on(host, change) for host in HOSTS)
                + by_hand.found_cluster() + await_status("store1") + on("store1", STORE_FILES))

    def test_disks_and_machines_come_and_go(self):
        said = self.run_isolated(
            # Each machine begins with only its first disk.
            self.three_machines(f"sed -i 's|,/mnt/disk2.*||' {CONF}"),
            on("store3", "set_up_copy"),
            by_hand.scrub("store1"),

            # Add, remove and replace a disk.
            by_hand.add_disk("store2", "/mnt/disk2"),
            await_status("store2", "store2:3002"),
            by_hand.remove_disk("store2", "/mnt/disk2"),
            await_status("store1"),
            by_hand.replace_only_disk(self, "store3"),
            await_status("store1"),

            # Add a fourth machine, and give it up when it dies.
            *(on(host, f"sed -i '/^machines/s/$/,store5/' {CONF}") for host in HOSTS),
            self.boot(["store5"]),
            by_hand.join("store5", "store1"),
            await_status("store1", "store5:3001"),
            runbook("store1", "Zones and weights"),
            on("store1", "larder rebalance --dry-run"),
            self.unplug("store5"),
            await_down("store1", "store5"),
            runbook("store1", "Give up a dead machine", MACHINE="store5"),
            await_status("store1"),
            on("store3", "run_night"),
            on("store1", COMPARE_FILES + "; larder verify --deep")).stdout
        self.assertRegex(said, r"\nChecked \d+ keys; 0 selected for moving\.\n")
        self.assertTrue(said.endswith("all is well\n"), said)

    def test_each_job_is_one_command(self):
        def follow(host, heading, steps=None, **fill):
            return runbook(host, heading, steps, OTHER="store1", **fill)

        said = self.run_isolated(
            self.boot(HOSTS),
            on("store1", "apt install larder_; " + START),
            on("store1", STORE_FILES),
            on("store1", "set_up_copy; " + ANNOUNCE_FAR_COPY),

            # Grow to three machines.
            follow("store1", GROW, **{">/dev/null": "2>&1 >/dev/null"}),
            on("store1", "run_night"),
            follow("store2", "Add a machine"),
            follow("store3", "Add a machine"),
            on("store1", "larder rebalance; larder status"),

            # Add, replace and remove a disk.
            self.mount_disk("store2", "/mnt/disk3"),
            follow("store2", "Add a disk", MOUNT="/mnt/disk3"),
            # Step 2 unmounts the old disk, and step 4 fills the new one.
            follow("store2", "Replace a disk", [2], MOUNT="/mnt/disk1"),
            self.mount_disk("store2", "/mnt/disk1"),
            follow("store2", "Replace a disk", [4], MOUNT="/mnt/disk1"),
            follow("store2", "Remove a disk", MOUNT="/mnt/disk2"),

            # Replace store3.
            follow("store1", "Replace a machine", [1],
                   **{"larder ok-to-stop MACHINE": "until larder ok-to-stop store3; do sleep 1; done"}),
            self.unplug("store3"),
            self.boot(["store3"]),
            follow("store3", "Add a machine", join="join --yes"),
            on("store3", COMPARE_FILES),
            on("store1", "run_night")).stdout

        # The commands have printed these texts, in this order.
        rest = said
        for text in ("copies are locked out, unless they run on a machine of the store: far.",
                     "Done: /mnt/disk2/larder is up, as the volume store3:3002.",
                     "\navailability: the store stays available if any one machine fails\n",
                     "Done: /mnt/disk3/larder is up, as the volume store2:3003.",
                     "Done: /mnt/disk1/larder is up, as the volume store2:3001.",
                     "Do not erase an old disk yet.",
                     "Done: /mnt/disk2/larder is removed, and every object has its replicas.",
                     "You may erase that directory on store2.",
                     "The store knows this machine as store3. Its old disks will be given up",
                     "Availability: the store stays available if any one machine fails.",
                     "Do not erase an old disk yet."):
            self.assertIn(text, rest)
            rest = rest.partition(text)[2]

    def test_two_lost_machines_are_given_up(self):
        said = self.run_isolated(
            self.three_machines(),
            on("store1", "set_up_copy"),
            self.unplug("store2"),
            self.unplug("store3"),
            runbook("store1", "Take over", **{"take-over": "take-over --yes"}),
            on("store1", "larder config set --yes replicas 2"),
            on("store1", "larder remove-volume --lost store2"),
            runbook("store1", "Give up a dead machine", MACHINE="store3"),
            on("store1", "larder status; " + COMPARE_FILES),
            on("store1", "run_night --no-deletion")).stdout  # A takeover makes the copy withhold deletions.
        self.assertRegex(said.rpartition("The index is reconciled")[2], r"(?s)\nready\n.*with 2 replicas")
