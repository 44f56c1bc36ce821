"""boto3, aws, rclone and mc encrypt with their own key (SSE-C), over TLS and with their default settings.

KEY and OTHER_KEY are encryption keys, and sse_c_headers() returns the headers that send KEY. A KeyedStore is a store
whose master has --client-keys.
"""
import io
import os
import pathlib
import re

from client_keys import KEY, OTHER_KEY, sse_c_headers
from client_store import CA, MIB, ClientTest, KeyedStore, random_bytes
from harness import ROOT
from waiting import wait_for

# The large file is above the thresholds at which boto3, aws and mc use multipart uploads.
FILES = {"empty": b"", "a small+one": b"text", "large": random_bytes(17 * MIB)}


def key_arguments(key=KEY, prefix=""):
    return {prefix + "SSECustomerAlgorithm": "AES256", prefix + "SSECustomerKey": key}


def curl_headers():
    return [word for header in sse_c_headers().items() for word in ("-H", "%s: %s" % header)]


class Clients(ClientTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = KeyedStore(tls=True, volumes=1)

    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3(signature_version="s3v4")
        self.s3.create_bucket(Bucket=self.bucket)
        self.write_files("up", FILES)
        url = self.presign(self.s3, "put_object", "probe")
        wait_for("the store accepts keys",
                 lambda: self.curl_url(url, *curl_headers(), "-T", str(self.home / "up/empty")).status == 200)

    def presign(self, s3, operation, name):
        return s3.generate_presigned_url(operation, {"Bucket": self.bucket, "Key": name, **key_arguments()})

    def expect_encrypted(self, folder, key, files=FILES):
        """Checks that boto3 can download each file with this encryption key."""
        for name, data in files.items():
            file = io.BytesIO()
            self.s3.download_fileobj(self.bucket, f"{folder}/{name}", file, key_arguments(key))
            self.assertTrue(file.getvalue() == data, name)

    def test_boto3(self):
        for name, data in FILES.items():
            self.s3.upload_fileobj(io.BytesIO(data), self.bucket, "a/" + name, key_arguments())
            self.s3.copy({"Bucket": self.bucket, "Key": "a/" + name}, self.bucket, "b/" + name,
                         {**key_arguments(OTHER_KEY), **key_arguments(KEY, "CopySource")})
        self.expect_encrypted("b", OTHER_KEY)

    def test_presigned_urls_and_forms(self):
        for s3 in self.s3, self.cluster.boto3():  # By default, boto3 presigns with Signature Version 2.
            conditions = [dict([field]) for field in sse_c_headers().items()]
            form = s3.generate_presigned_post(self.bucket, "form", sse_c_headers(), conditions)
            fields = [word for field in form["fields"].items() for word in ("--form-string", "%s=%s" % field)]
            self.expect(self.curl_url(form["url"], *fields, "-F", "file=text"), 204)
            response = self.curl_url(self.presign(s3, "get_object", "form"), *curl_headers())
            self.assertEqual(self.expect(response, 200).body, b"text")

    def test_aws(self):
        def copy(key, *args):
            self.run_client("aws", "--endpoint-url", self.cluster.s3_url, "--ca-bundle", CA.cert, "s3", "cp",
                            "--recursive", "--sse-c", "--sse-c-key", key, *args)
        copy(KEY, "up", self.uri + "/a")
        copy(OTHER_KEY, "--sse-c-copy-source", "--sse-c-copy-source-key", KEY,
             self.uri + "/a", self.uri + "/b")
        copy(OTHER_KEY, self.uri + "/b", "down")
        self.expect_files("down", FILES)
        self.expect_encrypted("b", OTHER_KEY)

    def test_the_manuals_example(self):
        page = pathlib.Path(ROOT, "tools/manual/larder-encryption.7.md").read_text()
        script, shown = re.findall(r"```\w+\n(.*?)```", page.partition("## Encrypt with the client")[2], re.S)
        settings = f"export AWS_ENDPOINT_URL={self.cluster.s3_url} AWS_CA_BUNDLE={CA.cert}\n"
        self.assertEqual(self.run_client("bash", "-ec",
                                         settings + script.replace("photos", self.bucket)).stdout, shown)

    def test_rclone(self):
        rclone = ["rclone", "--ca-cert", CA.cert, "--retries=1", "--low-level-retries=1",
                  "--s3-provider=Other", "--s3-env-auth", "--s3-endpoint", self.cluster.s3_url,
                  "--s3-sse-customer-algorithm=AES256", "--s3-sse-customer-key", KEY]
        first, second = (f":s3:{self.bucket}/{folder}" for folder in "ab")

        self.run_client(*rclone, "sync", "up", first)
        self.run_client(*rclone, "copy", first, second)
        self.run_client(*rclone, "check", "up", second)
        self.run_client(*rclone, "sync", second, "down")
        self.expect_files("down", FILES)
        self.run_client(*rclone, "rcat", second + "/piped", data=FILES["large"])
        self.expect_encrypted("b", KEY, {**FILES, "piped": FILES["large"]})

    def test_mc(self):
        os.environ["SSL_CERT_FILE"] = CA.cert
        mc = self.mc_command()
        first, second = (f"store/{self.bucket}/{folder}/" for folder in "ab")
        first_key, second_key = f"--enc-c={first}={KEY.hex()}", f"--enc-c={second}={OTHER_KEY.hex()}"
        files = {**FILES, "large": random_bytes(65 * MIB)}  # mc copies in parts from 64 MiB.
        self.write_files("up", files)

        self.run_client(*mc, "cp", "--recursive", first_key, "up/", first)
        self.run_client(*mc, "cp", "--recursive", first_key, second_key, first, second)
        self.run_client(*mc, "cp", "--recursive", second_key, second, "down/")
        self.expect_files("down", files)
        self.assertIn("SSE-C", self.run_client(*mc, "stat", first_key, first + "large").stdout)
        self.expect_encrypted("b", OTHER_KEY, files)
