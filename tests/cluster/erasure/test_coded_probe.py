"""An orchestrator that obeys /admin/ready?serving loses no coded object, and interrupts no read."""
import concurrent.futures
import contextlib
import os
import threading
import unittest

from coded_pods import CodedPodsTest, files_on
from harness import md5
from timing import real_timeouts


@real_timeouts
class CodedProbe(CodedPodsTest):
    @contextlib.contextmanager
    def reading(self, machine):
        """Reads all objects again and again. As clients do, it retries while a leader is elected."""
        ended = threading.Event()

        def read():
            for last in iter(ended.is_set, None):
                for key, value in self.stored.items():
                    response, = machine.until(f"{key} is served", lambda key=key: [
                        r for r in [machine.request("GET", key)] if r.status != 503])
                    self.assertEqual((response.status, md5(response.body)), (200, md5(value)), key)
                    ended.wait(0.05)
                if last:
                    return
        with concurrent.futures.ThreadPoolExecutor() as pool:
            reader = pool.submit(read)
            try:
                yield
            finally:
                ended.set()
            reader.result()

    def test_restarts_and_wipes_in_turn(self):
        first, second, third = self.install_coded("2+1", 8)
        self.assertIn("use --erasure off", first.larder("retire", third.host, status=1))
        self.soon(lambda: first.request("UNLINK", "/large/0"), 204)
        for key, _, path in files_on(first) + files_on(second):
            if key == "/large/1":  # A lost object keeps no machine waiting.
                os.remove(path)
        del self.stored["/large/0"], self.stored["/large/1"]
        for step in self.restart, self.replace:
            for machine, other in (first, second), (second, third), (third, first):
                with self.reading(other):
                    step(machine)
                    self.await_probe(*self.pods)
                    self.assertTrue(self.has_share(machine, [*self.stored, "/large/0"]))


if __name__ == "__main__":
    unittest.main()
