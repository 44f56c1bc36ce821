"""Tests masters that respond but cannot work; the fault suite has the cases that need root.

Such a master calls itself "sick" in its response to /admin/ready. SlowReads delays the master's reads from
its index. cluster.writer() returns the leader.
"""
import random
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, ClusterTest, fetch
from masters import MastersTest
from slow_reads import FOREVER_MS, SlowReads
from timing import races, real_timeouts
from waiting import wait_for


def readiness(master):
    """Returns the response to /admin/ready, or None if it has reached an event loop that hangs."""
    try:
        return fetch("GET", master.url + "/admin/ready", timeout=1)
    except OSError:
        return None


def await_refusal(master, cause):
    def is_refused():
        response = readiness(master)
        return response and response.status == 503 and cause in response.body
    wait_for(f"{master.name} is not ready", is_refused, every=0.2)


class SoleMasterTest(ClusterTest):
    def test_a_master_reports_that_it_is_sick_while_an_event_loop_hangs(self):
        # The master has two event loops, so one can still respond while the other hangs.
        cluster = self.new_cluster(volumes=1, replicas=1, volume_options=["--sync", "none"], master_options=[
            "--threads", "2", "--cache", "1M", "--sync", "none", "--session-ttl", "3s"])

        # The keys are long and random, so that they do not fit in the cache.
        keys = [f"/{number:03}" + random.Random(number).randbytes(490).hex() for number in range(600)]
        uncached_key = keys[len(keys) // 2]
        with ThreadPoolExecutor(max_workers=8) as pool:
            # Threads cannot share cluster.put(), whose one connection would mix up their responses.
            uploads = [pool.submit(fetch, "PUT", cluster.key_url(key), b"value") for key in keys]
        for upload in uploads:
            self.expect(upload.result(), 201)

        cluster.master.stop()
        disk = SlowReads(cluster.path("slow"))
        disk.apply_to(cluster.master)
        cluster.start_master()
        cluster.settle()

        with ThreadPoolExecutor(max_workers=1) as pool:
            # A read from the index hangs, so the master reports that it is sick.
            disk.delay(FOREVER_MS)
            try:
                read = pool.submit(fetch, "GET", cluster.key_url(uncached_key), timeout=300 * SLOW)
                await_refusal(cluster.master, b"this master is sick: it has stopped handling some of its")
            finally:
                disk.delay(0)

        # The read and the master recover when the disk does.
        self.expect(read.result(), 200)
        cluster.wait_master_ready()


@real_timeouts
class FullLeaderTest(MastersTest):
    @races  # A leader with a full index disk cannot save the results of its health checks.
    def test_a_full_leader_gives_way_only_to_a_better_master(self):
        cluster = self.new_masters(masters=3, start=False)
        first, second, third = cluster.masters
        for master in first, second:
            master.argv += ["--reserve", "1000T"]  # No disk has that much free space, so it is full.
        for server in *cluster.volumes, first:
            server.start()
        self.assertIs(cluster.writer(), first)

        # A second master with a full disk does not take over.
        second.start()
        await_refusal(second, b"is sick: its index disk is full")
        self.expect(cluster.put_at(second, "/key", "value"), 507)
        reason_for_giving_way = 'reason="its index disk is full"'
        self.assertNotIn(reason_for_giving_way, first.log_text())
        self.assertNotIn(reason_for_giving_way, second.log_text())

        # A master with free space does, and writes then work through every master.
        third.start()
        for master in cluster.masters:
            cluster.put_soon(master, "/" + master.name, "value", seconds=60)
        self.assertIs(cluster.writer(), third)


if __name__ == "__main__":
    unittest.main()
