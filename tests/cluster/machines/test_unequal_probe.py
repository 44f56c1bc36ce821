"""On unequal machines, the probe and the status ask whether every object would survive a machine.

The probe is /admin/ready?serving. It passes only when an orchestrator may wipe the next machine, and
await_probe() waits for that. The machines run like the pods of the Helm chart. `self.pods` has those that
launch() lists in --machines. install() sets that list and starts a store.

holds() returns the keys of which a disk has a replica. `machine.more` has further options for a machine's
master and volume servers.
"""
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from coded_pods import files_on
from coding import content
from failover import status
from orchestrated import OrchestratedTest, passes, probe
from supervised import objects, wipe
from timing import has_speed_limit, real_timeouts, speed_limit
from waiting import wait_for

FULL = ["--reserve=1000T"]  # With this option, a volume has no usable space.
WARNING_SECONDS = 11  # The leader warns the other machines for this long after an upload.
KUBERNETES_LAG = 35  # The seconds after a probe has passed for which an evicted pod may still run.


def count_confined(machine):
    """Returns the number of objects that the loss of one machine would destroy, or None without a status."""
    return status(machine).get("survives", {}).get("confined")


def probe_says(machine, phrase):
    _, text = probe(machine)
    return phrase in text


def is_ready_for_clients(machine):
    return machine.request("GET", "/admin/ready").status == 200


@real_timeouts
class UnequalProbe(OrchestratedTest):
    def launch(self, *machines):
        for machine in machines:
            # The inherited launch() and restart_with_empty_disks() use the disks in DISKS.
            self.DISKS = machine.disk_names
            super().launch(machine)

    def restart_with_empty_disks(self, machine):
        self.DISKS = machine.disk_names
        super().restart_with_empty_disks(machine)

    def new_unequal_pods(self, *options):
        """Returns a large machine with three disks, and two small ones with one disk each."""
        machines = self.new_pods(3)
        for machine, disk_names in zip(machines, (["a", "b", "c"], ["a"], ["a"])):
            machine.disk_names = disk_names
            machine.options = list(options)
            # With erasure coding, these options replace the replicas with fragments at once.
            machine.more["master"] = ["--grace=0", "--erasure-pause=0"]
        return machines

    def restart_each(self, machines, *, volume_options):
        for machine in machines:
            machine.more["volume"] = volume_options
            self.restart(machine)
            machine.await_banner()

    def await_refusal(self, *machines):
        for machine in machines:
            wait_for(f"{machine.host} says what ends the wait",
                     partial(probe_says, machine, "run 'larder repair --wait'"), every=0.1)
            self.assertFalse(passes(machine))

    @has_speed_limit
    def test_the_small_machines_fail_the_probe_while_all_replicas_are_on_the_large_one(self):
        large, *small = self.install(self.new_unequal_pods())
        self.await_cluster(*self.pods)
        self.restart_each(small, volume_options=FULL)
        self.await_probe(*self.pods)

        # The uploads fit only on the large machine, so they wait until no eviction can be in progress.
        began = time.monotonic()
        stored = self.fill(large, objects(20))
        self.assertGreater(time.monotonic() - began, KUBERNETES_LAG)
        for machine in small:
            self.assertEqual(machine.holds("a", stored), set())

        # The probe finds a key in the repair queue without reading all keys.
        wait_for("the objects are queued for repair", lambda: status(large)["repair"]["queue"] >= len(stored),
                 every=0.1, ignoring=OSError)
        self.await_refusal(*small)
        self.await_probe(large)
        for machine in small:
            wait_for("only the probe for orchestrators fails", partial(is_ready_for_clients, machine),
                     every=0.1, ignoring=OSError)

        # The status reports the risk, and advises another disk.
        wait_for("the status counts the objects", lambda: (count_confined(large) or 0) >= len(stored),
                 every=0.1, ignoring=OSError)
        report = large.run_larder("status", exit_status=1).stdout
        self.assertRegex(report, "all their replicas on one machine(?s:.*)add a disk")

        # While the probes fail, uploads need not wait.
        time.sleep(WARNING_SECONDS)
        began = time.monotonic()
        stored |= self.fill(large, {"/later": b"later"})
        speed_limit("seconds for an upload while the probes are failing", time.monotonic() - began, limit=10)

        # Once a small machine has space for the objects, the large one may be wiped.
        self.restart_each([small[0]], volume_options=[])
        self.await_probe(*self.pods)
        self.assertEqual(small[0].holds("a", stored), set(stored))
        wait_for("the status counts no object", lambda: count_confined(large) == 0,
                 every=0.1, ignoring=OSError)
        self.restart_with_empty_disks(large)
        self.await_probe(*self.pods)
        self.assert_readable(large, stored)

    def test_an_overwrite_between_the_probe_and_the_wipe(self):
        """The orchestrator has seen the probes pass, and wipes the large machine while they begin to fail."""
        large, *small = self.install(self.new_unequal_pods())
        self.await_cluster(*self.pods)
        stored = self.fill(large, {"/kept": b"old"})
        self.restart_each(small, volume_options=FULL)
        self.await_probe(*self.pods)

        # After this restart, the leader is a small machine, and so outlives the upload.
        self.restart_each([large], volume_options=[])
        self.await_probe(*self.pods)

        # The overwrite could be stored only on the large machine, so it is not acknowledged.
        with ThreadPoolExecutor(1) as pool:
            upload = pool.submit(small[0].request, "PUT", "/kept", b"new")
            for machine in small:
                wait_for(f"{machine.host} is warned", partial(probe_says, machine, "recent uploads"),
                         every=0.1)
            self.assertTrue(passes(large))
            large.stop()
            self.assertEqual(upload.result().status, 503)

        # The old object survives the wipe.
        for disk in large.disk_names:
            wipe(large / disk)
        self.launch(large)
        self.await_probe(*self.pods)
        self.assert_readable(large, stored)

    def test_the_small_machines_fail_the_probe_while_all_fragments_are_on_the_large_one(self):
        machines = self.new_unequal_pods("--erasure", "2+1")
        large, *small = machines

        # The store has only the large machine when it converts the objects.
        self.install([large])
        stored = self.fill(large, {f"/large/{number}": content(number) for number in range(2)})

        def has_only_fragments():
            labels = [label for _, label, _ in files_on(large)]
            return len(labels) == 3 * len(stored) and "replica" not in labels  # 2+1 makes three fragments.

        wait_for("only fragments are left", has_only_fragments, every=0.1, ignoring=OSError)

        # The small machines join, but have no space for fragments.
        large.stop()
        self.pods = machines
        for machine in small:
            machine.more["volume"] = FULL
        self.launch(*machines)
        for machine in machines:
            machine.await_banner()
        self.await_refusal(*small)
        self.await_probe(large)

        # With space on the small machines, the fragments spread, and the large machine may be wiped.
        self.restart_each(small, volume_options=[])
        self.await_probe(*machines)
        self.restart_with_empty_disks(large)
        self.await_probe(*machines)
        self.assert_readable(large, stored)


if __name__ == "__main__":
    unittest.main()
