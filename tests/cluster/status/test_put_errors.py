"""The refusal of a PUT says what is wrong, and on which server."""
import os
import unittest

from harness import SLOW, ClusterTest, Raw, fetch
from masters import MastersTest
from timing import real_timeouts
from waiting import wait_for, wait_for_log


class ReasonsTest(ClusterTest):
    def assert_names_killed_volumes(self, cluster, body):
        """Checks that the body names the second and the third volume, and not the first."""
        self.assertEqual([volume.address.encode() in body for volume in cluster.volumes], [False, True, True],
                         body)

    def test_volumes_are_down(self):
        """The error names the volumes both before and after the master has noticed that they are down."""
        cluster = self.new_cluster(volumes=3)
        self.expect(cluster.put("/k", "1"), 201)

        with Raw(cluster.port) as upload:
            # The master chooses the volumes first. Otherwise it might notice that one is down, and try
            # only the other.
            upload.send(b"PUT /new HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n")
            self.expect(upload.answer(), 100)
            for volume in cluster.volumes[1:]:
                volume.kill()
            self.assert_names_killed_volumes(cluster, self.expect(upload.send(b"2").answer(), 503).body)

        def refusal_that_says_down():
            body = cluster.put("/new", "2").body
            return b"are down" in body and body
        self.assert_names_killed_volumes(cluster,
                                         wait_for("the master has noticed it", refusal_that_says_down))

        # Writes work again when the volumes return.
        for volume in cluster.volumes[1:]:
            volume.start()
        wait_for("an upload succeeds", lambda: cluster.put("/new", "2").status == 201)

    def test_disk_of_the_index_is_full(self):
        cluster = self.new_cluster(volumes=1, start=False)
        # No disk has this much free space. The refusal gives the same amount in MiB.
        cluster.master.argv += ["--reserve", "%dG" % (1 << 20)]
        cluster.volumes[0].start()
        cluster.start_master(ready=False)

        def refusal_for_space():
            response = cluster.put("/k", "1")
            return response.status == 507 and response.body
        body = wait_for("uploads are refused", refusal_for_space)

        for word in (os.path.basename(cluster.path("index")), "%d MiB" % (1 << 30), "--reserve"):
            self.assertIn(word.encode(), body)


@real_timeouts
class EtcdReasonTest(MastersTest):
    def test_etcd_does_not_answer(self):
        cluster = self.new_masters(masters=1, volumes=1)
        self.expect(cluster.put_at(cluster.masters[0], "/k", "1"), 201)
        cluster.etcds[0].kill()
        master = cluster.masters[0]

        def refusal_names_etcd():
            response = self.expect(cluster.put_at(master, "/k", "2", timeout=30), 201, 503)
            return b"etcd" in response.body and cluster.etcds[0].address.encode() in response.body

        def refuses_reads():
            return fetch("GET", master.url + "/admin/ready").body.startswith(b"writes and reads are refused")

        wait_for("a refusal names etcd and its address", refusal_names_etcd, every=0.2)
        wait_for("reads are refused, too", refuses_reads)
        wait_for_log(master, "event=etcd-does-not-answer")

        # Writes work again when etcd returns. put_soon() retries until the PUT succeeds.
        cluster.etcds[0].start()
        cluster.put_soon(cluster.masters[0], "/k", "3", 30 * SLOW)


if __name__ == "__main__":
    unittest.main()
