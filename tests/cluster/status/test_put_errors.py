"""The refusal of a PUT says what is wrong, and on which server."""
import os
import unittest

from harness import SLOW, ClusterTest, Raw, fetch
from masters import MastersTest
from timing import real_timeouts
from waiting import wait_for


class ReasonsTest(ClusterTest):
    def names_the_dead(self, c, body):
        self.assertEqual([v.address.encode() in body for v in c.volumes], [False, True, True], body)

    def test_volumes_are_down(self):
        """The error names the volumes both before and after the master has noticed that they are down."""
        c = self.new_cluster(volumes=3)
        self.expect(c.put("/k", "1"), 201)

        with Raw(c.port) as upload:
            # The master chooses the volumes first. Otherwise it might notice that one is down, and try
            # only the other.
            upload.send(b"PUT /new HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n")
            self.expect(upload.answer(), 100)
            for volume in c.volumes[1:]:
                volume.kill()
            self.names_the_dead(c, self.expect(upload.send(b"2").answer(), 503).body)

        body = wait_for("the master has noticed it", lambda: next(
            (a.body for a in [c.put("/new", "2")] if b"are down" in a.body), None), within=10 * SLOW)
        self.names_the_dead(c, body)

        # Writes work again when the volumes return.
        for volume in c.volumes[1:]:
            volume.start()
        wait_for("a value is taken", lambda: c.put("/new", "2").status == 201, within=10 * SLOW)

    def test_disk_of_the_index_is_full(self):
        c = self.new_cluster(volumes=1, start=False)
        c.master.argv += ["--reserve", "%dG" % (1 << 20)]
        c.volumes[0].start()
        c.start_master(ready=False)
        body = wait_for("it looks for room", lambda: next(
            (a.body for a in [c.put("/k", "1")] if a.status == 507), None), within=10 * SLOW)
        for word in (os.path.basename(c.path("index")), "%d MiB" % (1 << 30), "--reserve"):
            self.assertIn(word.encode(), body)


@real_timeouts
class EtcdReasonTest(MastersTest):
    def test_etcd_does_not_answer(self):
        c = self.new_masters(masters=1, volumes=1)
        self.expect(c.put_at(c.masters[0], "/k", "1"), 201)
        c.etcds[0].kill()

        def told():
            answer = c.put_at(c.masters[0], "/k", "2", timeout=30)
            self.expect(answer, 201, 503)
            return b"etcd" in answer.body and c.etcds[0].address.encode() in answer.body
        wait_for("it says that etcd does not answer, and where", told, every=0.2)
        wait_for("reads are refused, too", lambda: fetch(
            "GET", c.masters[0].url + "/admin/ready").body.startswith(b"writes and reads are refused"))
        wait_for("the outage is logged", lambda: "event=etcd-does-not-answer" in c.masters[0].log_text())
        c.etcds[0].start()
        c.put_soon(c.masters[0], "/k", "3", 30 * SLOW)


if __name__ == "__main__":
    unittest.main()
