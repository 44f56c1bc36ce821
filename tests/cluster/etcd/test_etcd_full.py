"""Tests that a master cluster whose etcd is at its quota keeps its leader, and frees the space if it may.

The leader commits each change by an append to a log in etcd, so it cannot write while etcd is full. The
status calls the leader "writer". With --cluster-maintain, the masters defragment etcd and clear its alarm.
Without that option, the test does so with end_alarm().
"""
import threading
import unittest

from etcd_quota import QuotaCases
from masters import MastersTest
from waiting import wait_for, wait_for_log


class FullEtcdTest(MastersTest):
    # These helpers are borrowed, because deriving from QuotaCases would run its tests too.
    fill_etcd = QuotaCases.fill
    delete_from_etcd = QuotaCases.delete
    end_alarm = QuotaCases.end_alarm

    def delete_filler(self, cluster):
        """Deletes the keys with which fill_etcd() has filled etcd, and returns etcd's revision."""
        return self.delete_from_etcd(cluster, b"/filler/", end=b"/filler0")  # "0" follows "/" in ASCII.

    def cluster_with_full_etcd(self, *master_options, **layout):
        cluster = self.new_masters(etcd_options=["--quota-backend-bytes", str(8 << 20)],
                                   master_options=["--overwrite", *master_options], **layout)
        cluster.put_soon(cluster.master, "/before", "value")
        self.fill_etcd(cluster)
        return cluster

    def test_a_stalled_append_does_not_cost_the_leader_its_place(self):
        cluster = self.cluster_with_full_etcd("--session-ttl", "10m", masters=1)
        wait_for("writes get 507", lambda: cluster.put_at(cluster.master, "/during", "value").status == 507)

        # etcd stalls during an append.
        cluster.etcds[0].pause()
        stalled = threading.Thread(target=cluster.put_at, args=(cluster.master, "/stalled", "value"))
        stalled.start()
        wait_for_log(cluster.master, "append-unanswered")
        cluster.etcds[0].resume()
        stalled.join()

        # The master remains the leader, and serves reads.
        wait_for_log(cluster.master, "term-suspended")
        self.assertEqual(cluster.state(cluster.master)["role"], "writer")
        self.expect(cluster.put_at(cluster.master, "/during", "value"), 507)
        wait_for("reads work", lambda: cluster.get_at(cluster.master, "/before").status == 200)

        # Writes work again once etcd has space.
        revision = self.delete_filler(cluster)
        cluster.etcd("kv/compaction", revision=revision, physical=True)
        self.end_alarm(cluster)
        cluster.put_soon(cluster.master, "/after", "value", seconds=60)

    def test_the_leader_defragments_a_managed_etcd_and_writes_again(self):
        cluster = self.cluster_with_full_etcd("--cluster-maintain", masters=1, etcds=3)

        self.delete_filler(cluster)

        wait_for_log(cluster.master, "event=defragmented")
        cluster.put_soon(cluster.master, "/after", "value", seconds=90)

    def test_a_master_frees_a_managed_etcd_although_no_leader_can_be_elected(self):
        """A full etcd refuses the write that elects a leader."""
        cluster = self.cluster_with_full_etcd("--cluster-maintain", masters=2)
        first, second = cluster.masters
        first.stop()
        second.stop()
        self.delete_filler(cluster)

        second.start()

        cluster.put_soon(second, "/after", "value", seconds=90)
        self.expect(cluster.get_at(second, "/before"), 200)


if __name__ == "__main__":
    unittest.main()
