"""boto3 with checksums on multipart uploads and copies, over HTTP and, as trailers, over TLS."""
import base64
import io
import zlib

from client_store import MIB, ClientTest, random_bytes

from botocore.exceptions import ClientError  # `client_store` puts it on the path.


def crc32(data):
    return base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()


class Plain(ClientTest):
    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3()
        self.s3.create_bucket(Bucket=self.bucket)
        self.data = random_bytes(9 * MIB)  # boto3 uses multipart uploads and copies from 8 MiB on.

    def upload(self, **arguments):
        self.s3.upload_fileobj(io.BytesIO(self.data), self.bucket, "key", ExtraArgs=arguments)

    def checksum(self, key):
        return self.s3.get_object_attributes(Bucket=self.bucket, Key=key,
                                             ObjectAttributes=["Checksum"])["Checksum"]

    def test_a_checksum_of_the_full_object_is_verified_and_stored(self):
        with self.assertRaisesRegex(ClientError, "BadDigest"):
            self.upload(ChecksumCRC32=crc32(b"other"))
        self.assertNotIn("Contents", self.s3.list_objects_v2(Bucket=self.bucket))
        self.upload(ChecksumCRC32=crc32(self.data))
        self.assertEqual(self.checksum("key"),
                         {"ChecksumCRC32": crc32(self.data), "ChecksumType": "FULL_OBJECT"})
        got = self.s3.get_object(Bucket=self.bucket, Key="key", ChecksumMode="ENABLED")
        self.assertTrue(got["Body"].read() == self.data)

    def test_a_copy_in_parts_has_the_same_composite_checksum(self):
        self.upload(ChecksumAlgorithm="SHA256")
        self.s3.copy({"Bucket": self.bucket, "Key": "key"}, self.bucket, "copy",
                     ExtraArgs={"ChecksumAlgorithm": "SHA256"})
        self.assertEqual(self.checksum("key")["ChecksumType"], "COMPOSITE")
        self.assertEqual(self.checksum("copy"), self.checksum("key"))


class Tls(Plain):
    TLS = True
