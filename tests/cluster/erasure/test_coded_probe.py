"""An orchestrator that obeys /admin/ready?serving loses no coded object, and interrupts no read.

install_coded(CODE, N) starts machines as Kubernetes pods, which it keeps in `self.pods`. It stores N coded
objects /large/0, /large/1 and so on, which it keeps in `self.stored`. restart_with_empty_disks() restarts a pod with empty
disks, and has_share() says whether each of its disks has one fragment of each object.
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
    def reading(self, machine):
        """Reads all objects again and again. As clients do, it retries while a leader is elected."""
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
                    self.assertEqual((response.status, md5(response.body)), (200, md5(value)), key)
                    ended.wait(0.05)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            reader = pool.submit(read)
            try:
                yield
            finally:
                ended.set()
            reader.result()

    def test_restarts_and_wipes_in_turn(self):
        first, second, third = self.install_coded("2+1", 8)

        # No machine can be retired, because the code needs all three.
        self.assertIn("use --erasure off", first.run_larder("retire", third.host, exit_status=1).stderr)

        # One object is unlinked and another is lost, so the reader leaves both out.
        self.soon(lambda: first.request("UNLINK", "/large/0"), 204)
        for key, _, path in files_on(first) + files_on(second):
            if key == "/large/1":  # A lost object keeps no machine waiting.
                os.remove(path)
        del self.stored["/large/0"], self.stored["/large/1"]

        # Each machine is restarted, and later wiped, while a client reads from the next machine.
        for step in self.restart, self.restart_with_empty_disks:
            for machine, other in (first, second), (second, third), (third, first):
                with self.reading(other):
                    step(machine)
                    self.await_probe(*self.pods)
                    self.assertTrue(self.has_share(machine, [*self.stored, "/large/0"]))


if __name__ == "__main__":
    unittest.main()
