"""A master cluster whose etcd is at its quota keeps its leader, and frees the space if it may."""
import threading
import unittest

from etcd_quota import QuotaCases
from masters import MastersTest
from waiting import wait_for


class FullEtcdTest(MastersTest):
    fill, delete, end_alarm = QuotaCases.fill, QuotaCases.delete, QuotaCases.end_alarm

    def new_full(self, *options, **how):
        c = self.new_masters(etcd_options=["--quota-backend-bytes", str(8 << 20)],
                             master_options=["--overwrite", *options], **how)
        c.put_soon(c.master, "/before", "value")
        self.fill(c)
        return c

    def test_a_stalled_append_does_not_cost_the_leader_its_place(self):
        c = self.new_full("--session-ttl", "10m", masters=1)
        wait_for("writes get 507", lambda: c.put_at(c.master, "/during", "value").status == 507)

        # etcd stalls during an append.
        c.etcds[0].pause()
        stalled = threading.Thread(target=c.put_at, args=(c.master, "/stalled", "value"))
        stalled.start()
        wait_for("the append stalls", lambda: "append-unanswered" in c.master.log_text())
        c.etcds[0].resume()
        stalled.join()

        # The master remains the leader, and serves reads.
        wait_for("the term is suspended", lambda: "term-suspended" in c.master.log_text())
        self.assertEqual(c.state(c.master)["role"], "writer")
        self.expect(c.put_at(c.master, "/during", "value"), 507)
        wait_for("reads work", lambda: c.get_at(c.master, "/before").status == 200)

        # Writes work again once etcd has space.
        revision = self.delete(c, b"/filler/", b"/filler0")
        c.etcd("kv/compaction", revision=revision, physical=True)
        self.end_alarm(c)
        c.put_soon(c.master, "/after", "value", seconds=60)

    def test_maintenance_with_a_leader(self):
        c = self.new_full("--cluster-maintain", masters=1, etcds=3)
        self.delete(c, b"/filler/", b"/filler0")
        wait_for("etcd is defragmented", lambda: "event=defragmented" in c.master.log_text())
        c.put_soon(c.master, "/after", "value", seconds=90)

    def test_maintenance_without_a_leader(self):
        c = self.new_full("--cluster-maintain", masters=2)
        for master in c.masters:
            master.stop()
        self.delete(c, b"/filler/", b"/filler0")
        c.masters[1].start()
        c.put_soon(c.masters[1], "/after", "value", seconds=90)
        self.expect(c.get_at(c.masters[1], "/before"), 200)


if __name__ == "__main__":
    unittest.main()
