"""Tests that an orchestrator that obeys /admin/ready?serving loses no coded object, and interrupts no read.

install_coded() starts three machines as Kubernetes pods, which it keeps in `self.pods`. It stores the coded
objects /large/0, /large/1 and so on, which it keeps in `self.stored`. await_probe() waits until pods pass the
readiness probe, and has_share() says whether each disk of a pod has one fragment of each object.
"""
import concurrent.futures
import contextlib
import os
import threading
import unittest

from coded_pods import CodedPodsTest, files_on
from harness import md5
from timing import real_timeouts
from waiting import wait_for


@real_timeouts
class CodedProbe(CodedPodsTest):
    @contextlib.contextmanager
    def reading_in_background(self, machine):
        """Reads all objects again and again during the block, and once more after it. As clients do, it
        retries while a leader is elected."""
        ended = threading.Event()

        def get_when_served(key):
            def response_unless_503():
                response = machine.request("GET", key)
                return response.status != 503 and response
            return wait_for(f"{key} is served", response_unless_503, every=0.1, ignoring=OSError)

        def read():
            is_last_round = False
            while not is_last_round:
                is_last_round = ended.is_set()
                for key, value in self.stored.items():
                    response = get_when_served(key)
                    self.assertEqual(response.status, 200, key)
                    self.assertEqual(md5(response.body), md5(value), key)
                    ended.wait(0.05)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            reader = pool.submit(read)
            try:
                yield
            finally:
                ended.set()
            reader.result()

    def test_objects_stay_readable_while_each_pod_is_restarted_and_wiped(self):
        first, second, third = self.install_coded("2+1", count=8)

        # No machine can be retired, because the code needs all three.
        refusal = first.run_larder("retire", third.host, exit_status=1)
        self.assertIn("use --erasure off", refusal.stderr)

        # One object is unlinked. Clients cannot read it, but its fragments must still be repaired.
        unlinked_key = "/large/0"
        self.soon(lambda: first.request("UNLINK", unlinked_key), 204)
        del self.stored[unlinked_key]

        # Another object loses two of its three fragments. It is beyond repair, and must hold up no pod.
        lost_key = "/large/1"
        for key, _, path in files_on(first) + files_on(second):
            if key == lost_key:
                os.remove(path)
        del self.stored[lost_key]

        def disrupt(action, machine, read_from):
            with self.reading_in_background(read_from):
                action(machine)
                self.await_probe(*self.pods)
                self.assertTrue(self.has_share(machine, [*self.stored, unlinked_key]))

        disrupt(self.restart, first, read_from=second)
        disrupt(self.restart, second, read_from=third)
        disrupt(self.restart, third, read_from=first)

        disrupt(self.restart_with_empty_disks, first, read_from=second)
        disrupt(self.restart_with_empty_disks, second, read_from=third)
        disrupt(self.restart_with_empty_disks, third, read_from=first)


if __name__ == "__main__":
    unittest.main()
