"""A dead disk casts no doubt on the replicas with which another machine has been refilled.

The machines run like the pods of the Helm chart, each with the disk "a". await_probe() waits until they pass
the readiness probe. With --down-after=1h, the store does not give up on the hung volume.
"""
import contextlib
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


@contextlib.contextmanager
def hanging_disk(machine, *, noticed_by):
    """Freezes the machine's volume server. The master of `noticed_by` knows that when the block begins."""
    def is_noticed():
        return any(volume["state"] == "down" for volume in noticed_by.volumes())

    volume_server = machine.parts()["a"]
    os.kill(volume_server, signal.SIGSTOP)
    try:
        wait_for("the volume is down", is_noticed, every=0.1, ignoring=OSError)
        yield
    finally:
        os.kill(volume_server, signal.SIGCONT)


@real_timeouts
class DeadDisk(OrchestratedTest):
    def test_the_new_replicas_of_a_refilled_machine_count(self):
        machines = self.new_pods(3)
        for machine in machines:
            machine.more["master"] = ["--down-after=1h"]
        first, second, third = self.install(machines)
        stored = self.fill(first, objects(10))
        first.settle()

        def all_objects_have_two_replicas():
            # This lists how many objects have 0, 1, 2 and 3 replicas.
            return status(first).get("census", {}).get("copies") == [0, 0, len(stored), 0]

        with hanging_disk(third, noticed_by=first):
            # Another machine is refilled, and its new replicas count.
            self.restart_with_empty_disks(second)
            self.await_replicas(second, disks=["a"], keys=stored)
            self.await_probe(*machines)
            wait_for("the new replicas count", all_objects_have_two_replicas, every=0.1, ignoring=OSError)

            # A replica vanishes from the hung disk.
            os.remove(f"{third / 'a'}/volume{file_path('/photos/0')}")

        # When the disk returns, its replicas are checked, and the missing replica is restored.
        self.await_replicas(third, disks=["a"], keys=stored)


@real_timeouts
class DeadDiskWithFragments(CodedPodsTest):
    def test_a_machine_that_is_refilled_with_fragments_passes_the_probe(self):
        # The store gets two objects, each as two data and two parity fragments, one on each machine.
        object_count = 2
        machines = self.install_coded("2+2", object_count, "--down-after=1h", pods=4)
        first, second, third, _ = machines

        with hanging_disk(third, noticed_by=first):
            self.restart_with_empty_disks(second)

            wait_for("the machine has one fragment of each object, and no replica",
                     lambda: self.has_share(second, self.stored), every=0.1, ignoring=OSError)
            self.await_probe(*machines)


if __name__ == "__main__":
    unittest.main()
