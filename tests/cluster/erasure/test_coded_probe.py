"""An orchestrator that obeys /admin/ready?serving loses no coded object, and interrupts no read."""
import concurrent.futures
import contextlib
import os
import threading
import unittest

from coding import content, parse_path
from failover import status
from harness import md5
from orchestrated import OrchestratedTest, passes, probe
from timing import real_timeouts


def files_on(machine):
    """Returns the key, the label and the path of each file of a large object."""
    return [(key.decode(), label, path)
            for volume in machine.top.glob("*/volume") for path in volume.glob("??/??/*")
            for key, label in [parse_path(str(path.relative_to(volume)))] if key.startswith(b"/large/")]


@real_timeouts
class CodedProbe(OrchestratedTest):
    def install_coded(self, code, count):
        machines = self.new_pods(3)
        for machine in machines:
            machine.options = ["--erasure", code]
            machine.more["master"] = ["--grace=0", "--erasure-pause=0"]
        self.install(machines)
        self.stored = self.fill(machines[0], {f"/large/{n}": content(n) for n in range(count)})
        for machine in machines:
            machine.until("only fragments are left", lambda m=machine: self.has_share(m, self.stored))
        machines[0].until("a machine may fail",
                          lambda: status(machines[0]).get("availability", {}).get("ready"))
        return machines

    def has_share(self, machine, keys):
        labels = [label for key, label, _ in files_on(machine) if key in keys]
        return "replica" not in labels and len(labels) == len(keys) * len(self.DISKS)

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

    def assert_held_up(self, machine):
        def is_held_up():
            code, text = probe(machine)
            self.assertNotEqual(code, 200)
            return "would be lost with one more machine" in text
        machine.until(f"{machine.host} says why it is not ready", is_held_up)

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

    def test_a_full_disk_holds_up_the_next_wipe(self):
        first, second, third = self.install_coded("2+1", 2)
        third.more["volume"] = ["--reserve=1000T"]
        self.replace(third)
        self.assert_held_up(third)
        self.await_probe(first, second)
        self.assert_readable(first, self.stored)
        self.assertFalse(passes(third))
        third.more["volume"] = []
        self.restart(third)
        self.await_probe(*self.pods)
        self.assertTrue(self.has_share(third, self.stored))

    def test_a_machine_needs_both_disks(self):
        self.DISKS = "ab"
        first, second, third = self.install_coded("4+2", 2)
        third.stop()
        os.rename(third / "b", third / "unmounted")
        self.launch(third)
        self.assert_held_up(third)
        self.await_probe(first, second)
        os.rename(third / "unmounted", third / "b")
        self.await_probe(*self.pods)
        first.stop()
        self.assert_serves(second)


if __name__ == "__main__":
    unittest.main()
