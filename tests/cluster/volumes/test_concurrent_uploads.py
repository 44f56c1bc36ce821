"""Many uploads at the same time, to one volume."""
import hashlib
import os
import unittest

from harness import SANITIZED, ClusterTest, Raw, fetch

MIB = 1024 * 1024


class ManyUploadsTest(ClusterTest):
    """Stalled uploads share a limited amount of memory, and other uploads do not wait for them."""

    OPTIONS = {"volumes": 1, "volume_options": ["--reserve", "0", "--sync", "none"]}

    def test_many_stalled_uploads(self):
        volume = self.cluster.volumes[0]
        value = os.urandom(MIB)
        # These are paths of files on the volume, whose names are keys in base64.
        paths = ["/sv00/%02x/00/eA==" % number for number in range(250)]
        connections = [Raw(volume.port, 60) for _ in paths]
        for path, connection in zip(paths, connections):
            connection.send(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s"
                            % (path.encode(), MIB, value[:-1]))

        # Another upload and a download succeed while 250 uploads wait for their last byte.
        other = volume.url + "/sv00/ff/ff/eA=="
        self.expect(fetch("PUT", other, value * 5), 201)
        self.assertEqual(fetch("GET", other).body, value * 5)

        # All of them finish, and the server has not held their 250 MiB in memory.
        for connection in connections:
            connection.send(value[-1:])
        for path, connection in zip(paths, connections):
            answer = connection.answer()
            self.expect(answer, 201)
            self.assertEqual(answer.headers["content-md5"], hashlib.md5(value).hexdigest())
            connection.close()
        if not SANITIZED:
            self.assertLess(volume.peak_memory(), 128 * MIB)


if __name__ == "__main__":
    unittest.main()
