"""Stalled uploads to a volume server share a limited amount of memory, and block no other request."""
import hashlib
import os
import unittest

from harness import SANITIZED, ClusterTest, Raw, fetch

MIB = 1024 * 1024
STALLED_UPLOADS = 250


class ManyUploadsTest(ClusterTest):
    def test_stalled_uploads_block_nothing_and_are_not_held_in_memory(self):
        cluster = self.new_cluster(volumes=1, volume_options=["--reserve", "0", "--sync", "none"])
        [volume] = cluster.volumes
        content = os.urandom(MIB)

        # Each upload sends all but its last byte. A file's name is its key in base64.
        connections = [self.enterContext(Raw(volume.port, timeout=60)) for _ in range(STALLED_UPLOADS)]
        for number, connection in enumerate(connections):
            head = f"PUT /sv00/{number:02x}/00/eA== HTTP/1.1\r\nHost: x\r\nContent-Length: {MIB}\r\n\r\n"
            connection.send(head.encode() + content[:-1])

        # Meanwhile, another upload and a download succeed.
        other_url = volume.url + "/sv00/ff/ff/eA=="
        self.expect(fetch("PUT", other_url, content * 5), 201)
        self.assertEqual(fetch("GET", other_url).body, content * 5)

        # All stalled uploads can finish.
        for connection in connections:
            connection.send(content[-1:])
        for connection in connections:
            response = self.expect(connection.answer(), 201)
            self.assertEqual(response.headers["content-md5"], hashlib.md5(content).hexdigest())

        # The server has never held their 250 MiB. A sanitizer would add its own memory to this figure.
        if not SANITIZED:
            self.assertLess(volume.peak_memory(), 128 * MIB)


if __name__ == "__main__":
    unittest.main()
