"""A master starts while clients are writing. Once it reports that it is ready, a write gets all its replicas.
A write that arrives a moment earlier waits."""
import os
import threading
import unittest

from harness import SMALL, ClusterTest, fetch
from masters import MastersTest
from timing import real_timeouts
from waiting import wait_for

ROUNDS = int(os.environ.get("CLUSTER_ROUNDS") or (4 if SMALL else 10))


def restart(test, c, number):
    """Stops or kills the master, alternately. Then restarts it, and writes as soon as it is ready."""
    if number % 2:
        c.master.kill()
    else:
        c.master.stop()
    c.master.start(wait=False)
    write_when_ready(test, c, number)


def write_when_ready(test, c, number):
    def ready():
        try:
            return fetch("GET", c.url + "/admin/ready").status == 200
        except OSError:
            return False
    wait_for("it is ready", ready, every=0.002)
    for i in range(3):
        key = "/r/%s/%d" % (number, i)
        test.expect(fetch("PUT", c.key_url(key), b"value"), 201)
        test.assertEqual(len(c.record(key)["volumes"]), c.replicas)


class ReadyTest(ClusterTest):
    def write_on(self, c, number, wrong, ending):
        """Writes until `ending` is set. A connection that is refused or breaks off does not count as
        wrong."""
        count = 0
        while not ending.is_set():
            key = "/w/%d/%d" % (number, count)
            count += 1
            try:
                answer = fetch("PUT", c.key_url(key), b"value")
            except OSError:
                ending.wait(0.005)
                continue
            if answer.status != 201:
                wrong.append((key, answer))

    def test_writes_through_restarts(self):
        c = self.new_cluster(volumes=4, replicas=3)
        wrong, ending = [], threading.Event()
        writers = [threading.Thread(target=self.write_on, args=(c, i, wrong, ending))
                   for i in range(4)]
        for writer in writers:
            writer.start()

        try:
            for number in range(ROUNDS):
                restart(self, c, number)
        finally:
            ending.set()
            for writer in writers:
                writer.join()

        self.assertEqual(wrong, [])


@real_timeouts
class MastersReadyTest(MastersTest):
    def test_first_start_and_others(self):
        """A store accepts its first object only after it has claimed its disks."""
        c = self.new_masters(masters=1, etcds=1, volumes=3, start=False)
        for volume in c.volumes:
            volume.start()
        c.master.start(wait=False)
        write_when_ready(self, c, "first")
        for number in range(ROUNDS // 2):
            restart(self, c, number)


if __name__ == "__main__":
    unittest.main()
