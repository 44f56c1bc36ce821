"""The servers and the CLI work when the OpenSSL configuration does not allow MD5."""
import base64
import functools
import hashlib
import os
import random
from unittest import mock

from access import file_with
from command_runner import FAILURE, run_command
from harness import md5
from s3 import MIB, PART, S3Test, delete_document, etag, joined_etag, text

# No FIPS provider is loaded, so the default library context offers no digest at all. The requests
# in these tests are therefore unsigned.
FIPS_CONFIG = """openssl_conf = init
[init]
alg_section = algorithms
[algorithms]
default_properties = fips=yes
"""


class FipsTest(S3Test):
    """Each test has a `cluster` that runs with FIPS_CONFIG, the S3 client `s3` and a `bucket`."""

    def setUp(self):
        self.assertIn(md5(b"abc"), run_command("openssl", "md5", data="abc").stdout)

        # Only child processes are affected, because Python has already loaded its configuration.
        self.enterContext(mock.patch.dict(os.environ, OPENSSL_CONF=file_with(FIPS_CONFIG)))
        self.assertIn("unsupported", run_command("openssl", "md5", data="abc", exit_status=FAILURE).stderr)
        self.cluster = self.start_s3_store()

    def test_the_native_api_checks_and_returns_the_md5(self):
        for size in (5, 2 * MIB):
            key = self.key()
            value = random.Random(size).randbytes(size)

            self.expect(self.cluster.put(key, value, Content_MD5=md5(b"other")), 422)
            # soon() repeats the PUT while the cleanup of the refused upload still locks the key.
            self.soon(functools.partial(self.cluster.put, key, value, Content_MD5=md5(value)), 201)

            response = self.ok(self.cluster.get(key))
            self.assertEqual(response.body, value)
            self.assertEqual(response.headers["content-md5"], md5(value))

    def test_the_command_line_uploads_downloads_and_verifies(self):
        key = self.key()
        value = random.Random(1).randbytes(MIB)

        self.cluster.run_larder("put", key, file_with(value))

        self.assertEqual(self.cluster.record(key)["md5"], md5(value))
        self.assertEqual(self.cluster.run_larder("get", key).stdout_bytes, value)
        self.cluster.run_larder("verify", "--deep")

    def test_an_s3_upload_gets_its_etag(self):
        key = self.bucket + "/single"

        response = self.ok(self.s3.put(key, b"value"))

        self.assertEqual(response.headers["etag"], etag(b"value"))
        self.assert_object(key, b"value", {"etag": etag(b"value")})

    def test_a_multipart_upload_gets_its_etag(self):
        key = self.bucket + "/multipart"
        parts = [PART, b"end"]

        response = self.put_in_parts(key, parts)

        self.assertEqual(text(response, "ETag"), joined_etag(parts))
        self.assert_object(key, b"".join(parts), {"etag": joined_etag(parts)})

    def test_the_content_md5_of_an_xml_body_is_checked(self):
        body = delete_document(["key"])

        def delete_objects(*, md5_of):
            digest = base64.b64encode(hashlib.md5(md5_of).digest()).decode()
            return self.s3.post(self.bucket, body, {"Content-MD5": digest}, delete="")

        self.assert_s3_error(delete_objects(md5_of=b"other"), 400, "BadDigest")
        self.ok(delete_objects(md5_of=body))
