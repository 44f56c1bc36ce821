"""Once a restarted master reports that it is ready, a write gets all its replicas.

A write that arrives a moment earlier waits, and is not refused.
"""
import itertools
import os
import threading
import unittest

from harness import SMALL, ClusterTest, fetch
from masters import MastersTest
from timing import real_timeouts
from waiting import wait_for

ROUNDS = int(os.environ.get("CLUSTER_ROUNDS") or (4 if SMALL else 10))


def start_and_write_as_soon_as_ready(test, cluster, folder):
    """Starts the master, and checks that its first three objects get all their replicas."""
    cluster.master.start(wait=False)
    wait_for("the master is ready", lambda: fetch("GET", cluster.url + "/admin/ready").status == 200,
             every=0.002, ignoring=OSError)

    for number in range(3):
        key = f"/ready/{folder}/{number}"
        test.expect(fetch("PUT", cluster.key_url(key), b"value"), 201)
        test.assertEqual(len(cluster.record(key)["volumes"]), cluster.replicas)


def restart_repeatedly(test, cluster, rounds):
    """Alternates between a clean stop and a crash, and writes after each start."""
    ways_to_end = itertools.cycle([cluster.master.stop, cluster.master.kill])
    for round_number in range(rounds):
        end_master = next(ways_to_end)
        end_master()
        start_and_write_as_soon_as_ready(test, cluster, folder=round_number)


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

    def test_no_write_is_refused_or_under_replicated_around_a_restart(self):
        cluster = self.new_cluster(volumes=4, replicas=3)
        refusals = []
        ending = threading.Event()
        writers = [threading.Thread(target=self.keep_writing, args=(cluster, number, refusals, ending))
                   for number in range(4)]
        for writer in writers:
            writer.start()

        try:
            restart_repeatedly(self, cluster, ROUNDS)
        finally:
            ending.set()
            for writer in writers:
                writer.join()

        self.assertEqual(refusals, [])


@real_timeouts
class MastersReadyTest(MastersTest):
    def test_a_leader_writes_all_replicas_after_its_first_start_and_after_restarts(self):
        """A store accepts its first object only after it has claimed its disks, that is, recorded on each
        disk that the disk belongs to this store."""
        cluster = self.new_masters(masters=1, etcds=1, volumes=3, start=False)
        for volume in cluster.volumes:
            volume.start()

        start_and_write_as_soon_as_ready(self, cluster, folder="first")
        restart_repeatedly(self, cluster, ROUNDS // 2)


if __name__ == "__main__":
    unittest.main()
