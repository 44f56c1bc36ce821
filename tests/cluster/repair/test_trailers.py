"""The master computes the MD5 of a streamed object, and sends it to the volumes in a trailer."""
import hashlib
import random
import unittest

from harness import ClusterTest, fetch, file_path, placement
from volume_requests import crc32c

MIB = 1024 * 1024
LIMIT = 2 * MIB + 1


class TrailerTest(ClusterTest):
    def test_trailers(self):
        c = self.new_cluster(volumes=3, volume_options=["--max-value", str(LIMIT)],
                             master_options=["--min-replicas", "3"])
        rng = random.Random(1)
        # The trailer lies before, across and after the ends of the rings and chunks.
        for size in (65537, MIB // 4 - 10, MIB // 2, MIB - 10, MIB, MIB + 1, LIMIT):
            with self.subTest(size=size):
                key, data = "/sizes/%d" % size, rng.randbytes(size)
                self.expect(self.patiently(lambda k=key, d=data: c.request("PUT", k, d), 201), 201)
                for place in placement(key, c.names()):
                    response = fetch("GET", "http://" + place + file_path(key))
                    self.assertTrue(response.body == data)
                    self.assertEqual(response.headers["content-md5"], hashlib.md5(data).hexdigest())

        with self.subTest("a wrong Content-MD5 stores nothing"):
            self.expect(c.request("PUT", "/wrong", bytes(MIB), {"Content-MD5": "0" * 32}), 422)
            self.assertFalse(c.places_with("/wrong"))

        url = "http://" + placement("/direct", c.names())[0] + file_path("/direct")
        data = rng.randbytes(100000)
        fields = hashlib.md5(data).hexdigest().encode() + b"0" * 32
        for name, form, body, status in (
                ("another block digest", "md5", data + fields + b"%08x" % crc32c(fields), 422),
                ("a corrupt trailer", "md5", data + b"x" * 72, 422),
                ("no room for a trailer", "md5", b"x" * 71, 400),
                ("no room for a checksum", "md5,checksum", b"x" * 199, 400),
                ("an unknown format", "sha256", data, 400)):
            with self.subTest(name):
                self.expect(fetch("PUT", url, body, {"Larder-Trailer": form}), status)
                self.expect(fetch("HEAD", url, follow=False), 404, 302, 307)


if __name__ == "__main__":
    unittest.main()
