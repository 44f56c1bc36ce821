"""Once a restarted master reports that it is ready, a write gets all its replicas.

A write that arrives a moment earlier waits, and is not refused.
"""
import os
import threading
import unittest

from harness import SMALL, ClusterTest, fetch
from masters import MastersTest
from timing import real_timeouts
from waiting import wait_for

ROUNDS = int(os.environ.get("CLUSTER_ROUNDS") or (4 if SMALL else 10))


def restart_and_write(test, cluster, round_number):
    """Stops or kills the master, alternately. Then restarts it, and writes as soon as it is ready."""
    if round_number % 2:
        cluster.master.kill()
    else:
        cluster.master.stop()
    cluster.master.start(wait=False)
    write_when_ready(test, cluster, round_number)


def write_when_ready(test, cluster, folder):
    wait_for("the master is ready", lambda: fetch("GET", cluster.url + "/admin/ready").status == 200,
             every=0.002, ignoring=OSError)

    for number in range(3):
        key = f"/ready/{folder}/{number}"
        test.expect(fetch("PUT", cluster.key_url(key), b"value"), 201)
        test.assertEqual(len(cluster.record(key)["volumes"]), cluster.replicas)


class ReadyTest(ClusterTest):
    def keep_writing(self, cluster, folder, refusals, ending):
        """Writes until `ending` is set, and collects the error responses. Failed connections are ignored."""
        count = 0
        while not ending.is_set():
            key = f"/busy/{folder}/{count}"
            count += 1
            try:
                response = fetch("PUT", cluster.key_url(key), b"value")
            except OSError:
                ending.wait(0.005)
                continue
            if response.status != 201:
                refusals.append((key, response))

    def test_writes_through_restarts(self):
        cluster = self.new_cluster(volumes=4, replicas=3)
        refusals, ending = [], threading.Event()
        writers = [threading.Thread(target=self.keep_writing, args=(cluster, number, refusals, ending))
                   for number in range(4)]
        for writer in writers:
            writer.start()

        try:
            for number in range(ROUNDS):
                restart_and_write(self, cluster, number)
        finally:
            ending.set()
            for writer in writers:
                writer.join()

        self.assertEqual(refusals, [])


@real_timeouts
class MastersReadyTest(MastersTest):
    def test_first_start_and_others(self):
        """A store accepts its first object only after it has claimed its disks, that is, recorded on each
        disk that the disk belongs to this store."""
        cluster = self.new_masters(masters=1, etcds=1, volumes=3, start=False)
        for volume in cluster.volumes:
            volume.start()

        cluster.master.start(wait=False)
        write_when_ready(self, cluster, "first")

        for number in range(ROUNDS // 2):
            restart_and_write(self, cluster, number)


if __name__ == "__main__":
    unittest.main()
