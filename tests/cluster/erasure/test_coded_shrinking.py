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

    def await_fragments(self, counts):
        """Waits until each machine has its number of fragments of every object, and no other files."""
        def has_fragments(machine, count):
            found = collections.Counter((key, label != "replica") for key, label, _ in files_on(machine))
            return found == {(key, True): count for key in self.stored}

        for machine, count in zip(self.pods, counts, strict=True):
            wait_for(f"{machine.host} has {count} fragments of each object",
                     functools.partial(has_fragments, machine, count), every=0.1, ignoring=OSError)

    def lose_a_disk(self):
        """Leaves a 4+2 store whose machines have three, two and one disks, and checks its warnings."""
        first, second, third = machines = self.new_pods(3)
        for machine, disks in zip(machines, ["abc", "ab", "ab"]):
            machine.arguments = list(disks)
            machine.more["master"] = ["--grace=0", "--erasure-pause=0"]
            machine.options = ["--erasure", "4+2"]
        self.install(machines)
        self.stored = self.fill(first, {f"/large/{n}": content(n) for n in range(2)})
        self.await_fragments([2, 2, 2])

        # The third machine loses a disk, so the first gets more fragments than the code can spare.
        third.stop()
        wipe(third / "b")
        third.arguments = ["a", "--forget", "b"]
        self.launch(third)
        self.await_fragments([3, 2, 1])

        # The status, `repair` and the probe all report the risk.
        wait_for("the status counts the objects",
                 lambda: status(first).get("survives", {}).get("confined") == len(self.stored), every=0.1,
                 ignoring=OSError)
        advice = r"(?s)4\+2 do not survive.*Add\sdisks.*--erasure\s3\+2"
        self.assertRegex(second.run_larder("status", exit_status=1).stdout, advice)
        self.assertRegex(second.run_larder("repair", "--wait", exit_status=1).stderr, advice)
        for machine in second, third:
            wait_for(f"{machine.host} says why it is not ready",
                     lambda machine=machine: "would be lost with one more machine" in probe(machine)[1],
                     every=0.1, ignoring=OSError)
        self.assertFalse(passes(third))
        return machines

    def assert_safe(self):
        self.await_probe(*self.pods)
        second = self.pods[1]
        second.run_larder("repair", "--wait")
        wait_for("the status has no problem",
                 lambda: status(second).get("problems") == [], every=0.1, ignoring=OSError)
        second.run_larder("status")
        self.assert_readable(second, self.stored)

    def test_a_further_disk_helps(self):
        *_, third = self.lose_a_disk()
        third.arguments = ["a", "c"]
        self.restart(third)
        self.await_fragments([2, 2, 2])
        self.assert_safe()

    def test_a_smaller_code_helps(self):
        *_, third = self.lose_a_disk()
        third.arguments, third.options = ["a"], ["--erasure", "3+2"]
        self.restart(third)
        for machine in self.pods:  # The masters restart in turn, and the last may do so after the conversion.
            wait_for(f"{machine.host} uses the new code",
                     lambda machine=machine: status(machine).get("erasure", {}).get("code") == "3+2",
                     every=0.1, ignoring=OSError)
        self.await_fragments([2, 2, 1])
        self.assert_safe()


if __name__ == "__main__":
    unittest.main()
