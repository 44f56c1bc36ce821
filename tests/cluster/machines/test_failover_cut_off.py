"""Machines that were only cut off during a takeover give way as soon as the survivor reaches them.

In a takeover, `larder server --sole-master` continues the store from one machine's index. The status calls
that index "restored" until `larder verify --repair` has reconciled it with the disks. A machine gives way
when it abandons its own state for the survivor's. If its volume has writes that the survivor lacks, the
volume is set aside, that is, renamed to volume.old-TIME.

change_store() adds, replaces and deletes objects, and write_apart() makes conflicting changes on the other
side. assert_unchanged() checks that a machine serves only the changes of change_store(). found_store() creates a
store on a machine's disk "a", and join() adds a machine. snapshot() stops a machine and copies its disk, and
found_store() also restarts it. holds() returns the keys of which a disk has a replica.
"""
import os
import time
import unittest

from command_runner import ANY
from failover import roster, status
from namespaces import ip
from snapshots import GAVE_WAY, SnapshotTest
from supervised import objects
from timing import has_speed_limit, real_timeouts, speed_limit
from waiting import wait_for

# The volumes of the first two machines.
LOST = ("10.9.0.1:3001", "10.9.0.2:3001")


@real_timeouts
class CutOff(SnapshotTest):
    def take_over(self, survivor):
        """Cuts the survivor off from the other machines, and makes it the sole master."""
        ip([f"route add blackhole {volume.partition(':')[0]}" for volume in LOST], survivor.prefix)
        survivor.stop()
        survivor.launch("a", "--sole-master", "--replicas", "1")
        wait_for("the survivor's master runs", lambda: status(survivor).get("restored"),
                 every=0.1, ignoring=OSError)

        def reconcile():
            survivor.run_larder("verify", "--repair", "--without", ",".join(LOST), exit_status=ANY)
            return not status(survivor)["restored"]

        wait_for("the index is reconciled", reconcile, every=0.1, ignoring=OSError)

    def end_partition(self, survivor):
        ip([f"route del blackhole {volume.partition(':')[0]}" for volume in LOST], survivor.prefix)

    @has_speed_limit
    def test_the_volumes_are_still_part_of_the_store(self):
        first, second, third = machines = self.start_cluster()

        # Both sides accept writes during the partition.
        self.take_over(third)
        self.write_apart(first)
        self.assert_serves(third)
        self.change_store(third)

        # When it ends, the other two machines give way.
        self.end_partition(third)
        began = time.monotonic()
        for machine in (first, second):
            machine.await_output(GAVE_WAY)
        speed_limit("seconds until both machines give way", time.monotonic() - began, 4)

        # They rejoin the cluster, and serve the survivor's state.
        self.await_returned(first, second)
        self.await_cluster(*machines)
        for machine in (first, second):
            self.assert_set_aside(machine)
            self.assert_unchanged(machine)

    @unittest.skipUnless(os.environ.get("SOAK"), "runs in `make soak`")
    def test_a_machine_that_was_given_up_knows_nobody(self):
        first, second, third = machines = self.new_hosts(3)
        self.found_store(first)
        self.stored = self.fill(first, objects(5))
        self.snapshot(first, "alone")
        self.found_store(first)
        for machine in (second, third):
            self.join(machine, first)
        self.await_cluster(*machines)
        self.await_replicas(third, "a", self.stored)

        # The third machine takes over, and gives up the other two.
        first.stop()
        second.stop()
        self.take_over(third)
        for volume in LOST:
            third.run_larder("remove-volume", "--lost", volume)
        wait_for("the machines have left the roster", lambda: len(roster(third)["machines"]) == 1,
                 ignoring=OSError)
        self.change_store(third)

        # The first returns from a snapshot in which it was alone. It gives way, and keeps its files.
        self.end_partition(third)
        self.restore(first, "alone")
        first.launch("a", "--listen", "0.0.0.0")
        first.await_output(GAVE_WAY)
        self.assertNotIn("master", first.parts())
        self.assert_unchanged(third)
        self.assertEqual(first.holds("a", objects(5)), set(objects(5)))
