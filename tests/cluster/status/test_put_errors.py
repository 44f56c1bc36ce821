"""The refusal of a PUT says what is wrong, and on which server."""
import os
import unittest

from harness import SLOW, ClusterTest, Raw, fetch
from masters import MastersTest
from timing import real_timeouts
from waiting import wait_for, wait_for_log


class ReasonsTest(ClusterTest):
    def test_a_refusal_names_the_volumes_that_are_down(self):
        cluster = self.new_cluster(volumes=3)
        running, *killed = cluster.volumes
        self.expect(cluster.put("/k", "1"), 201)

        def assert_names_only_the_killed_volumes(body):
            self.assertNotIn(running.address.encode(), body)
            for volume in killed:
                self.assertIn(volume.address.encode(), body)

        # Two volumes die after the master has chosen them, which "100 Continue" shows. If they died earlier,
        # the master might notice that one is down, and try only the other.
        with Raw(cluster.port) as upload:
            upload.send(b"PUT /new HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n")
            self.expect(upload.answer(), 100)
            for volume in killed:
                volume.kill()
            upload.send(b"2")
            refusal = self.expect(upload.answer(), 503)
        assert_names_only_the_killed_volumes(refusal.body)

        # The refusal also names them once the master knows that they are down.
        def refusal_that_says_down():
            body = cluster.put("/new", "2").body
            return body if b"are down" in body else None
        body = wait_for("the master has noticed it", refusal_that_says_down)
        assert_names_only_the_killed_volumes(body)

        # Writes work again when the volumes return.
        for volume in killed:
            volume.start()
        wait_for("an upload succeeds", lambda: cluster.put("/new", "2").status == 201)

    def test_a_refusal_names_the_index_and_its_reserve_if_that_disk_is_full(self):
        reserve_gib = 1024 * 1024  # No disk has this much free space.
        cluster = self.new_cluster(volumes=1, start=False)
        cluster.master.argv += ["--reserve", f"{reserve_gib}G"]
        cluster.volumes[0].start()
        cluster.start_master(ready=False)

        def refusal_for_space():
            response = cluster.put("/k", "1")
            return response.body.decode() if response.status == 507 else None
        message = wait_for("uploads are refused", refusal_for_space)

        self.assertIn(os.path.basename(cluster.path("index")), message)
        self.assertIn(f"{reserve_gib * 1024} MiB", message)
        self.assertIn("--reserve", message)


@real_timeouts
class EtcdReasonTest(MastersTest):
    def test_a_refusal_names_an_etcd_that_does_not_respond(self):
        cluster = self.new_masters(masters=1, volumes=1)
        [master] = cluster.masters
        self.expect(cluster.put_at(master, "/k", "1"), 201)

        cluster.etcds[0].kill()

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
        cluster.put_soon(master, "/k", "3", seconds=30 * SLOW)


if __name__ == "__main__":
    unittest.main()
