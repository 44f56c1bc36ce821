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
    def setUp(self):
        self.assertIn(md5(b"abc"), run_command("openssl", "md5", data="abc").stdout)

        # Only child processes are affected, because Python has already loaded its configuration.
        self.enterContext(mock.patch.dict(os.environ, OPENSSL_CONF=file_with(FIPS_CONFIG)))
        self.assertIn("unsupported", run_command("openssl", "md5", data="abc", exit_status=FAILURE).stderr)
        self.cluster = self.start_s3_store()

    def test_put_and_get(self):
        for size in (5, 2 * MIB):
            key, value = self.key(), random.Random(size).randbytes(size)
            self.expect(self.cluster.put(key, value, Content_MD5=md5(b"other")), 422)
            self.soon(functools.partial(self.cluster.put, key, value, Content_MD5=md5(value)), 201)
            answer = self.ok(self.cluster.get(key))
            self.assertEqual((answer.body, answer.headers["content-md5"]), (value, md5(value)))

    def test_cli(self):
        key, value = self.key(), random.Random(1).randbytes(MIB)
        self.cluster.run_larder("put", key, file_with(value))
        self.assertEqual(self.cluster.record(key)["md5"], md5(value))
        self.assertEqual(self.cluster.run_larder("get", key).stdout_bytes, value)
        self.cluster.run_larder("verify", "--deep")

    def test_s3_etags(self):
        key = self.bucket + "/single"
        self.assertEqual(self.ok(self.s3.put(key, b"value")).headers["etag"], etag(b"value"))
        self.assert_object(key, b"value", {"etag": etag(b"value")})

        key, parts = self.bucket + "/multipart", [PART, b"end"]
        self.assertEqual(text(self.put_in_parts(key, parts), "ETag"), joined_etag(parts))
        self.assert_object(key, b"".join(parts), {"etag": joined_etag(parts)})

    def test_s3_content_md5_of_xml_body(self):
        def delete(body, hashed):
            digest = base64.b64encode(hashlib.md5(hashed).digest()).decode()
            return self.s3.post(self.bucket, body, {"Content-MD5": digest}, delete="")

        body = delete_document(["key"])
        self.assert_s3_error(delete(body, b"other"), 400, "BadDigest")
        self.ok(delete(body, body))
