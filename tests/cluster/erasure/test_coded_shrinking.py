"""A coded store whose machines have too few disks for its code says so, until a disk or the code changes.

The code 4+2 has six fragments and can spare two, so an object is lost with a machine that has three. The
status counts such objects as "confined". The machines run as Kubernetes pods, and the probe is their
readiness check. Each letter in `machine.arguments` is a disk.
"""
import collections
import functools
import unittest

from coded_pods import files_on
from coding import content
from failover import status
from orchestrated import OrchestratedTest, passes, probe
from supervised import wipe
from timing import real_timeouts
from waiting import wait_for


@real_timeouts
class CodedShrinking(OrchestratedTest):
    def launch(self, *machines):
        """Starts each machine with its own arguments. The base class takes them from DISKS."""
        for machine in machines:
            self.DISKS = machine.arguments
            super().launch(machine)

    def await_fragments(self, fragments_per_machine):
        """Waits until each machine has its number of fragments of every object, and no replica."""
        def has_only_fragments(machine, count):
            fragments_per_key = collections.Counter()
            for key, label, _ in files_on(machine):
                if label == "replica":
                    return False
                fragments_per_key[key] += 1
            return fragments_per_key == dict.fromkeys(self.stored, count)

        for machine, count in fragments_per_machine.items():
            wait_for(f"{machine.host} has {count} fragments of each object",
                     functools.partial(has_only_fragments, machine, count), every=0.1, ignoring=OSError)

    def store_that_has_lost_a_disk(self):
        """Returns the machines of a 4+2 store, with three, two and one disks, and checks its warnings.
        `self.stored` has the store's objects."""
        machines = self.new_pods(3)
        first, second, third = machines
        first.arguments = ["a", "b", "c"]
        second.arguments = ["a", "b"]
        third.arguments = ["a", "b"]
        for machine in machines:
            machine.more["master"] = ["--grace=0", "--erasure-pause=0"]
            machine.options = ["--erasure", "4+2"]
        self.install(machines)
        self.stored = self.fill(first, {"/large/0": content(0), "/large/1": content(1)})
        self.await_fragments({first: 2, second: 2, third: 2})

        # The third machine loses a disk, so the first gets more fragments than the code can spare.
        third.stop()
        wipe(third / "b")
        third.arguments = ["a", "--forget", "b"]
        self.launch(third)
        self.await_fragments({first: 3, second: 2, third: 1})

        # The status and `repair` report the risk, and name both remedies.
        wait_for("the status counts the objects",
                 lambda: status(first).get("survives", {}).get("confined") == len(self.stored), every=0.1,
                 ignoring=OSError)
        advice = r"(?s)4\+2 do not survive.*Add\sdisks.*--erasure\s3\+2"
        self.assertRegex(second.run_larder("status", exit_status=1).stdout, advice)
        self.assertRegex(second.run_larder("repair", "--wait", exit_status=1).stderr, advice)

        # The probe reports the risk too.
        def reports_the_risk(machine):
            _, text = probe(machine)
            return "would be lost with one more machine" in text

        for machine in second, third:
            wait_for(f"{machine.host} says why it is not ready", functools.partial(reports_the_risk, machine),
                     every=0.1, ignoring=OSError)
        self.assertFalse(passes(third))
        return machines

    def assert_store_is_healthy(self, asking):
        self.await_probe(*self.pods)
        asking.run_larder("repair", "--wait")
        wait_for("the status has no problem",
                 lambda: status(asking).get("problems") == [], every=0.1, ignoring=OSError)
        asking.run_larder("status", exit_status=0)
        self.assert_readable(asking, self.stored)

    def test_a_further_disk_helps(self):
        first, second, third = self.store_that_has_lost_a_disk()

        third.arguments = ["a", "c"]
        self.restart(third)

        self.await_fragments({first: 2, second: 2, third: 2})
        self.assert_store_is_healthy(asking=second)

    def test_a_smaller_code_helps(self):
        first, second, third = self.store_that_has_lost_a_disk()

        third.arguments = ["a"]
        third.options = ["--erasure", "3+2"]
        self.restart(third)

        for machine in self.pods:  # The masters restart in turn, and the last may do so after the conversion.
            wait_for(f"{machine.host} uses the new code",
                     lambda machine=machine: status(machine).get("erasure", {}).get("code") == "3+2",
                     every=0.1, ignoring=OSError)
        self.await_fragments({first: 2, second: 2, third: 1})
        self.assert_store_is_healthy(asking=second)


if __name__ == "__main__":
    unittest.main()
