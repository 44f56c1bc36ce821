"""Tests that /admin/ready?serving holds up an orchestrator while coded objects cannot lose a machine.

install_coded() starts machines as Kubernetes pods, which it keeps in `self.pods`, and stores `count` coded
objects, which it keeps in `self.stored`. `pod / "a"` is the path of a pod's disk, and pod.more["volume"] has
further options for its volume server. has_share() says whether each disk of a pod has one fragment of each
object. await_probe() waits until pods pass the probe, and assert_held_up() checks that a pod fails it because
the store could not lose another machine.
"""
import os
import unittest

from coded_pods import CodedPodsTest
from failover import status
from orchestrated import passes, probe
from supervised import wipe
from timing import real_timeouts
from waiting import wait_for

ALWAYS_FULL = "--reserve=1000T"  # No disk has that much free space.


@real_timeouts
class CodedProbeWaits(CodedPodsTest):
    def test_a_full_disk_holds_up_the_next_wipe(self):
        first, second, third = self.install_coded("2+1", count=2)

        # A machine comes back empty, and has no space for its fragments.
        third.more["volume"] = [ALWAYS_FULL]
        self.restart_with_empty_disks(third)
        self.assert_held_up(third)
        self.await_probe(first, second)
        self.assert_readable(first, self.stored)
        self.assertFalse(passes(third))

        # With space, it gets its fragments and becomes ready.
        third.more["volume"] = []
        self.restart(third)
        self.await_probe(*self.pods)
        self.assertTrue(self.has_share(third, self.stored))

    def test_a_pod_is_not_ready_until_it_has_both_of_its_disks(self):
        self.DISKS = "ab"  # Each pod gets the disks a and b.
        object_count = 2
        first, second, third = self.install_coded("4+2", object_count, "--down-after=2s")

        # A machine that starts without one of its disks is not ready.
        third.stop()
        os.rename(third / "b", third / "unmounted")
        self.launch(third)
        self.assert_held_up(third)

        # Waiting and restarting do not change that, and the other machines stay ready.
        def has_queued_repairs():
            return any(status(pod).get("repair", {}).get("queue") for pod in self.pods)
        wait_for("--down-after has passed", has_queued_repairs, every=0.1, ignoring=OSError)
        self.restart(third)
        self.assert_held_up(third)
        self.await_probe(first, second)

        # Once the disk is back, the store can lose another machine.
        os.rename(third / "unmounted", third / "b")
        self.await_probe(*self.pods)
        first.stop()
        self.assert_serves(second)

    def test_two_followers_report_for_a_pod_that_was_scaled_away(self):
        *others, last = self.install_coded("3+1", count=1, pods=4)

        def reports_the_risk(pod):
            _, text = probe(pod)
            return "would be lost with one more machine" in text

        def one_passes_and_two_report():
            passing = [pod for pod in others if passes(pod)]
            reporting = [pod for pod in others if reports_the_risk(pod)]
            return len(passing) == 1 and len(reporting) == 2

        # The missing pod cannot report the risk, so two of the three others do.
        last.stop()
        wait_for("only one pod passes", one_passes_and_two_report, every=0.1, ignoring=OSError)

        # The pod returns empty and full. It now reports the risk itself, so the others pass.
        last.more["volume"] = [ALWAYS_FULL]
        wipe(last / "a")
        self.launch(last)
        self.assert_held_up(last)
        self.await_probe(*others)


if __name__ == "__main__":
    unittest.main()
