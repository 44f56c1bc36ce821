"""A dead disk casts no doubt on the replicas with which another machine has been refilled.

The machines run like the pods of the Helm chart. restart_with_empty_disks() restarts a machine with an empty disk, and
await_probe() waits until the machines pass the readiness probe. parts()["a"] is the process of a machine's
volume server. With --down-after=1h, the store does not give up on the hung volume.
"""
import os
import signal
import unittest

from coded_pods import CodedPodsTest
from failover import status
from harness import file_path
from orchestrated import OrchestratedTest
from supervised import objects
from timing import real_timeouts
from waiting import wait_for


@real_timeouts
class DeadDisk(OrchestratedTest):
    def test_another_machine_is_replaced(self):
        machines = self.new_pods(3)
        for machine in machines:
            machine.more["master"] = ["--down-after=1h"]
        first, second, third = self.install(machines)
        stored = self.fill(first, objects(10))
        first.settle()

        # While one volume hangs, another machine is refilled, and its new replicas count.
        hung = third.parts()["a"]
        os.kill(hung, signal.SIGSTOP)
        try:
            wait_for("the volume is down", lambda: "down" in [volume["state"] for volume in first.volumes()],
                     every=0.1, ignoring=OSError)
            self.restart_with_empty_disks(second)
            self.await_replicas(second, "a", stored)
            self.await_probe(*machines)
            # The census lists how many objects have 0, 1, 2 and 3 replicas.
            wait_for("the new replicas count",
                     lambda: status(first).get("census", {}).get("copies") == [0, 0, len(stored), 0],
                     every=0.1, ignoring=OSError)
            # A replica vanishes from the hung disk.
            os.remove(f"{third / 'a'}/volume{file_path('/photos/0')}")
        finally:
            os.kill(hung, signal.SIGCONT)

        # The replicas that could not be checked are checked when their disk returns.
        self.await_replicas(third, "a", stored)


@real_timeouts
class DeadDiskWithFragments(CodedPodsTest):
    def test_another_machine_is_replaced(self):
        # The store gets two objects, each as two data and two parity fragments, one on each machine.
        first, second, third, _ = machines = self.install_coded("2+2", 2, "--down-after=1h", pods=4)

        hung = third.parts()["a"]
        os.kill(hung, signal.SIGSTOP)
        try:
            wait_for("the volume is down", lambda: "down" in [volume["state"] for volume in first.volumes()],
                     every=0.1, ignoring=OSError)
            self.restart_with_empty_disks(second)
            # has_share() is true if the machine has one fragment of each object, and no replica.
            wait_for("the machine is refilled", lambda: self.has_share(second, self.stored),
                     every=0.1, ignoring=OSError)
            self.await_probe(*machines)
        finally:
            os.kill(hung, signal.SIGCONT)


if __name__ == "__main__":
    unittest.main()
