"""Large objects on a real disk, and the memory that they cost the servers."""
import os
import zlib
from unittest import mock

from client_store import MIB, ClientTest, random_bytes

ADDED_MEMORY_MAX = 48 * MIB  # A transfer may raise a server's peak memory by this much.


def crc32_of(stream):
    total = 0
    while block := stream.read(MIB):
        total = zlib.crc32(block, total)
    return total


class LargeTest(ClientTest):
    VOLUMES = 1

    @classmethod
    def setUpClass(cls):
        with mock.patch.dict(os.environ, TMPDIR="/var/tmp"):  # On Debian 13, /tmp is in memory.
            super().setUpClass()

    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3(read_timeout=600)

    def write_sparse_file(self, size):
        """Returns the path of a new file that is mostly holes, and in which each MiB differs."""
        path = self.home / "large"
        with open(path, "wb") as file:
            for number in range(size // MIB):
                file.seek(number * MIB)
                file.write(random_bytes(1000 + number))  # Each length gives other bytes.
            file.truncate(size)
        return path

    def peak_memory_by_server(self):
        return {server: server.peak_memory() for server in self.cluster.servers()}

    def assert_download_equals_file(self, key, path):
        with open(path, "rb") as file:
            expected_crc = crc32_of(file)

        response = self.s3.get_object(Bucket=self.bucket, Key=key)
        self.assertEqual(response["ContentLength"], path.stat().st_size)
        self.assertEqual(crc32_of(response["Body"]), expected_crc)

    def assert_little_memory_added(self, peaks_before):
        for server, peak_before in peaks_before.items():
            added = server.peak_memory() - peak_before
            print("%s: %.1f MiB more" % (server.name, added / MIB))
            self.assertLessEqual(added, ADDED_MEMORY_MAX, server.name)


class Plain(LargeTest):
    def test_a_multipart_upload_of_a_gibibyte_needs_little_memory(self):
        peaks_before = self.peak_memory_by_server()
        self.s3.create_bucket(Bucket=self.bucket)
        path = self.write_sparse_file(1024 * MIB)

        self.s3.upload_file(str(path), Bucket=self.bucket, Key="large")

        self.assert_download_equals_file("large", path)
        self.assert_little_memory_added(peaks_before)


class Tls(LargeTest):
    TLS = True

    def test_a_single_large_put_and_its_copy_need_little_memory(self):
        peaks_before = self.peak_memory_by_server()
        self.s3.create_bucket(Bucket=self.bucket)
        path = self.write_sparse_file(128 * MIB)

        with open(path, "rb") as file:
            self.s3.put_object(Bucket=self.bucket, Key="original", Body=file)
        self.s3.copy_object(Bucket=self.bucket, Key="large",
                            CopySource={"Bucket": self.bucket, "Key": "original"})

        self.assert_download_equals_file("large", path)
        self.assert_little_memory_added(peaks_before)
