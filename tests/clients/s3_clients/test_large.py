"""Large objects on a real disk, and the memory that they cost the servers."""
import os
import zlib
from unittest import mock

from client_store import MIB, ClientTest, random_bytes

ADDED_MEMORY_MAX = 48 * MIB  # A transfer may raise a server's peak memory by this much.


def crc(stream):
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

    def round_trip(self, size, upload):
        """Stores a file with upload(), checks its download, and limits the growth of each server's memory."""
        before = {server: server.peak_memory() for server in self.cluster.servers()}
        s3, target = self.cluster.boto3(read_timeout=600), {"Bucket": self.bucket, "Key": "large"}
        s3.create_bucket(Bucket=self.bucket)
        with open(self.home / "large", "w+b") as file:  # The file is mostly holes, and each MiB differs.
            for number in range(size // MIB):
                os.pwrite(file.fileno(), random_bytes(1000 + number), number * MIB)
            file.truncate(size)
            expected = crc(file)
        upload(s3, file.name, target)
        response = s3.get_object(**target)
        self.assertEqual((response["ContentLength"], crc(response["Body"])), (size, expected))
        for server, idle in before.items():
            added = server.peak_memory() - idle
            print("%s: %.1f MiB more" % (server.name, added / MIB))
            self.assertLessEqual(added, ADDED_MEMORY_MAX, server.name)


class Plain(LargeTest):
    def test_a_gibibyte_in_parts(self):
        self.round_trip(1024 * MIB, lambda s3, path, target: s3.upload_file(path, **target))


class Tls(LargeTest):
    TLS = True

    def test_one_piece_and_its_copy(self):
        def upload(s3, path, target):
            original = {**target, "Key": "original"}
            with open(path, "rb") as file:
                s3.put_object(**original, Body=file)
            s3.copy_object(**target, CopySource=original)
        self.round_trip(128 * MIB, upload)
