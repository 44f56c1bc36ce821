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
# This store listens only on loopback, as does one that an earlier release's package has created.
CREATE_OPEN_STORE = f"""
    install -d -o larder /var/lib/larder
    runuser -u larder -- larder server --setup-only --config {CONF}"""
# This registers an offsite copy at another site. Growing the store must warn that it is locked out.
ANNOUNCE_FAR_COPY = "curl -fsS -X PUT 'http://127.0.0.1:3000/admin/offsite?name=far&schedule=nightly'"


def await_status(host, phrase):
    """Returns a script that waits until the store is healthy, and its status has the phrase."""
    return on(host, f"until status=$(larder status) && [[ $status == *'{phrase}'* ]]; do sleep 0.2; done")


def await_failover(host):
    return await_status(host, "any one machine fails")


def await_down(host, *, machine):
    """Returns a script that waits until the status on `host` shows the machine's first volume as down."""
    return on(host, f"until {{ larder status || true; }} | grep '^{machine}:3001 *down'; do sleep 0.2; done")


class DisksPageTest(SimulatedMachinesTest):
    def three_machines(self, *, before_start="true"):
        """Returns a script that starts three machines with two disks each, and stores files.

        `before_start` is a command that each machine runs before its service starts.
        """
        return "".join([
            self.boot(HOSTS),
            by_hand.prepare(HOSTS),
            *(on(host, before_start) for host in HOSTS),
            by_hand.found_cluster(),
            await_failover("store1"),
            on("store1", STORE_FILES)])

    def assert_printed_in_order(self, output, texts):
        rest = output
        for text in texts:
            self.assertIn(text, rest)
            rest = rest.partition(text)[2]

    def test_disks_and_a_machine_are_added_and_removed_by_hand(self):
        use_only_the_first_disk = f"sed -i 's|,/mnt/disk2.*||' {CONF}"
        add_store5_to_machines = f"sed -i '/^machines/s/$/,store5/' {CONF}"

        output = self.run_isolated(
            self.three_machines(before_start=use_only_the_first_disk),
            on("store3", "set_up_copy"),
            by_hand.scrub("store1"),

            # Add, remove and replace a disk.
            by_hand.add_disk("store2", "/mnt/disk2"),
            await_status("store2", "store2:3002"),
            by_hand.remove_disk("store2", "/mnt/disk2"),
            await_failover("store1"),
            by_hand.replace_only_disk(self, "store3"),
            await_failover("store1"),

            # Add a fourth machine.
            *(on(host, add_store5_to_machines) for host in HOSTS),
            self.boot(["store5"]),
            by_hand.join("store5", other="store1"),
            await_status("store1", "store5:3001"),

            # The section on zones ends with a rebalance, after which a dry run must find nothing to move.
            runbook("store1", "Zones and weights"),
            on("store1", "larder rebalance --dry-run"),

            # The fourth machine dies, and is given up.
            self.unplug("store5"),
            await_down("store1", machine="store5"),
            runbook("store1", "Give up a dead machine", MACHINE="store5"),
            await_failover("store1"),

            # The offsite copy still works, and the objects are intact.
            on("store3", "run_night"),
            on("store1", COMPARE_FILES),
            on("store1", "larder verify --deep")).stdout

        self.assertRegex(output, r"\nChecked \d+ keys; 0 selected for moving\.\n")
        self.assertTrue(output.endswith("all is well\n"), output)

    def test_each_job_is_one_command(self):
        def follow(host, heading, steps=None, **replacements):
            """In the page's commands, OTHER is a machine that already belongs to the store."""
            return runbook(host, heading, steps, OTHER="store1", **replacements)

        show_warnings = {">/dev/null": "2>&1 >/dev/null"}
        wait_until_ok_to_stop = {
            "larder ok-to-stop MACHINE": "until larder ok-to-stop store3; do sleep 1; done"}

        output = self.run_isolated(
            # The store begins on store1, with one offsite copy there and another at a far site.
            self.boot(HOSTS),
            on("store1", "apt install larder_"),
            on("store1", CREATE_OPEN_STORE),
            on("store1", START),
            on("store1", STORE_FILES),
            on("store1", "set_up_copy"),
            on("store1", ANNOUNCE_FAR_COPY),

            # Grow to three machines.
            follow("store1", GROW, **show_warnings),
            on("store1", "run_night"),
            follow("store2", "Add a machine"),
            follow("store3", "Add a machine"),
            on("store1", "larder rebalance"),
            on("store1", "larder status"),

            # Add, replace and remove a disk.
            self.mount_disk("store2", "/mnt/disk3"),
            follow("store2", "Add a disk", MOUNT="/mnt/disk3"),
            # Step 2 unmounts the old disk, and step 4 fills the new one.
            follow("store2", "Replace a disk", steps=[2], MOUNT="/mnt/disk1"),
            self.mount_disk("store2", "/mnt/disk1"),
            follow("store2", "Replace a disk", steps=[4], MOUNT="/mnt/disk1"),
            follow("store2", "Remove a disk", MOUNT="/mnt/disk2"),

            # Replace store3. The script has no terminal on which to confirm that, so it adds --yes.
            follow("store1", "Replace a machine", steps=[1], **wait_until_ok_to_stop),
            self.unplug("store3"),
            self.boot(["store3"]),
            follow("store3", "Add a machine", join="join --yes"),
            on("store3", COMPARE_FILES),
            on("store1", "run_night")).stdout

        self.assert_printed_in_order(output, [
            # The store has grown.
            "copies are locked out, unless they run on a machine of the store: far.",
            "Done: /mnt/disk2/larder is up, as the volume store3:3002.",
            "\navailability: the store stays available if any one machine fails\n",
            # A disk was added.
            "Done: /mnt/disk3/larder is up, as the volume store2:3003.",
            # A disk was replaced.
            "Done: /mnt/disk1/larder is up, as the volume store2:3001.",
            "Do not erase an old disk yet.",
            # A disk was removed.
            "Done: /mnt/disk2/larder is removed, and every object has its replicas.",
            "You may erase that directory on store2.",
            # store3 was replaced.
            "The store knows this machine as store3. Its old disks will be given up",
            "Availability: the store stays available if any one machine fails.",
            "Do not erase an old disk yet."])

    def test_two_lost_machines_are_given_up(self):
        output = self.run_isolated(
            self.three_machines(),
            on("store1", "set_up_copy"),
            self.unplug("store2"),
            self.unplug("store3"),

            # store1 becomes the sole master. Its two disks can keep only two replicas.
            runbook("store1", "Take over", **{"take-over": "take-over --yes"}),
            on("store1", "larder config set --yes replicas 2"),

            # Give up the other machines.
            on("store1", "larder remove-volume --lost store2"),
            runbook("store1", "Give up a dead machine", MACHINE="store3"),
            on("store1", "larder status"),
            on("store1", COMPARE_FILES),
            on("store1", "run_night")).stdout

        after_takeover = output.rpartition("The index is reconciled")[2]
        self.assertRegex(after_takeover, r"(?s)\nready\n.*with 2 replicas")
