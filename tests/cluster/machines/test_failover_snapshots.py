"""A machine that is restored from a snapshot, or wiped, never becomes a second store unnoticed.

A machine gives way when it abandons its outdated state for the store's. If its volume has writes that the
store lacks, the volume is set aside, that is, renamed to volume.old-TIME. The status calls an index
"restored" while the master distrusts it. The roster is the store's list of its machines. A roster outranks
any roster with a lower number `log`. A machine has a seat if it runs one of the three members of etcd.

snapshot() stops a machine and copies its disk "a", and restore() puts that copy back. change_store() adds
/later/*, replaces /photos/1 and deletes /photos/0. write_apart() makes conflicting changes, and
assert_unchanged() checks that a machine serves only those of change_store(). add_key() creates the access key
"leaked", and assert_revoked() checks that it is refused. `self.stored` has the objects that the store must
have. assert_serves() writes one more object through a machine, and reads them all back.
"""
import os
import signal
import time
import unittest

from command_runner import ANY
from failover import roster, seats, status
from harness import fetch
from snapshots import GAVE_WAY, SnapshotTest
from supervised import objects, wipe
from timing import has_speed_limit, real_timeouts, speed_limit
from waiting import wait_for


def reconcile(machine, *options):
    """Repeats `larder verify --repair` until the master trusts its index again."""
    def attempt():
        machine.run_larder("verify", "--repair", *options, exit_status=ANY)
        return not status(machine)["restored"]

    wait_for("the index is reconciled", attempt, every=0.1, ignoring=OSError)


def start_without_token(machine):
    """The machine continues the store on its disk, and creates a store only if the disk has none."""
    machine.start("a", "--listen", "0.0.0.0")


class Snapshots(SnapshotTest):
    def found_store_with_snapshots(self, machine):
        """Creates a store with five objects and the access key "leaked". Takes two snapshots: "new" from
        before the first start, and "alone" with those contents."""
        machine.run("a", "--listen", "0.0.0.0", "--setup-only")
        self.snapshot(machine, "new")

        start_without_token(machine)
        self.stored = self.fill(machine, objects(5))
        self.add_key(machine)
        self.snapshot(machine, "alone")

        start_without_token(machine)

    def test_two_machines_are_restored_and_the_third_has_the_later_changes(self):
        """Follows larder-recovery(7), 'Two machines were restored from snapshots'."""
        machines = self.start_cluster()
        first, second, third = machines

        # The first two machines get snapshots, in which /photos/3 has been overwritten.
        self.soon(lambda: first.request("PUT", "/photos/3", b"in the snapshots"), 201)
        for machine in machines:
            machine.catch_up()
        for machine in (first, second):
            machine.stop()
            self.snapshot(machine, "old")
        first.launch("a")
        second.start("a")
        first.await_banner()
        self.await_cluster(*machines)

        # The store changes.
        self.change_store(third)
        # The new object may get a lower generation (version number) than the one in the snapshots.
        third.settle()
        self.soon(lambda: third.request("DELETE", "/photos/3"), 204)
        self.stored |= self.fill(third, {"/photos/3": b"stored again"})
        third.settle()
        # The file of the overwritten /photos/1 has another name, which await_replicas() would miss.
        self.await_replicas(third, disks=["a"], keys=set(self.stored) - {"/photos/1"})

        # The first two machines are restored from their snapshots.
        for machine in machines:
            machine.stop()
        for machine in (first, second):
            self.restore(machine, "old")

        # The third machine takes over.
        third.run("a", "--setup-only", "--sole-master")
        third.launch("a")
        wait_for("the third machine's master runs", lambda: status(third).get("restored"),
                 every=0.1, ignoring=OSError)
        reconcile(third, "--without", "10.9.0.1:3001,10.9.0.2:3001")

        # The restored machines give way, and nothing of their snapshots comes back.
        for machine in (first, second):
            machine.launch("a")
        self.await_returned(first, second)
        self.await_cluster(*machines)
        third.run_larder("verify", "--repair", exit_status=ANY)
        for machine in machines:
            self.assert_unchanged(machine)

    @real_timeouts
    @has_speed_limit
    def test_the_first_machine_gives_way_whenever_it_returns_from_before_the_cluster(self):
        machines = self.new_hosts(3)
        first, second, third = machines

        # After the snapshots, the store grows, changes its objects, and revokes an access key.
        self.found_store_with_snapshots(first)
        for machine in (second, third):
            self.join(machine, first)
        self.await_cluster(*machines)
        for machine in machines:
            self.await_replicas(machine, disks=["a"], keys=self.stored)
        self.change_store(second)
        second.run_larder("key", "remove", "leaked")

        # The first machine is restored, and the others tell it so before its master starts.
        first.stop()
        self.assert_serves(second)
        self.restore(first, "alone")
        start_without_token(first)
        self.await_cluster(*machines)
        self.await_returned(first)
        # Whether the others are in time depends on their speed, so only `make bench` requires it.
        set_aside = list((first / "a").glob("volume.old-*"))
        speed_limit("volumes that the snapshot claimed", len(set_aside), limit=1)
        self.assert_unchanged(first)
        self.assert_revoked(first)

        # It is restored again, and serves as a store of its own until its network comes up.
        self.restore(first, "alone")
        self.disconnect(first)
        self.assert_serves(second)
        start_without_token(first)
        first.run_larder("put", "apart", data=b"apart")
        first.run_larder("rm", "photos/2")
        self.reconnect(first)
        began = time.monotonic()
        first.await_output(GAVE_WAY)
        speed_limit("seconds until the snapshot gives way", time.monotonic() - began, limit=4)
        self.await_cluster(*machines)
        self.assert_set_aside(first)
        # The file of the overwritten /photos/1 may have another name, which await_replicas() would miss.
        self.await_replicas(first, disks=["a"], keys=set(self.stored) - {"/photos/1"})
        self.assert_unchanged(first)

        # It is restored, and starts before the others. Their leader must not conclude from its disk that a
        # newer index exists.
        for machine in machines:
            machine.stop()
        self.restore(first, "alone")
        start_without_token(first)
        self.write_apart(first)
        second.launch("a")
        first.await_output(GAVE_WAY)
        third.start("a")
        second.await_banner()
        self.await_cluster(*machines)
        self.assert_set_aside(first)
        for machine in machines:
            self.assert_unchanged(machine)
            self.assert_revoked(machine)

        # It again starts before the others, but their leader sees its disk before it has heard of the
        # cluster. Its supervisor is paused and its master is killed, so that only its volume responds.
        for machine in machines:
            machine.stop()
        self.restore(first, "alone")
        start_without_token(first)
        self.write_apart(first)
        first.server.pause()
        try:
            os.kill(first.parts()["master"], signal.SIGKILL)
            for machine in (second, third):
                machine.launch("a")
            for machine in (second, third):
                machine.await_banner()
            self.assert_unchanged(second)
        finally:
            first.server.resume()
        self.await_cluster(*machines)
        self.assert_set_aside(first)

        # A snapshot without a roster creates one, which must not outrank that of the store.
        log_of_store = roster(second)["log"]
        self.restore(first, "new")
        self.disconnect(first)
        start_without_token(first)
        self.assertLess(roster(first)["log"], log_of_store)
        self.reconnect(first)
        first.await_output(GAVE_WAY)
        self.assert_unchanged(second)
        self.assertEqual(roster(second)["log"], log_of_store)

    def test_a_sole_master_returns_from_before_the_second_machine(self):
        first, second = self.new_hosts(2)

        # After the snapshot, a second machine joins, and gets the old objects and some new ones.
        self.found_store_with_snapshots(first)
        self.join(second, first)
        self.await_replicas(second, disks=["a"], keys=self.stored)
        self.stored |= self.fill(first, objects(3, "/later/"))
        self.await_replicas(second, disks=["a"], keys=self.stored)

        # A client cannot replace the roster.
        self.expect(fetch("PUT", f"https://{first.host}:3001/admin/roster", b"{}"), 403)

        # The machine notices that its snapshot is outdated, and refuses writes and the newer keys.
        self.restore(first, "alone")
        first.launch("a", "--listen", "0.0.0.0")
        first.await_output("is older than the store")
        first.await_banner()
        wait_for("the master has restarted for two disks", lambda: status(first).get("replicas") == 2,
                 every=0.1, ignoring=OSError)
        self.assertTrue(status(first)["restored"])
        self.expect(first.request("GET", "/later/0"), 503)
        self.expect(first.request("PUT", "/apart", b"apart"), 503)

        # The repair recovers all objects.
        wait_for("the second volume is known", lambda: len(first.volumes()) == 2, every=0.1, ignoring=OSError)
        reconcile(first)
        self.assert_serves(first)

    @real_timeouts
    def test_a_wiped_machine_is_named_as_another_store(self):
        first, second, third = self.start_cluster()

        # The wiped machine creates a new store by mistake. The others say so, and do not blame TLS.
        first.stop()
        wipe(first / "a")
        start_without_token(first)
        wait_for("the status names the other store",
                 lambda: "another store responds" in second.run_larder("status", exit_status=ANY).stdout,
                 every=0.1)
        self.assertNotIn("--tls-ca", second.run_larder("status", exit_status=ANY).output)
        self.assertNotIn("--tls-ca", second.output() + third.output())

        # It rejoins as its own replacement.
        first.stop()
        wipe(first / "a")
        self.join(first, second, "--replace", "a")
        self.await_cluster(first, second, third)
        self.assert_serves(first)

    @unittest.skipUnless(os.environ.get("SOAK"), "runs in `make soak`")
    @real_timeouts
    def test_snapshots_from_before_a_seat_moved_and_the_cluster_dissolved_undo_nothing(self):
        machines = self.new_hosts(4)
        for machine in machines:
            machine.more["master"].append("--down-after=15s")
        first, second, third, fourth = self.start_cluster(*machines)

        # Two machines get snapshots while they have seats, and then the store changes.
        for machine in (first, second):
            self.snapshot(machine, "seated")
            machine.start("a")
            self.await_cluster(*machines)
        self.change_store(third)

        # The second machine returns from a snapshot in which it still had its seat.
        second.stop()
        wait_for("the seat has moved", lambda: fourth.host in seats(third), ignoring=OSError)
        self.await_cluster(first, third, fourth)
        self.restore(second, "seated")
        second.start("a")
        self.await_cluster(*machines)
        self.assert_unchanged(second)

        # It returns from that snapshot again after the cluster has dissolved.
        fourth.restart("a", "--no-failover")
        self.await_sole(*machines)
        # A machine that returns while the cluster is still dissolving just follows, and gives up nothing.
        # It asks the master, whose index gets the new roster later than the other machines do.
        wait_for("the cluster has dissolved", lambda: first.admin("machines")["mode"] == "single",
                 every=0.1, ignoring=OSError)
        self.restore(second, "seated")
        second.start("a")
        self.await_sole(*machines)
        self.await_returned(second)
        self.assert_unchanged(first)

        # The sole master notices that its own snapshot is outdated.
        self.restore(first, "seated")
        first.launch("a", "--listen", "0.0.0.0")
        first.await_output("is older than the store")
        first.await_banner()
        self.expect(first.request("GET", "/later/0"), 503)
        self.expect(first.request("PUT", "/apart", b"apart"), 503)
