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


def allocated_bytes(path):
    return path.stat().st_blocks * 512  # st_blocks always counts units of 512 bytes.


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
        if allocated_bytes(probe) != SIZE:
            self.skipTest("this file system has larger blocks, or keeps no attribute in the inode")

        self.s3 = self.cluster.boto3()
        self.s3.create_bucket(Bucket=self.bucket)

    def replicas_with(self, data):
        """Returns the paths of all files on the volumes that have this content."""
        paths = [pathlib.Path(volume.dir, name)
                 for volume in self.cluster.volumes for name in self.cluster.files(volume)]
        return [path for path in paths if has_content(path, data)]

    def assert_stored_in_one_block(self, data, *, content_type, algorithm):
        """Checks the object KEY, which has one replica on each volume."""
        replicas = self.replicas_with(data)
        self.assertEqual(len(replicas), self.VOLUMES)
        for path in replicas:
            self.assertEqual(allocated_bytes(path), SIZE)
            self.assertEqual(os.listxattr(path), ["user.larder.info"])

        # The native API redirects to a replica. The replica must know its type and its checksum, because a
        # rebuild of the index depends on them.
        head = self.s3.head_object(Bucket=self.bucket, Key=KEY, ChecksumMode="ENABLED")
        replica_headers = self.expect(self.curl_native(KEY), 200).headers
        self.assertEqual(replica_headers["content-type"], content_type)
        self.assertEqual(replica_headers["larder-checksum"], algorithm + " " + head["Checksum" + algorithm])

    def assert_uploads_of_boto3_take_one_block(self):
        """Uploads KEY with boto3's default checksum, and then overwrites it with a SHA-256."""
        data = os.urandom(SIZE)
        self.s3.put_object(Bucket=self.bucket, Key=KEY, Body=data)
        self.assert_stored_in_one_block(data, content_type="application/octet-stream", algorithm="CRC32")

        data = os.urandom(SIZE)
        self.s3.put_object(Bucket=self.bucket, Key=KEY, Body=data, ChecksumAlgorithm="SHA256")
        self.assert_stored_in_one_block(data, content_type="application/octet-stream", algorithm="SHA256")

    def test_an_upload_of_boto3_takes_one_block_before_and_after_versioning_is_enabled(self):
        self.assert_uploads_of_boto3_take_one_block()

        self.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})

        self.assert_uploads_of_boto3_take_one_block()

    def test_an_upload_of_aws_takes_one_block(self):
        data = os.urandom(SIZE)
        self.write_files("up", {"a.jpg": data})

        self.run_client("aws", "--endpoint-url", self.cluster.s3_url, "--ca-bundle", CA.cert,
                        "s3", "cp", "up/a.jpg", self.uri + "/" + KEY)

        self.assert_stored_in_one_block(data, content_type="image/jpeg", algorithm="CRC32")

    def test_an_upload_with_a_crc64nvme_takes_one_block(self):
        """Version 2 of aws sends this checksum. boto3 can send it, but not compute it."""
        zeros = bytes(SIZE)
        checksum_of_zeros = "ZILTZ+sitk4="
        content_type = "text/html; charset=utf-8"

        self.s3.put_object(Bucket=self.bucket, Key=KEY, Body=zeros, ContentType=content_type,
                           ChecksumCRC64NVME=checksum_of_zeros)

        self.assert_stored_in_one_block(zeros, content_type=content_type, algorithm="CRC64NVME")


class Tls(Plain):
    TLS = True
