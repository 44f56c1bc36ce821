"""boto3 with checksums on multipart uploads and copies, over HTTP and, as trailers, over TLS."""
import base64
import io
import zlib

from client_store import MIB, ClientTest, random_bytes

from botocore.exceptions import ClientError  # `client_store` puts it on the path.

DATA = random_bytes(9 * MIB)  # boto3 uses multipart uploads and copies from 8 MiB on.


def crc32(data):
    """Returns the checksum in the form of S3's header."""
    return base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()


class Plain(ClientTest):
    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3()
        self.s3.create_bucket(Bucket=self.bucket)

    def upload_in_parts(self, key, data, **arguments):
        self.s3.upload_fileobj(io.BytesIO(data), self.bucket, key, ExtraArgs=arguments)

    def stored_checksum(self, key):
        response = self.s3.get_object_attributes(Bucket=self.bucket, Key=key, ObjectAttributes=["Checksum"])
        return response["Checksum"]

    def test_a_checksum_of_the_full_object_is_verified_and_stored(self):
        # With a wrong checksum, the upload stores nothing.
        with self.assertRaisesRegex(ClientError, "BadDigest"):
            self.upload_in_parts("key", DATA, ChecksumCRC32=crc32(b"other"))
        self.assertNotIn("Contents", self.s3.list_objects_v2(Bucket=self.bucket))

        # A second attempt with the right checksum succeeds.
        self.upload_in_parts("key", DATA, ChecksumCRC32=crc32(DATA))
        self.assertEqual(self.stored_checksum("key"),
                         {"ChecksumCRC32": crc32(DATA), "ChecksumType": "FULL_OBJECT"})

        # With ChecksumMode, boto3 verifies the download against the stored checksum.
        download = self.s3.get_object(Bucket=self.bucket, Key="key", ChecksumMode="ENABLED")
        self.assertTrue(download["Body"].read() == DATA)

    def test_a_multipart_copy_has_the_same_composite_checksum(self):
        """A composite checksum is computed from the checksums of the parts."""
        self.upload_in_parts("key", DATA, ChecksumAlgorithm="SHA256")

        self.s3.copy({"Bucket": self.bucket, "Key": "key"}, self.bucket, "copy",
                     ExtraArgs={"ChecksumAlgorithm": "SHA256"})

        self.assertEqual(self.stored_checksum("key")["ChecksumType"], "COMPOSITE")
        self.assertEqual(self.stored_checksum("copy"), self.stored_checksum("key"))


class Tls(Plain):
    TLS = True
