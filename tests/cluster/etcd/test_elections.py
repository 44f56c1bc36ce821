"""What clients see while a master cluster changes its leader.

The leader, which the status and the helpers call "writer", holds the key /larder/writer in etcd under a lease
that lasts for --session-ttl. With a lease of ten minutes, a paused leader still believes in its lease after
the test has revoked it.
"""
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
    """Returns the status, or 0 for a failed connection, and the seconds from `began` to the response."""
    try:
        status = request().status
    except OSError:
        status = 0
    return status, time.monotonic() - began


def lease_of_leader(cluster):
    _, response = cluster.etcd("kv/range", key=base64_of(b"/larder/writer"))
    return response["kvs"][0]["lease"]


class ElectionTest(MastersTest):
    @no_stalls
    @has_speed_limit
    def test_writes_wait_for_the_next_leader(self):
        cluster = self.new_masters(start=False, master_options=["--overwrite", "--session-ttl", "3s"])
        for master in cluster.masters:
            master.argv += ["--s3", str(free_port())]
        start_together(cluster.volumes)
        cluster.start_master()
        wait_for("there is a bucket", lambda: endpoint_of(cluster.master).put("/bucket").status in (200, 409))

        # Writes through both APIs arrive just after the leader has died or stalled.
        for fault, cause_fault, end_fault in (("kill", Server.kill, Server.start),
                                              ("pause", Server.pause, Server.resume)):
            leader = cluster.writer()
            requests = []
            for master in cluster.masters:
                if master is not leader:
                    requests.append(partial(cluster.put_at, master, f"/{fault}/{master.name}", "value"))
                    requests.append(partial(endpoint_of(master).put, "/bucket/" + master.name, b"value"))

            began = time.monotonic()
            cause_fault(leader)
            with ThreadPoolExecutor(len(requests)) as pool:
                results = list(pool.map(partial(status_and_seconds, began), requests))

            for status, seconds in results:
                # A slow machine may exceed the limit of the wait, but nothing may fail at once.
                self.assertTrue(status in (200, 201) or seconds > 1.5, (fault, results))
                speed_limit("seconds for a write during an election",
                            seconds if status in (200, 201) else 60, 10)

            end_fault(leader)
            cluster.wait_master_ready()

    def test_a_leader_whose_lease_is_revoked_early_serves_no_old_data(self):
        cluster = self.new_masters(masters=2, master_options=["--overwrite", "--session-ttl", "10m"])
        leader, (other,) = cluster.writer(), cluster.followers()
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
            self.assertEqual(cluster.etcd("lease/revoke", ID=lease)[0], 200)
            cluster.put_soon(other, "/new", "value", seconds=60, timeout=15)

            # Requests about the new key await it when it resumes, and none of them gets a 404. It may
            # redirect or refuse them. /admin/stored/KEY is the route by which another shard deletes a key.
            shard.send(b"DELETE /admin/stored/new HTTP/1.1\r\nHost: a\r\n\r\n")
            reader.send(b"GET /new HTTP/1.1\r\nHost: a\r\n\r\n")
            deleter.send(b"DELETE /new HTTP/1.1\r\nHost: a\r\n\r\n")  # A 404 would need no append.
            leader.resume()
            self.assertIn(reader.answer().status, (302, 503))
            self.assertIn(deleter.answer().status, (307, 503))
            self.assertIn(shard.answer().status, (307, 503))

    def test_a_leader_whose_lease_is_revoked_early_loses_no_s3_delete(self):
        cluster = self.new_masters(masters=2, start=False, master_options=["--session-ttl", "10m"])
        for master in cluster.masters:
            master.argv += ["--s3", str(free_port())]
        start_together(cluster.volumes)
        cluster.start_master()
        leader, (other,) = cluster.writer(), cluster.followers()
        endpoint = endpoint_of(leader)
        wait_for("there is a bucket", lambda: endpoint.put("/bucket").status in (200, 409))
        lease = lease_of_leader(cluster)

        with Raw(endpoint.port) as connection:
            connection.send(endpoint.request_head("HEAD", "/bucket"))
            self.assertEqual(connection.answer("HEAD").status, 200)

            # The leader is paused and replaced, and its successor stores an object.
            leader.pause()
            self.assertEqual(cluster.etcd("lease/revoke", ID=lease)[0], 200)
            wait_for("there is a new leader", lambda: cluster.state(other)["role"] == "writer")
            wait_for("the new leader stores an object",
                     lambda: endpoint_of(other).put("/bucket/new", b"value").status == 200)

            # The former leader may refuse the delete, but may report success only if the object is gone.
            connection.send(endpoint.request_head("DELETE", "/bucket/new"))
            leader.resume()
            if self.expect(connection.answer(), 204, 503).status == 204:
                self.expect(endpoint_of(other).get("/bucket/new"), 404)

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
