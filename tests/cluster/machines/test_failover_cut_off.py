"""Machines that were only cut off during a takeover give way as soon as the survivor reaches them.

In a takeover, `larder server --sole-master` continues the store from one machine's index. The status calls
that index "restored" until `larder verify --repair` has reconciled it with the disks. A machine gives way
when it abandons its own state for the survivor's. If its volume has writes that the survivor lacks, the
volume is set aside, that is, renamed to volume.old-TIME.

start_cluster() starts three machines, each with the disk "a", and stores /photos/0 to /photos/4.
change_store() adds, replaces and deletes objects, and write_apart() makes conflicting changes on the other
side. assert_unchanged() checks that a machine serves only the changes of change_store(). snapshot() stops a
machine and copies its disk. The roster is the store's list of its machines.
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

# The first two machines, and their volumes.
LOST_HOSTS = ("10.9.0.1", "10.9.0.2")
LOST_VOLUMES = ("10.9.0.1:3001", "10.9.0.2:3001")


def begin_partition(survivor):
    ip([f"route add blackhole {host}" for host in LOST_HOSTS], survivor.prefix)


def end_partition(survivor):
    ip([f"route del blackhole {host}" for host in LOST_HOSTS], survivor.prefix)


def take_over(survivor):
    """Restarts the survivor as the sole master, and reconciles its index without the lost volumes."""
    survivor.stop()
    survivor.launch("a", "--sole-master", "--replicas", "1")
    wait_for("the survivor's master runs", lambda: status(survivor).get("restored"),
             every=0.1, ignoring=OSError)

    def try_to_reconcile():
        survivor.run_larder("verify", "--repair", "--without", ",".join(LOST_VOLUMES), exit_status=ANY)
        return not status(survivor)["restored"]

    wait_for("the index is reconciled", try_to_reconcile, every=0.1, ignoring=OSError)


@real_timeouts
class CutOff(SnapshotTest):
    @has_speed_limit
    def test_the_volumes_are_still_part_of_the_store(self):
        first, second, third = self.start_cluster()

        # Both sides accept writes during the partition.
        begin_partition(third)
        take_over(third)
        self.write_apart(first)
        self.assert_serves(third)
        self.change_store(third)

        # When it ends, the other two machines give way.
        end_partition(third)
        began = time.monotonic()
        for machine in (first, second):
            machine.await_output(GAVE_WAY)
        speed_limit("seconds until both machines give way", time.monotonic() - began, limit=4)

        # They rejoin the cluster, and serve the survivor's state.
        self.await_returned(first, second)
        self.await_cluster(first, second, third)
        for machine in (first, second):
            self.assert_set_aside(machine)
            self.assert_unchanged(machine)

    @unittest.skipUnless(os.environ.get("SOAK"), "runs in `make soak`")
    def test_a_machine_that_was_given_up_gives_way_although_it_knows_no_peer(self):
        first, second, third = self.new_hosts(3)
        original_objects = objects(5)

        # The first machine gets a snapshot before the others join.
        self.found_store(first)
        self.stored = self.fill(first, dict(original_objects))
        self.snapshot(first, "alone")
        first.start("a", "--listen", "0.0.0.0")
        self.join(second, first)
        self.join(third, first)
        self.await_cluster(first, second, third)
        self.await_replicas(third, disks=["a"], keys=self.stored)

        # The third machine takes over, and gives up the other two.
        first.stop()
        second.stop()
        begin_partition(third)
        take_over(third)
        for volume in LOST_VOLUMES:
            third.run_larder("remove-volume", "--lost", volume)
        wait_for("the machines have left the roster", lambda: len(roster(third)["machines"]) == 1,
                 ignoring=OSError)
        self.change_store(third)

        # The first returns from a snapshot in which it was alone. It gives way, and keeps its files.
        end_partition(third)
        self.restore(first, "alone")
        first.launch("a", "--listen", "0.0.0.0")
        first.await_output(GAVE_WAY)
        self.assertNotIn("master", first.parts())  # These are the programs that the machine runs.
        self.assert_unchanged(third)
        self.assertEqual(first.holds("a", original_objects), set(original_objects))
