"""boto3, aws, rclone and mc encrypt with their own key (SSE-C), over TLS and with their default settings.

KEY and OTHER_KEY are encryption keys, and sse_c_headers() returns the headers that send KEY. A KeyedStore is
a store whose master has --client-keys. Each test has a bucket, and the local folder "up" with FILES. The
test of each client uploads them to a/, copies them to b/, and reads them back.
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


def boto3_arguments(key):
    return {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": key}


def curl_headers():
    """Returns the options with which curl sends KEY."""
    options = []
    for name, value in sse_c_headers().items():
        options += ["-H", f"{name}: {value}"]
    return options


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
        wait_for("the store accepts encryption keys",
                 lambda: self.curl_url(url, *curl_headers(), "-T", str(self.home / "up/empty")).status == 200)

    def presign(self, s3, operation, name):
        """Returns a URL for a request that sends KEY."""
        parameters = {"Bucket": self.bucket, "Key": name, **boto3_arguments(KEY)}
        return s3.generate_presigned_url(operation, parameters)

    def expect_encrypted(self, folder, key, files):
        """Checks that boto3 can download each file with this encryption key."""
        for name, data in files.items():
            file = io.BytesIO()
            self.s3.download_fileobj(self.bucket, f"{folder}/{name}", file, boto3_arguments(key))
            self.assertTrue(file.getvalue() == data, name)

    def test_boto3_uploads_and_copies_to_another_encryption_key(self):
        source_key = {"CopySourceSSECustomerAlgorithm": "AES256", "CopySourceSSECustomerKey": KEY}

        for name, data in FILES.items():
            self.s3.upload_fileobj(io.BytesIO(data), self.bucket, "a/" + name, boto3_arguments(KEY))
            source = {"Bucket": self.bucket, "Key": "a/" + name}
            self.s3.copy(source, self.bucket, "b/" + name, boto3_arguments(OTHER_KEY) | source_key)

        self.expect_encrypted("b", OTHER_KEY, FILES)

    def test_a_form_and_a_presigned_url_work_with_an_encryption_key(self):
        # By default, boto3 presigns with Signature Version 2.
        signers = {"Signature Version 4": self.s3, "Signature Version 2": self.cluster.boto3()}
        for version, s3 in signers.items():
            with self.subTest(version):
                conditions = [{name: value} for name, value in sse_c_headers().items()]
                form = s3.generate_presigned_post(Bucket=self.bucket, Key="form", Fields=sse_c_headers(),
                                                  Conditions=conditions)
                fields = []
                for name, value in form["fields"].items():
                    fields += ["--form-string", f"{name}={value}"]
                self.expect(self.curl_url(form["url"], *fields, "-F", "file=text"), 204)

                url = self.presign(s3, "get_object", "form")
                response = self.expect(self.curl_url(url, *curl_headers()), 200)
                self.assertEqual(response.body, b"text")

    def test_aws_uploads_copies_to_another_encryption_key_and_downloads(self):
        copy = ["aws", "--endpoint-url", self.cluster.s3_url, "--ca-bundle", CA.cert, "s3", "cp",
                "--recursive", "--sse-c"]

        self.run_client(*copy, "--sse-c-key", KEY, "up", self.uri + "/a")
        self.run_client(*copy, "--sse-c-key", OTHER_KEY, "--sse-c-copy-source",
                        "--sse-c-copy-source-key", KEY, self.uri + "/a", self.uri + "/b")
        self.run_client(*copy, "--sse-c-key", OTHER_KEY, self.uri + "/b", "down")

        self.expect_files("down", FILES)
        self.expect_encrypted("b", OTHER_KEY, FILES)

    def test_the_example_in_the_manual_prints_what_the_manual_shows(self):
        page = pathlib.Path(ROOT, "tools/manual/larder-encryption.7.md").read_text()
        _, _, section = page.partition("## Encrypt with the client")
        script, shown_output = re.findall(r"```\w+\n(.*?)```", section, re.S)

        finished = self.run_client("bash", "-ec", script.replace("photos", self.bucket),
                                   variables={"AWS_CA_BUNDLE": CA.cert})

        self.assertEqual(finished.stdout, shown_output)

    def test_rclone_uploads_copies_downloads_and_streams(self):
        rclone = ["rclone", "--ca-cert", CA.cert, "--retries=1", "--low-level-retries=1",
                  "--s3-provider=Other", "--s3-env-auth", "--s3-endpoint", self.cluster.s3_url,
                  "--s3-sse-customer-algorithm=AES256", "--s3-sse-customer-key", KEY]
        folder_a = f":s3:{self.bucket}/a"
        folder_b = f":s3:{self.bucket}/b"

        self.run_client(*rclone, "sync", "up", folder_a)
        self.run_client(*rclone, "copy", folder_a, folder_b)
        self.run_client(*rclone, "check", "up", folder_b)
        self.run_client(*rclone, "sync", folder_b, "down")
        self.expect_files("down", FILES)

        self.run_client(*rclone, "rcat", folder_b + "/piped", data=FILES["large"])
        self.expect_encrypted("b", KEY, {**FILES, "piped": FILES["large"]})

    def test_mc_uploads_copies_to_another_encryption_key_and_downloads(self):
        os.environ["SSL_CERT_FILE"] = CA.cert  # ClientTest restores the environment.
        mc = self.mc_command()
        folder_a = f"store/{self.bucket}/a/"
        folder_b = f"store/{self.bucket}/b/"
        key_for_a = f"--enc-c={folder_a}={KEY.hex()}"
        key_for_b = f"--enc-c={folder_b}={OTHER_KEY.hex()}"
        files = {**FILES, "large": random_bytes(65 * MIB)}  # mc copies in parts from 64 MiB.
        self.write_files("up", files)

        self.run_client(*mc, "cp", "--recursive", key_for_a, "up/", folder_a)
        self.run_client(*mc, "cp", "--recursive", key_for_a, key_for_b, folder_a, folder_b)
        self.run_client(*mc, "cp", "--recursive", key_for_b, folder_b, "down/")

        self.expect_files("down", files)
        self.expect_encrypted("b", OTHER_KEY, files)
        details = self.run_client(*mc, "stat", key_for_a, folder_a + "large")
        self.assertIn("SSE-C", details.stdout)
