"""Tests what clients see while a master cluster changes its leader.

The leader, which the status and the helpers call "writer", holds the key /larder/writer in etcd under a lease
that lasts for --session-ttl. With a lease of ten minutes, a paused leader still believes in its lease after
the test has revoked it.
"""
import math
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness import SLOW, Raw, Server, fetch, free_port, start_together
from masters import MastersTest, base64_of
from s3 import endpoint_of
from timing import has_speed_limit, no_stalls, speed_limit
from waiting import wait_for


def status_and_seconds(began, request):
    """Returns the status, or None for a failed connection, and the seconds from `began` to the response."""
    try:
        status = request().status
    except OSError:
        status = None
    return status, time.monotonic() - began


def lease_of_leader(cluster):
    _, response = cluster.etcd("kv/range", key=base64_of(b"/larder/writer"))
    return response["kvs"][0]["lease"]


class ElectionTest(MastersTest):
    def cluster_with_bucket(self, **options):
        """Starts masters that each have an S3 endpoint, and creates /bucket."""
        cluster = self.new_masters(start=False, **options)
        for master in cluster.masters:
            master.argv += ["--s3", str(free_port())]
        start_together(cluster.volumes)
        cluster.start_master()

        endpoint = endpoint_of(cluster.writer())
        wait_for("there is a bucket", lambda: endpoint.put("/bucket").status in (200, 409))
        return cluster

    def revoke(self, cluster, lease):
        status, _ = cluster.etcd("lease/revoke", ID=lease)
        self.assertEqual(status, 200)

    def assert_writes_wait_for_an_election(self, cluster, leader, fault):
        """Calls fault(leader), and at once writes to every follower through both APIs."""
        requests = []
        for master in cluster.masters:
            if master is not leader:
                requests.append(partial(cluster.put_at, master, f"/{fault.__name__}/{master.name}", "value"))
                requests.append(partial(endpoint_of(master).put, "/bucket/" + master.name, b"value"))

        began = time.monotonic()
        fault(leader)
        with ThreadPoolExecutor(len(requests)) as pool:
            results = list(pool.map(partial(status_and_seconds, began), requests))

        for status, seconds in results:
            if status in (200, 201):
                speed_limit("seconds for a write during an election", seconds, limit=10)
            else:
                # On a slow machine, a follower may give up waiting, but it may not refuse at once. Under
                # `make bench`, every failed write is an error.
                self.assertGreater(seconds, 1.5, results)
                speed_limit("seconds for a write during an election", math.inf, limit=10)

    @no_stalls
    @has_speed_limit
    def test_writes_wait_for_the_next_leader(self):
        cluster = self.cluster_with_bucket(masters=3, master_options=["--overwrite", "--session-ttl", "3s"])

        # The leader dies, and then returns.
        leader = cluster.writer()
        self.assert_writes_wait_for_an_election(cluster, leader, fault=Server.kill)
        leader.start()
        cluster.wait_master_ready()

        # The next leader stalls, and then continues.
        leader = cluster.writer()
        self.assert_writes_wait_for_an_election(cluster, leader, fault=Server.pause)
        leader.resume()
        cluster.wait_master_ready()

    def test_a_leader_whose_lease_is_revoked_early_serves_no_old_data(self):
        cluster = self.new_masters(masters=2, master_options=["--overwrite", "--session-ttl", "10m"])
        leader = cluster.writer()
        (successor,) = cluster.followers()
        cluster.put_soon(leader, "/before", "value")
        lease = lease_of_leader(cluster)

        with Raw(leader.port) as reader, Raw(leader.port) as deleter, Raw(leader.port) as shard:
            # A first request makes sure that the leader has accepted each connection before its pause.
            for connection in (reader, deleter, shard):
                connection.send(b"HEAD /admin/health HTTP/1.1\r\nHost: a\r\n\r\n")
                self.assertEqual(connection.answer("HEAD").status, 200)

            # The leader is paused and replaced, although its own clock says that its lease is valid.
            self.expect(cluster.get_at(leader, "/new"), 404)
            leader.pause()
            self.revoke(cluster, lease)
            cluster.put_soon(successor, "/new", "value", seconds=60, timeout=15)

            # Requests about the new key await it when it resumes, and none of them gets a 404. It may
            # redirect or refuse them. /admin/stored/KEY is the route by which another shard deletes a key.
            shard.send(b"DELETE /admin/stored/new HTTP/1.1\r\nHost: a\r\n\r\n")
            reader.send(b"GET /new HTTP/1.1\r\nHost: a\r\n\r\n")
            # A 404 would not involve etcd.
            deleter.send(b"DELETE /new?redirect HTTP/1.1\r\nHost: a\r\n\r\n")
            leader.resume()
            self.assertIn(reader.answer().status, (302, 503))
            self.assertIn(deleter.answer().status, (307, 503))
            self.assertIn(shard.answer().status, (307, 503))

    def test_a_leader_whose_lease_is_revoked_early_loses_no_s3_delete(self):
        cluster = self.cluster_with_bucket(masters=2, master_options=["--session-ttl", "10m"])
        leader = cluster.writer()
        (successor,) = cluster.followers()
        endpoint = endpoint_of(leader)
        lease = lease_of_leader(cluster)

        with Raw(endpoint.port) as connection:
            # A first request makes sure that the leader has accepted the connection before its pause.
            connection.send(endpoint.request_head("HEAD", "/bucket"))
            self.assertEqual(connection.answer("HEAD").status, 200)

            # The leader is paused and replaced, and its successor stores an object.
            leader.pause()
            self.revoke(cluster, lease)
            wait_for("there is a new leader", lambda: cluster.state(successor)["role"] == "writer")
            wait_for("the new leader stores an object",
                     lambda: endpoint_of(successor).put("/bucket/new", b"value").status == 200)

            # The former leader may refuse the delete, but may report success only if the object is gone.
            connection.send(endpoint.request_head("DELETE", "/bucket/new"))
            leader.resume()
            response = self.expect(connection.answer(), 204, 503)
            if response.status == 204:
                self.expect(endpoint_of(successor).get("/bucket/new"), 404)

    def test_a_leader_that_cannot_reach_etcd_does_not_report_a_missing_key(self):
        cluster = self.new_masters(masters=1, etcds=1, master_options=["--session-ttl", "10m"])
        cluster.put_soon(cluster.master, "/before", "value")

        cluster.etcds[0].pause()
        self.addCleanup(cluster.etcds[0].resume)
        # The leader trusts its index without asking etcd for 250 ms (READ_LEASE_MS) after its last poll.
        time.sleep(0.5)

        self.expect(fetch("DELETE", cluster.master.url + "/missing", timeout=60 * SLOW), 503)


if __name__ == "__main__":
    unittest.main()
