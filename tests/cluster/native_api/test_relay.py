"""A relayed read is intact and needs little memory, even if the client is slower than the volume server.

With ?relay, the master fetches an object from a volume server and passes it on, instead of redirecting the
client.
"""
import hashlib
import http.client
import os
import re
import time
import unittest

from certificates import Authority
from harness import SANITIZED, SLOW, ClusterTest, Raw, fetch
from waiting import wait_for

MIB = 1024 * 1024


def bytes_sent(volume):
    metrics = fetch("GET", volume.url + "/admin/metrics").body
    return int(re.search(rb"(?m)^larder_volume_sent_bytes_total\S* (\d+)", metrics)[1])


class SlowClientTest(ClusterTest):
    def test_responses_that_begin_on_a_full_tls_connection_are_intact(self):
        """OpenSSL requires that an interrupted write is repeated with at least the same bytes."""
        tls = Authority().options()
        store = self.new_cluster(volumes=1, master_options=tls, volume_options=tls)
        content = os.urandom(12000)
        self.expect(store.put("/key", content), 201)
        request_count = 1000
        sent_at_last_check = 0

        def master_has_stopped_fetching():
            nonlocal sent_at_last_check
            sent = bytes_sent(store.volumes[0])
            progress = sent - sent_at_last_check
            sent_at_last_check = sent
            return sent > MIB and progress < 2 * len(content)

        with Raw(store.port, timeout=60 * SLOW, rcvbuf=4096, tls=True) as connection:
            # The client sends all its requests, and reads nothing until its socket is full.
            connection.send(b"GET /key?relay HTTP/1.1\r\nHost: x\r\n\r\n" * request_count)
            wait_for("the socket is full", master_has_stopped_fetching, every=0.3)

            for number in range(request_count):
                response = connection.answer()
                self.assertIsNotNone(response, f"the connection ended before response {number}")
                self.assertEqual(response.body, content, f"response {number}")

    @unittest.skipIf(SANITIZED, "runs in builds without a sanitizer, which would keep freed memory")
    def test_memory_does_not_grow_with_the_object(self):
        store = self.new_cluster(volumes=1)
        content = os.urandom(MIB) * 192
        self.expect(store.put("/large", content), 201)
        memory_before = store.master.peak_memory()

        connection = http.client.HTTPConnection("127.0.0.1", store.port, timeout=60)
        self.addCleanup(connection.close)
        connection.request("GET", "/large?relay")
        response = connection.getresponse()
        digest = hashlib.md5()
        while piece := response.read(64 * 1024):
            digest.update(piece)
            time.sleep(0.001)  # This makes the client slow.

        self.assertEqual(digest.digest(), hashlib.md5(content).digest())
        self.assertLess(store.master.peak_memory() - memory_before, 4 * MIB)


if __name__ == "__main__":
    unittest.main()
