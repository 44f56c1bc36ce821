"""A replica of a 4 KiB object takes one block, with the checksum and the type that clients send.

larder packs the checksum and the type into one extended attribute of the replica's file. That attribute must
fit in the inode, or the file system allocates a second block for it.
"""
import os
import pathlib

from client_store import CA, ClientTest, random_bytes

KEY = "photos/2024/summer holidays/IMG_20240712_183015.jpg"
SIZE = 4096
INODE_VALUE_MAX = 60  # This is COMPACT_INODE_MAX, the longest packed attribute that a volume writes.


def has_content(path, data):
    try:
        return path.read_bytes() == data
    except FileNotFoundError:  # The master has just removed an overwritten object.
        return False


class Plain(ClientTest):
    def setUp(self):
        super().setUp()
        probe = self.home / "probe"
        probe.write_bytes(random_bytes(SIZE))
        os.setxattr(probe, "user.larder.info", bytes(INODE_VALUE_MAX))
        if probe.stat().st_blocks * 512 != SIZE:
            self.skipTest("this file system has larger blocks, or keeps no attribute in the inode")
        self.s3 = self.cluster.boto3()
        self.s3.create_bucket(Bucket=self.bucket)

    def expect_one_block(self, data, content_type, algorithm):
        """The replicas' own headers are checked too, because a rebuild depends on them."""
        head = self.s3.head_object(Bucket=self.bucket, Key=KEY, ChecksumMode="ENABLED")
        replicas = [path for volume in self.cluster.volumes for name in self.cluster.files(volume)
                    if has_content(path := pathlib.Path(volume.dir, name), data)]
        self.assertEqual([path.stat().st_blocks * 512 for path in replicas], [SIZE] * self.VOLUMES)
        self.assertEqual([os.listxattr(path) for path in replicas], [["user.larder.info"]] * self.VOLUMES)
        headers = self.expect(self.curl_native(KEY), 200).headers
        self.assertEqual((headers["content-type"], headers["larder-checksum"]),
                         (content_type, algorithm + " " + head["Checksum" + algorithm]))

    def test_boto3(self):
        for versioned in False, True:
            if versioned:
                self.s3.put_bucket_versioning(Bucket=self.bucket,
                                              VersioningConfiguration={"Status": "Enabled"})
            for algorithm, options in ("CRC32", {}), ("SHA256", {"ChecksumAlgorithm": "SHA256"}):
                data = os.urandom(SIZE)
                self.s3.put_object(Bucket=self.bucket, Key=KEY, Body=data, **options)
                self.expect_one_block(data, "application/octet-stream", algorithm)

    def test_aws(self):
        data = os.urandom(SIZE)
        self.write_files("up", {"a.jpg": data})
        self.run_client("aws", "--endpoint-url", self.cluster.s3_url, "--ca-bundle", CA.cert,
                        "s3", "cp", "up/a.jpg", self.uri + "/" + KEY)
        self.expect_one_block(data, "image/jpeg", "CRC32")

    def test_crc64nvme(self):
        """Version 2 of aws sends this checksum. boto3 can send it, but not compute it."""
        data, content_type = bytes(SIZE), "text/html; charset=utf-8"
        self.s3.put_object(Bucket=self.bucket, Key=KEY, Body=data, ContentType=content_type,
                           ChecksumCRC64NVME="ZILTZ+sitk4=")  # This is the checksum of 4,096 zeros.
        self.expect_one_block(data, content_type, "CRC64NVME")


class Tls(Plain):
    TLS = True
