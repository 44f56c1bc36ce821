"""The readiness probe, /admin/ready?serving, passes only when an orchestrator may wipe the next machine.

At least one machine always passes, so that the store stays in service.
If no other machine passes, the leader "stands in": it passes although objects are at risk. An object is at
risk if it would be lost with one more machine. A machine has a seat if it runs one of the three members of
etcd.

The machines run like the pods of the Helm chart, each with the disk "a". `self.pods` has those that launch()
lists in --machines. install() sets that list and starts a store. await_probe() waits until the machines pass
at the same time. holds() returns the keys of which a disk has a replica. `machine.more` has further options
for a machine's master and volume servers. `self.stored` has the objects that the store must have.
assert_serves() writes one more object through a machine, and reads them all back.
"""
import contextlib
import os
import signal
import time
import unittest
from functools import partial

from failover import status
from harness import fetch, file_path
from namespaces import ip
from orchestrated import OrchestratedTest, passes, probe
from supervised import objects
from timing import real_timeouts
from waiting import wait_for

FULL = ["--reserve=1000T"]  # With this option, a volume has no usable space.
LEAD_SECONDS = 20  # A master must have been the leader for this long before it stands in (LEAD_MS).
KUBERNETES_LAG = 18  # The seconds that Kubernetes may need to notice that a machine no longer passes.


def remove_replicas(key, *machines):
    for machine in machines:
        os.remove(f"{machine / 'a'}/volume{file_path(key)}")


@contextlib.contextmanager
def frozen(machine, part):
    """Stops one of the machine's programs: "master", or the volume server of a disk such as "a"."""
    pid = machine.parts()[part]
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def hanging_disk(machine):
    """Freezes the machine's volume server. Every master has noticed that when the block begins."""
    def sees_a_volume_down(peer):
        return any(volume["state"] == "down" for volume in peer.volumes())

    with frozen(machine, "a"):
        for peer in machine.peers:
            wait_for("the volume is down", partial(sees_a_volume_down, peer), every=0.1, ignoring=OSError)
        yield


def reports_risk(machine):
    return "would be lost with one more machine" in probe(machine)[1]


def await_risk(machine):
    wait_for(f"{machine.host} fails the probe, because objects are at risk", lambda: reports_risk(machine),
             every=0.1)


def passing(machines):
    return [machine for machine in machines if passes(machine)]


def reporting_risk(machines):
    return [machine for machine in machines if reports_risk(machine)]


@real_timeouts
class Probe(OrchestratedTest):
    def store_and_settle(self, stored):
        """Stores the objects, waits until no work on them is queued, and returns them."""
        self.fill(self.pods[0], stored)
        self.pods[0].settle()
        return stored

    def await_first_repair(self):
        """A new store requests a repair, which starts late, and would restore what a test removes."""
        def has_ended(machine):
            if "needs_rebalance" in machine.record():
                return False
            page = status(machine)
            return page and page["repair"]["rounds"] and not page["sweep"]["running"]

        wait_for("the leader has run the repair", lambda: any(map(has_ended, self.pods)), every=0.2)

    def assert_held_up(self, machine):
        """Checks that the machine runs, but fails the probe because objects are at risk."""
        def is_held_up():
            code, text = probe(machine)
            self.assertNotEqual(code, 200)
            return "would be lost with one more machine" in text

        wait_for(f"{machine.host} says why it is not ready", is_held_up, every=0.1)
        self.expect(fetch("GET", machine.url + "/admin/health"), 200)

    def test_the_machines_can_be_wiped_in_turn(self):
        first, _, third = self.install(self.new_pods(3))
        self.stored = self.store_and_settle(objects(100))

        # One more object is unlinked (hidden, but not deleted), and another loses all its replicas.
        self.store_and_settle({"/lost": b"lost", "/unlinked": b"unlinked"})
        self.soon(lambda: first.request("UNLINK", "/unlinked"), 204)
        remove_replicas("/lost", *self.pods)
        older_keys = {*self.stored, "/unlinked"}

        # Neither a lost object nor writes that a machine has missed block the probe.
        third.stop()
        self.stored |= self.fill(first, objects(13, "/meanwhile/"))
        self.launch(third)
        self.await_probe(*self.pods)

        # Whenever the probe passes, the wiped machine has all older objects again, including the unlinked
        # one.
        for machine in self.pods:
            self.restart_with_empty_disks(machine)
            self.await_probe(*self.pods)
            self.assertEqual(machine.holds("a", older_keys), older_keys)
        self.assert_serves(first)

    def test_full_disks(self):
        first, second, third = self.install(self.new_pods(3))
        stored = self.store_and_settle(objects(5))

        # One machine is wiped, and has no space to be refilled. All pass, because two still have every
        # object.
        third.more["volume"] = FULL
        self.restart_with_empty_disks(third)
        self.await_probe(*self.pods)

        # With a second empty machine, only the machine with the objects passes.
        second.more["volume"] = FULL
        self.restart_with_empty_disks(second)
        self.assert_held_up(second)
        await_risk(third)
        self.await_probe(first)

        # The only source hangs. It may return, so its objects count as at risk, and not as lost.
        with hanging_disk(first):
            first.await_output("would be lost with one more machine")
            wait_for("only the leader may pass", lambda: len(reporting_risk(self.pods)) >= 2, every=0.1)

        # All pass again once one machine has space to be refilled.
        second.more["volume"] = []
        self.restart(second)
        self.await_probe(*self.pods)
        self.assertEqual(second.holds("a", stored), set(stored))

    def test_a_machine_fails_the_probe_again_when_its_disk_hangs(self):
        """With two replicas, any failure leaves objects on one machine. Only the failed one reports that."""
        machines = self.new_pods(3)
        for machine in machines:
            machine.options = ["--replicas=2"]
        first, second, third = self.install(machines)
        self.store_and_settle(objects(30))

        with hanging_disk(second):
            await_risk(second)
            self.await_probe(first, third)

            # A leader might have stood in while this master was frozen, so the master must then check all
            # objects again, and not only those on its own machine.
            with frozen(third, "master"):
                time.sleep(LEAD_SECONDS)
            await_risk(third)

        self.await_probe(*self.pods)

    def test_the_followers_report_for_machines_without_a_seat_that_are_gone(self):
        """The fourth and fifth machines report their own faults. After `kubectl scale` has removed them, the
        remaining followers report for them."""
        machines = self.new_pods(5)
        seated = self.install(machines[:3])
        fourth, fifth = machines[3:]
        self.pods = machines
        self.launch(fourth, fifth)
        fourth.await_banner()
        fifth.await_banner()
        self.await_cluster(*machines)
        self.store_and_settle(objects(150))
        self.await_probe(*machines)

        # If the disks of the two later machines hang, only those machines fail the probe.
        with frozen(fourth, "a"), frozen(fifth, "a"):
            await_risk(fourth)
            await_risk(fifth)
            self.await_probe(*seated)

        # If they are gone, two of the remaining machines fail in their place.
        fourth.stop()
        fifth.stop()
        wait_for("only one machine passes", lambda: len(reporting_risk(seated)) == 2 and passing(seated),
                 every=0.2)

        # One machine still passes after the leader has stopped.
        leader = passing(seated)[0]
        leader.stop()
        wait_for("the next leader passes", lambda: passing(seated), every=0.2)

        self.launch(leader, fourth, fifth)
        self.await_probe(*machines)

    def test_a_machine_fails_the_probe_until_its_volume_is_registered(self):
        """The store knows no volume at the machine's new address until it has reached one there."""
        *others, third = self.install(self.new_pods(3))
        third.stop()
        self.move(third, "10.9.0.77")

        # While the others cannot reach its volume, the machine fails the probe.
        rule = f"to {third.host} dport 3001 prohibit"
        for machine in others:
            ip(["rule add " + rule], machine.prefix)
        self.launch(third)
        wait_for("it waits for its volume", lambda: "volumes is up yet" in probe(third)[1], every=0.1)

        for machine in others:
            ip(["rule del " + rule], machine.prefix)
        self.await_probe(third)

    def test_one_machine_stays_in_service(self):
        """Each machine waits for an object that only another one has, and no disk has space for it."""
        first, second, third = self.install(self.new_pods(3))
        stored = self.store_and_settle({"/on-first": b"1", "/on-second": b"2"})
        self.await_first_repair()
        remove_replicas("/on-first", second, third)
        remove_replicas("/on-second", first, third)
        first.run_larder("verify", exit_status=1)  # This finds that the replicas are missing.
        for machine in self.pods:
            machine.stop()
            machine.more["volume"] = FULL
        self.assertEqual(first.holds("a", stored), {"/on-first"})
        self.assertEqual(second.holds("a", stored), {"/on-second"})
        self.assertEqual(third.holds("a", stored), set())

        # One machine passes nevertheless, but only after Kubernetes can no longer take an earlier leader
        # for ready too.
        began = time.monotonic()
        self.launch(*self.pods)
        ready = wait_for("a machine passes", lambda: next(filter(passes, self.pods), None), every=0.2)
        self.assertGreater(time.monotonic() - began, KUBERNETES_LAG)

        # That machine is the leader.
        def fails_or_leads(machine):
            _, text = probe(machine)
            return "would be lost" in text or status(machine).get("cluster", {}).get("role") == "writer"

        for machine in self.pods:
            wait_for("only the leader passes", partial(fails_or_leads, machine), every=0.1, ignoring=OSError)

        # It accepts the deletes that end the risk.
        for key in stored:
            self.soon(partial(ready.request, "DELETE", key), 204)
        self.await_probe(*self.pods)

    def test_a_store_grows_but_a_rollback_to_fewer_machines_halts(self):
        machines = self.new_pods(5)
        first, second, third, fourth, fifth = machines
        self.install([first])
        stored = self.fill(first, objects(20))

        # The store grows from one machine to three.
        first.stop()
        self.pods = [first, second, third]
        self.launch(*self.pods)
        self.await_probe(second, third, first)
        self.assertEqual(second.holds("a", stored) | third.holds("a", stored), set(stored))

        # It grows to five.
        self.pods = machines
        self.launch(fourth, fifth)
        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)
        self.store_and_settle(objects(60, "/later/"))

        # A rollback to three machines halts at the first restart.
        self.pods = [first, second, third]
        fourth.stop()
        fifth.stop()
        self.restart(third)
        self.assert_held_up(third)

        # All pass again when the other two return.
        self.pods = machines
        self.launch(fourth, fifth)
        self.await_probe(*machines)

    def test_a_pod_with_one_of_two_replicas_is_scaled_away(self):
        machines = self.new_pods(4)
        for machine in machines:
            machine.options = ["--replicas=2"]
        *others, last = self.install(machines)
        self.await_cluster(*machines)
        self.store_and_settle(objects(100))

        # Some objects now have one replica, so only the leader passes, by standing in.
        last.stop()
        wait_for("only one pod passes",
                 lambda: len(passing(others)) == 1 and len(reporting_risk(others)) == 2, every=0.1)

        self.launch(last)
        self.await_probe(*machines)

    @unittest.skipUnless(os.environ.get("SOAK"), "runs in `make soak`")
    def test_the_probe_protects_pods_on_one_node(self):
        """The chart gives each pod its node as the zone, also when it upgrades a store that had none."""
        first, second, third = self.install(self.new_pods(3))
        self.stored = self.store_and_settle(objects(5))
        for machine in self.pods:
            machine.options = ["--zone=node-1.example"]  # This takes effect at the next start.

        for machine in (first, second):
            self.restart(machine)
            machine.await_banner()
            self.await_probe(*self.pods)

        # The probe still waits until a wiped machine is refilled, although all are in one zone.
        self.restart_with_empty_disks(third)
        third.await_banner()
        self.await_probe(*self.pods)
        self.assertEqual(third.holds("a", self.stored), set(self.stored))

        # The status promises nothing about machines or zones, but the store survives the loss of a pod.
        wait_for("it claims no machine", lambda: status(first).get("survives", {}).get("zones") == 0,
                 every=0.1, ignoring=OSError)
        first.settle()
        self.assertNotRegex(first.run_larder("status").output, "any (one|two) (machine|zone)")
        first.stop()
        self.assert_serves(third)
