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
TRAILER_SIZE = 72
CHECKSUM_SIZE = 128
DATA = random.Random(1).randbytes(100000)


class TrailerTest(ClusterTest):
    # The tests share this store. A PUT succeeds only after all three volumes have stored the object.
    OPTIONS = {"volumes": 3, "volume_options": ["--max-value", str(MAX_VALUE)],
               "master_options": ["--min-replicas", "3"]}

    def test_every_replica_gets_the_bytes_and_the_md5(self):
        store = self.cluster
        rng = random.Random(1)

        # The master streams an object above 64 KiB through a ring buffer of up to 512 KiB. With these sizes,
        # the trailer lies before, across and after the ends of the rings and chunks.
        for size in (65537, MIB // 4 - 10, MIB // 2, MIB - 10, MIB, MIB + 1, MAX_VALUE):
            with self.subTest(size=size):
                key = "/sizes/%d" % size
                data = rng.randbytes(size)

                self.patiently(lambda: store.request("PUT", key, data), 201)

                for place in placement(key, store.names()):
                    replica = fetch("GET", "http://" + place + file_path(key))
                    self.assertTrue(replica.body == data, f"the replica at {place} differs")
                    self.assertEqual(replica.headers["content-md5"], hashlib.md5(data).hexdigest())

    def test_a_wrong_content_md5_stores_nothing(self):
        response = self.cluster.request("PUT", "/wrong", bytes(MIB), {"Content-MD5": "0" * 32})

        self.expect(response, 422)
        self.assertFalse(self.cluster.places_with("/wrong"))

    def assert_volume_refuses(self, body, trailer_format, status):
        """Uploads straight to a volume server, which must respond with `status` and store nothing."""
        place = placement("/direct", self.cluster.names())[0]
        url = "http://" + place + file_path("/direct")

        self.expect(fetch("PUT", url, body, {"Larder-Trailer": trailer_format}), status)

        # A volume server that lacks a file may redirect instead of responding with 404.
        self.expect(fetch("HEAD", url, follow=False), 404, 302, 307)

    def test_a_volume_refuses_a_wrong_digest_of_the_blocks(self):
        right_md5 = hashlib.md5(DATA).hexdigest().encode()
        wrong_block_digest = b"0" * 32
        digests = right_md5 + wrong_block_digest
        trailer = digests + b"%08x" % crc32c(digests)

        self.assert_volume_refuses(DATA + trailer, trailer_format="md5", status=422)

    def test_a_volume_refuses_a_corrupt_trailer(self):
        self.assert_volume_refuses(DATA + b"x" * TRAILER_SIZE, trailer_format="md5", status=422)

    def test_a_volume_refuses_a_body_that_is_shorter_than_a_trailer(self):
        self.assert_volume_refuses(b"x" * (TRAILER_SIZE - 1), trailer_format="md5", status=400)

    def test_a_volume_refuses_a_body_that_is_shorter_than_a_trailer_with_a_checksum(self):
        body = b"x" * (TRAILER_SIZE + CHECKSUM_SIZE - 1)
        self.assert_volume_refuses(body, trailer_format="md5,checksum", status=400)

    def test_a_volume_refuses_an_unknown_format_of_trailer(self):
        self.assert_volume_refuses(DATA, trailer_format="sha256", status=400)


if __name__ == "__main__":
    unittest.main()
