"""Two of three machines serve after a power cut, even if the third has most of the disks.

The large machine has the disks "a", "b" and "c", and each small machine has only "a". `self.stored` has the
objects that the store must have. assert_serves() writes one more object through a machine, and reads them all
back.
"""
import unittest

from failover import FailoverTest, is_redundant
from supervised import objects
from waiting import wait_for


class UnevenMachines(FailoverTest):
    def test_the_small_machines_serve_without_the_large_one(self):
        large, *small = self.new_hosts(3)
        large.start("a", "b", "c", "--listen", "0.0.0.0")
        for machine in small:
            self.join(machine, large)
        self.await_cluster(large, *small)

        self.stored = self.fill(large, objects(5))
        for machine in small:
            self.await_replicas(machine, disks=["a"], keys=self.stored)
        wait_for("any machine may fail", lambda: is_redundant(large, masters=3), every=0.1, ignoring=OSError)

        # The power fails, and only the small machines return.
        for machine in (large, *small):
            machine.stop()
        for machine in small:
            machine.launch("a")
        for machine in small:
            machine.await_banner()
            self.assert_serves(machine)


if __name__ == "__main__":
    unittest.main()
