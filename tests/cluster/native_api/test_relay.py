"""Tests relayed reads for clients that are slower than the volume server.

With ?relay, the master fetches an object from a volume server and passes it on, instead of redirecting the
client.
"""
import hashlib
import http.client
import os
import time
import unittest

from certificates import Authority
from harness import SANITIZED, SLOW, ClusterTest, Raw, fetch
from waiting import wait_for

MIB = 1024 * 1024


def bytes_sent(volume):
    lines = fetch("GET", volume.url + "/admin/metrics").body.splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(b"larder_volume_sent_bytes_total"))


class SlowClientTest(ClusterTest):
    def test_responses_that_begin_on_a_full_tls_connection(self):
        """OpenSSL requires that an interrupted write is repeated with at least the same bytes."""
        tls = Authority().options()
        store = self.new_cluster(volumes=1, master_options=[*tls], volume_options=tls)
        content, count = os.urandom(12000), 1000
        self.expect(store.put("/key", content), 201)

        # The client sends all its requests, and reads nothing until its socket is full.
        with Raw(store.port, timeout=60 * SLOW, rcvbuf=4096, tls=True) as connection:
            connection.send(b"GET /key?relay HTTP/1.1\r\nHost: x\r\n\r\n" * count)
            totals = [0]

            def master_has_stopped_reading():
                totals.append(bytes_sent(store.volumes[0]))
                return totals[-1] > MIB and totals[-1] - totals[-2] < 2 * len(content)
            wait_for("the socket is full", master_has_stopped_reading, every=0.3)

            for number in range(count):
                response = connection.answer()
                self.assertTrue(response and response.body == content, number)

    @unittest.skipIf(SANITIZED, "runs in builds without a sanitizer, which would keep freed memory")
    def test_memory_does_not_grow_with_the_object(self):
        store = self.new_cluster(volumes=1)
        content = os.urandom(MIB) * 192
        self.expect(store.put("/large", content), 201)
        before = store.master.peak_memory()

        connection = http.client.HTTPConnection("127.0.0.1", store.port, timeout=60)
        self.addCleanup(connection.close)
        connection.request("GET", "/large?relay")
        response, digest = connection.getresponse(), hashlib.md5()
        while piece := response.read(64 * 1024):
            digest.update(piece)
            time.sleep(0.001)  # This is the slow client.

        self.assertEqual(digest.digest(), hashlib.md5(content).digest())
        self.assertLess(store.master.peak_memory() - before, 4 * MIB)


if __name__ == "__main__":
    unittest.main()
