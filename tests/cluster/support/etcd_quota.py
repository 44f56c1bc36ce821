"""The tests of etcd's quota, which run against several versions of etcd."""
import base64
import os
import time

from harness import fetch, start_together
from masters import base64_of
from waiting import wait_for


class QuotaCases:
    """At etcd's quota, writes get 507, every master still serves reads, and nothing is lost. larder frees the
    space that it can, and writes resume once there is enough."""

    TTL = 3  # The default --session-ttl.

    def fill(self, cluster):
        """Fills etcd up to its quota with other data."""
        block = base64_of(os.urandom(1 << 20))
        for i in range(40):
            _, response = cluster.etcd("kv/put", key=base64_of(b"/filler/%d" % i), value=block)
            if "space exceeded" in str(response):  # A slow etcd may also time out.
                return
        self.fail("etcd has no quota")

    def delete(self, cluster, key, end=b""):
        """Deletes a key or a range in etcd, and returns the new revision."""
        status, answer = cluster.etcd("kv/deleterange", key=base64_of(key), range_end=base64_of(end))
        self.assertEqual(status, 200)
        return int(answer["header"]["revision"])

    def end_alarm(self, cluster):
        """Defragments etcd and clears its alarm, which only an operator does."""
        for etcd in cluster.etcds:
            fetch("POST", etcd.url + "/v3/maintenance/defragment", b"{}")
        _, alarms = cluster.etcd("maintenance/alarm")
        for alarm in alarms.get("alarms", []):
            cluster.etcd("maintenance/alarm", action="DEACTIVATE", alarm="NOSPACE",
                         memberID=alarm["memberID"])

    def new_full(self, etcds):
        """Returns a cluster whose etcd is at its quota. The position of an offline master keeps the log from
        being trimmed."""
        cluster = self.new_masters(etcds=etcds, etcd_options=["--quota-backend-bytes", str(16 << 20)],
                                   master_options=["--overwrite", "--grace", "100ms",
                                                   "--session-ttl", "%ds" % self.TTL], start=False)
        start_together(cluster.volumes)
        cluster.start_master()
        self.assertEqual(cluster.etcd("kv/put", key=base64_of(b"/larder/positions/away:1"),
                                      value=base64_of(b"0"))[0], 200)
        for i in range(20):
            cluster.put_soon(cluster.masters[0], "/before/%d" % i, "value")
        for _ in range(10):
            if self.fill_undisturbed(cluster):
                return cluster
            revision = self.delete(cluster, b"/filler/", b"/filler0")
            cluster.etcd("kv/compaction", revision=revision, physical=True)
            self.end_alarm(cluster)
        self.fail("the leader or the log changed every time that etcd was filled")

    def read(self, cluster, key, end=b""):
        """Returns etcd's entries for a key or a range."""
        def attempt():
            status, response = cluster.etcd("kv/range", key=base64_of(key), range_end=base64_of(end))
            return status == 200 and response
        return wait_for("etcd responds", attempt).get("kvs", [])

    def fill_undisturbed(self, cluster):
        """Fills etcd, and returns False if an election got in the way.

        A full etcd elects no leader, and accepts no positions. An election just before that leaves either
        no leader, or log entries beyond the published positions, which the masters must keep.
        """
        cluster.put_soon(cluster.masters[0], "/before", "value", seconds=60)
        leader = self.read(cluster, b"/larder/writer")
        cluster.settle()
        wait_for("all positions are published", lambda: self.all_published(cluster), every=0.2)
        self.fill(cluster)
        wait_for("etcd raises its alarm", lambda: cluster.etcd("maintenance/alarm")[1].get("alarms"))
        self.last_append = self.read(cluster, b"/larder/head")[0]["mod_revision"]
        if not leader or self.read(cluster, b"/larder/writer") != leader or not self.all_published(cluster):
            return False
        wait_for("writes get 507", lambda: cluster.put_at(cluster.writer(), "/during", "value").status == 507)
        return True

    def all_published(self, cluster):
        """Returns whether etcd knows that all masters have synced the whole log."""
        def numbers(*keys):
            return [int(base64.b64decode(kv["value"]).split()[0]) for kv in self.read(cluster, *keys)
                    if b"away" not in base64.b64decode(kv["key"])]
        return numbers(b"/larder/positions/", b"/larder/positions0") == numbers(b"/larder/head") * 3

    def check_reads(self, cluster):
        for master in cluster.masters:
            if master.running():
                self.expect(cluster.get_at(master, "/before"), 200)
                self.expect(cluster.get_at(master, "/before", "stale"), 200)
                self.expect(cluster.get_at(master, "/during"), 404)

    def wait_trimmed(self, cluster):
        """Waits until the log is empty, and etcd has compacted its old entries."""
        wait_for("the log is trimmed", lambda: cluster.log_keys() == 0, every=0.2)
        wait_for("etcd is compacted",
                 lambda: "compacted" in str(cluster.etcd("kv/range", key=base64_of(b"/larder/head"),
                                                         revision=self.last_append)), every=0.2)

    def wait_writes(self, cluster):
        """Ends etcd's alarm, and waits until every running master accepts writes again."""
        self.end_alarm(cluster)
        for master in cluster.masters:
            if master.running():
                cluster.put_soon(master, "/after", "value", seconds=20)
                self.expect(cluster.get_at(master, "/before"), 200)
        self.wait_same(cluster)

    def test_quota(self):
        cluster = self.new_full(etcds=3)
        other = cluster.followers()[0]
        time.sleep(4)  # This outlasts anything that the masters remember from before.

        # At the quota, the leader keeps its lease. Reads work, and writes get 507.
        lease = cluster.etcd("kv/range", key=base64_of(b"/larder/writer"))[1]["kvs"][0]["lease"]
        wait_for("the leader renews its lease",
                 lambda: int(cluster.etcd("lease/timetolive", ID=lease)[1].get("TTL", 0)) >= self.TTL - 2,
                 every=0.1)
        self.check_reads(cluster)
        for master in cluster.masters:
            self.assertEqual(cluster.put_at(master, "/during", "value").status, 507)
            wait_for(f"{master.name} is not ready",
                     lambda master=master: fetch("GET", master.url + "/admin/ready").status == 503)
        self.assertGreater(cluster.log_keys(), 20)

        # A master that starts now gets no lease, but still follows the leader.
        other.stop()
        other.start()
        wait_for("it knows the writer", lambda: cluster.put_at(other, "/during", "value").status == 507)
        self.check_reads(cluster)

        # Once the filler and the absent master's position are gone, the log is trimmed and writes work again.
        self.delete(cluster, b"/filler/", b"/filler0")
        self.delete(cluster, b"/larder/positions/away:1")
        self.wait_trimmed(cluster)
        self.check_reads(cluster)
        self.wait_writes(cluster)

    def test_quota_without_a_writer(self):
        """No leader can be elected then, but the log is still trimmed."""
        cluster = self.new_full(etcds=1)
        cluster.writer().kill()
        time.sleep(4)  # This outlasts anything that the masters remember from before.
        self.check_reads(cluster)
        wait_for("writes get 503", lambda: all(
            cluster.put_at(master, "/during", "value", follow=False).status == 503
            for master in cluster.masters if master.running()))
        self.check_reads(cluster)
        self.delete(cluster, b"/filler/", b"/filler0")
        self.delete(cluster, b"/larder/positions/away:1")
        self.wait_trimmed(cluster)
        self.wait_writes(cluster)
