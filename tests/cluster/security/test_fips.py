"""The servers and the CLI work when the OpenSSL configuration does not allow MD5."""
import base64
import hashlib
import os
import random
import subprocess
from unittest import mock

from access import file_with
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


def openssl_md5():
    return subprocess.run(["openssl", "md5"], input=b"abc", capture_output=True, check=False)


class FipsTest(S3Test):
    def setUp(self):
        self.assertIn(md5(b"abc").encode(), openssl_md5().stdout)
        # Only child processes are affected, because Python has already loaded its configuration.
        environment = mock.patch.dict(os.environ, OPENSSL_CONF=file_with(FIPS_CONFIG))
        environment.start()
        self.addCleanup(environment.stop)
        refused = openssl_md5()
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn(b"unsupported", refused.stderr)
        self.cluster = self.store()

    def larder(self, *args):
        result = self.cluster.larder(*args)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout

    def test_put_and_get(self):
        for size in (5, 2 * MIB):
            key, value = self.key(), random.Random(size).randbytes(size)
            self.expect(self.cluster.put(key, value, Content_MD5=md5(b"other")), 422)
            self.soon(lambda k=key, v=value: self.cluster.put(k, v, Content_MD5=md5(v)), 201)
            answer = self.ok(self.cluster.get(key))
            self.assertEqual((answer.body, answer.headers["content-md5"]), (value, md5(value)))

    def test_cli(self):
        key, value = self.key(), random.Random(1).randbytes(MIB)
        self.larder("put", key, file_with(value))
        self.assertEqual(self.cluster.record(key)["md5"], md5(value))
        self.assertEqual(self.larder("get", key), value)
        self.larder("verify", "--deep")

    def test_s3_etags(self):
        key = self.bucket + "/single"
        self.assertEqual(self.ok(self.s3.put(key, b"value")).headers["etag"], etag(b"value"))
        self.has(key, b"value", {"etag": etag(b"value")})

        key, parts = self.bucket + "/multipart", [PART, b"end"]
        self.assertEqual(text(self.put_in_parts(key, parts), "ETag"), joined_etag(parts))
        self.has(key, b"".join(parts), {"etag": joined_etag(parts)})

    def test_s3_content_md5_of_xml_body(self):
        def delete(body, hashed):
            digest = base64.b64encode(hashlib.md5(hashed).digest()).decode()
            return self.s3.post(self.bucket, body, {"Content-MD5": digest}, delete="")

        body = delete_document(["key"])
        self.refused(delete(body, b"other"), 400, "BadDigest")
        self.ok(delete(body, body))
