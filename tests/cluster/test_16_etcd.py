"""Several masters whose etcd is away, or full."""
import time
import unittest

from etcd_quota import QuotaCases
from harness import SLOW, fetch, poll
from masters import Load, MastersTest, base64_of
from timing import has_speed_limit, racing, real_timeouts, speed_limit


class EtcdTest(MastersTest):
    @real_timeouts
    @has_speed_limit
    def test_majority_lost(self):
        c = self.new_masters(etcds=3)
        other = c.followers()[0]
        self.expect(c.put_at(other, "/before", "value"), 201)
        poll("all have it", 10, lambda: all(
            c.get_at(m, "/before", "stale").status == 200 for m in c.masters))
        for etcd in c.etcds[:2]:
            etcd.kill()

        def refused():
            try:
                return c.put_at(other, "/during", "value", timeout=10).status == 503
            except OSError:
                return False
        poll("writes are refused", 20 * SLOW, refused)
        for master in c.masters:
            self.expect(c.get_at(master, "/before", "stale"), 200)
            self.expect(c.get_at(master, "/before"), 503)
            self.expect(fetch("GET", master.url + "/admin/health"), 200)
        for etcd in c.etcds[:2]:
            with racing():  # The recovery is timed.
                etcd.start()
        began = time.monotonic()
        c.put_soon(other, "/after", "value", seconds=30)
        speed_limit("seconds until writes work with etcd back", time.monotonic() - began, 15)
        for master in c.masters:
            self.expect(c.get_at(master, "/before"), 200)
        self.wait_same(c)

    def test_etcd_node_killed(self):
        """One node less is hardly noticed, whichever it is."""
        c = self.new_masters(etcds=3)
        with Load(c, c.masters[0], "/node") as load:
            for etcd in c.etcds:
                etcd.kill()
                seen = len(load.taken)
                poll("writes go on", 20 * SLOW, lambda: len(load.taken) > seen + 20)
                with racing():  # The next kill may come before the store has recovered.
                    etcd.start()
        self.check_all(c, dict(list(load.taken.items())[-50:]))
        self.wait_same(c)

    @has_speed_limit
    def test_etcd_hangs(self):
        """A master that is to stop does not wait for an etcd that does not answer."""
        c = self.new_masters(masters=2)
        self.expect(c.put_at(c.masters[0], "/before", "value"), 201)
        masters = (c.writer(), *c.followers())
        c.etcds[0].pause()
        for master in masters:
            began = time.monotonic()
            master.stop()
            speed_limit("seconds to stop while etcd hangs", time.monotonic() - began, 3)
        c.etcds[0].resume()

    def test_an_emptied_etcd_is_named_as_the_cause(self):
        c = self.new_masters(masters=1, etcds=1)
        (master,) = c.masters
        self.expect(c.put_soon(master, "/before", "value"), 201)
        status, _ = c.etcd("kv/deleterange", key=base64_of(b"/larder/"), range_end=base64_of(b"/larder0"))
        self.assertEqual(status, 200)
        poll("status names the cause", 20 * SLOW, lambda: b"no longer has the log" in c.larder("status").stdout)
        said = c.larder("status").stdout
        self.assertIn(b"Start a new log", said)
        self.assertNotIn(b"majority", said)
        self.assertIn(b"no longer has the log", self.expect(c.get_at(master, "/before"), 503).body)
        self.expect(c.get_at(master, "/before", "stale"), 200)


class QuotaTest(QuotaCases, MastersTest):
    """With the installed etcd."""

    def test_an_election_just_before_the_quota(self):
        def elect_and_fill(c):
            del self.fill  # Only the first attempt has an election.
            c.etcd("kv/deleterange", key=base64_of(b"/larder/writer"))
            c.put_soon(c.masters[0], "/elected", "value", seconds=60)
            self.fill(c)
        self.fill = elect_and_fill
        self.test_quota_without_a_writer()


if __name__ == "__main__":
    unittest.main()
