"""The master computes the MD5 of a streamed object, and sends it to the volumes in a trailer.

The trailer is 72 hex digits after the object: 32 for the MD5, 32 for a digest of the object's blocks, and 8
for the CRC32C of those 64. With "Larder-Trailer: md5,checksum", an S3 checksum adds 128 bytes.
"""
import hashlib
import random
import unittest

from harness import ClusterTest, fetch, file_path, placement
from volume_requests import crc32c

MIB = 1024 * 1024
MAX_VALUE = 2 * MIB + 1


class TrailerTest(ClusterTest):
    def test_trailers(self):
        store = self.new_cluster(volumes=3, volume_options=["--max-value", str(MAX_VALUE)],
                                 master_options=["--min-replicas", "3"])
        rng = random.Random(1)

        # The master streams an object above 64 KiB through a ring buffer of up to 512 KiB. With these sizes,
        # the trailer lies before, across and after the ends of the rings and chunks.
        for size in (65537, MIB // 4 - 10, MIB // 2, MIB - 10, MIB, MIB + 1, MAX_VALUE):
            with self.subTest(size=size):
                key = "/sizes/%d" % size
                data = rng.randbytes(size)
                self.patiently(lambda key=key, data=data: store.request("PUT", key, data), 201)
                for place in placement(key, store.names()):
                    response = fetch("GET", "http://" + place + file_path(key))
                    self.assertTrue(response.body == data)
                    self.assertEqual(response.headers["content-md5"], hashlib.md5(data).hexdigest())

        with self.subTest("a wrong Content-MD5 stores nothing"):
            self.expect(store.request("PUT", "/wrong", bytes(MIB), {"Content-MD5": "0" * 32}), 422)
            self.assertFalse(store.places_with("/wrong"))

        # A volume refuses each of these malformed uploads, and stores nothing.
        url = "http://" + placement("/direct", store.names())[0] + file_path("/direct")
        data = rng.randbytes(100000)
        # These fields have the right MD5, but a wrong digest of the blocks.
        fields = hashlib.md5(data).hexdigest().encode() + b"0" * 32
        cases = [
            # The name, the Larder-Trailer header, the body, and the expected status.
            ("another block digest", "md5", data + fields + b"%08x" % crc32c(fields), 422),
            ("a corrupt trailer", "md5", data + b"x" * 72, 422),
            ("no room for a trailer", "md5", b"x" * 71, 400),
            ("no room for a checksum", "md5,checksum", b"x" * 199, 400),
            ("an unknown format", "sha256", data, 400),
        ]
        for name, form, body, status in cases:
            with self.subTest(name):
                self.expect(fetch("PUT", url, body, {"Larder-Trailer": form}), status)
                self.expect(fetch("HEAD", url, follow=False), 404, 302, 307)


if __name__ == "__main__":
    unittest.main()
