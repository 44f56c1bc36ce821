"""What clients see while a master cluster changes its leader."""
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, Raw, fetch, free_port, start_together
from masters import MastersTest, base64_of
from s3 import endpoint_of
from timing import has_speed_limit, no_stalls, speed_limit
from waiting import wait_for


def timed(began, request):
    """Returns the status, or 0 for a failed connection, and the seconds from `began` to the response."""
    try:
        status = request().status
    except OSError:
        status = 0
    return status, time.monotonic() - began


class ElectionTest(MastersTest):
    @no_stalls
    @has_speed_limit
    def test_writes_wait_for_the_next_leader(self):
        c = self.new_masters(start=False, master_options=["--overwrite", "--session-ttl", "3s"])
        for master in c.masters:
            master.argv += ["--s3", str(free_port())]
        start_together(c.volumes)
        c.start_master()
        wait_for("there is a bucket", lambda: endpoint_of(c.master).put("/bucket").status in (200, 409))

        # Writes through both APIs arrive just after the leader has died or stalled.
        for fault in ("kill", "pause"):
            leader = c.writer()
            others = [m for m in c.masters if m is not leader]
            began = time.monotonic()
            getattr(leader, fault)()
            requests = [lambda m=m, f=fault: c.put_at(m, "/%s/%s" % (f, m.name), "value") for m in others]
            requests += [lambda m=m: endpoint_of(m).put("/bucket/" + m.name, b"value") for m in others]
            with ThreadPoolExecutor(len(requests)) as pool:
                results = list(pool.map(timed, [began] * len(requests), requests))
            for status, seconds in results:
                # A slow machine may exceed the limit of the wait, but nothing may fail at once.
                self.assertTrue(status in (200, 201) or seconds > 1.5, (fault, results))
                speed_limit("seconds for a write during an election",
                            seconds if status in (200, 201) else 60, 10)

            (leader.start if fault == "kill" else leader.resume)()
            c.wait_master_ready()

    def test_a_leader_whose_lease_is_revoked_early_serves_no_old_data(self):
        c = self.new_masters(masters=2, master_options=["--overwrite", "--session-ttl", "10m"])
        leader, (other,) = c.writer(), c.followers()
        c.put_soon(leader, "/before", "value")
        lease = c.etcd("kv/range", key=base64_of(b"/larder/writer"))[1]["kvs"][0]["lease"]
        with Raw(leader.port) as reader, Raw(leader.port) as deleter, Raw(leader.port) as shard:
            for connection in (reader, deleter, shard):
                connection.send(b"HEAD /admin/health HTTP/1.1\r\nHost: a\r\n\r\n")
                self.assertEqual(connection.answer("HEAD").status, 200)

            # The leader is paused and replaced, although its own clock says that its lease is valid.
            self.expect(c.get_at(leader, "/new"), 404)
            leader.pause()
            self.assertEqual(c.etcd("lease/revoke", ID=lease)[0], 200)
            c.put_soon(other, "/new", "value", seconds=60, timeout=15)

            # Requests about the new key await it when it resumes, and none of them gets a 404.
            shard.send(b"DELETE /admin/stored/new HTTP/1.1\r\nHost: a\r\n\r\n")
            reader.send(b"GET /new HTTP/1.1\r\nHost: a\r\n\r\n")
            deleter.send(b"DELETE /new HTTP/1.1\r\nHost: a\r\n\r\n")  # A 404 would need no append.
            leader.resume()
            self.assertIn(reader.answer().status, (302, 503))
            self.assertIn(deleter.answer().status, (307, 503))
            self.assertIn(shard.answer().status, (307, 503))

    def test_a_leader_whose_lease_is_revoked_early_loses_no_s3_delete(self):
        c = self.new_masters(masters=2, start=False, master_options=["--session-ttl", "10m"])
        for master in c.masters:
            master.argv += ["--s3", str(free_port())]
        start_together(c.volumes)
        c.start_master()
        leader, (other,) = c.writer(), c.followers()
        endpoint = endpoint_of(leader)
        wait_for("there is a bucket", lambda: endpoint.put("/bucket").status in (200, 409))
        lease = c.etcd("kv/range", key=base64_of(b"/larder/writer"))[1]["kvs"][0]["lease"]

        with Raw(endpoint.port) as connection:
            connection.send(endpoint.request_head("HEAD", "/bucket"))
            self.assertEqual(connection.answer("HEAD").status, 200)

            # The leader is paused and replaced, and its successor stores an object.
            leader.pause()
            self.assertEqual(c.etcd("lease/revoke", ID=lease)[0], 200)
            wait_for("there is a new leader", lambda: c.state(other)["role"] == "writer")
            wait_for("it has stored an object",
                     lambda: endpoint_of(other).put("/bucket/new", b"value").status == 200)

            # The former leader may refuse the delete, but may report success only if the object is gone.
            connection.send(endpoint.request_head("DELETE", "/bucket/new"))
            leader.resume()
            if self.expect(connection.answer(), 204, 503).status == 204:
                self.expect(endpoint_of(other).get("/bucket/new"), 404)

    def test_a_leader_that_cannot_reach_etcd_does_not_report_a_missing_key(self):
        c = self.new_masters(masters=1, etcds=1, master_options=["--session-ttl", "10m"])
        c.put_soon(c.master, "/before", "value")
        c.etcds[0].pause()
        self.addCleanup(c.etcds[0].resume)
        time.sleep(0.5)  # longer than a read lease
        self.expect(fetch("DELETE", c.master.url + "/missing", timeout=60 * SLOW), 503)


if __name__ == "__main__":
    unittest.main()
