"""Tests the aws command, over HTTP and over TLS.

aws sends bodies with their SHA-256 over HTTP, and in chunks with a trailing CRC over TLS. It uses a multipart
upload from 8 MiB on. curl_native() and expect_stored() bypass S3, and reach the bucket's objects through
larder's native API.
"""
import os

from client_store import CA, MIB, ClientTest, random_bytes, sample_files
from command_runner import FAILURE
from waiting import wait_for


class Plain(ClientTest):
    def setUp(self):
        super().setUp()
        self.command = ["aws", "--endpoint-url", self.cluster.s3_url, "--ca-bundle", CA.cert]
        self.aws_s3("mb", self.uri)

    def aws_s3(self, *args, **options):
        return self.run_client(*self.command, "s3", *args, **options)

    def test_sync_move_and_remove(self):
        files = sample_files(17 * MIB)
        self.write_files("up", files)
        # LastModified has whole seconds, as in S3, so a file that was uploaded within the second in
        # which it was written would look newer than its object.
        for name in files:
            os.utime(self.home / "up" / name, (1e9, 1e9))

        # A second sync finds nothing to upload.
        self.aws_s3("sync", "up", self.uri + "/a")
        self.expect_stored({"a/" + name: data for name, data in files.items()})
        self.assertEqual(self.aws_s3("sync", "up", self.uri + "/a").stdout, "")

        # The files are intact after a move and a download.
        self.aws_s3("mv", "--recursive", self.uri + "/a", self.uri + "/b")
        self.assertEqual(self.aws_s3("ls", self.uri).stdout.split(), ["PRE", "b/"])
        self.aws_s3("sync", self.uri + "/b", "down")
        self.expect_files("down", files)

        # Removing a bucket with objects needs --force.
        self.assertIn("BucketNotEmpty", self.aws_s3("rb", self.uri, exit_status=FAILURE).stderr)
        self.aws_s3("rb", "--force", self.uri)
        self.assertNotIn(self.bucket, self.aws_s3("ls").stdout)

    def test_file_after_an_empty_file(self):
        """If the empty file gets no `100 Continue`, aws misreads the connection's next response and hangs."""
        # The files are sent one at a time, and every second file is empty.
        self.write_files(".aws", {"config": b"[default]\ns3 =\n  max_concurrent_requests = 1\n"})
        files = {"%d" % number: b"x" * (number % 2) for number in range(6)}
        self.write_files("up", files)
        self.aws_s3("sync", "up", self.uri, "--cli-read-timeout=20")
        self.expect_stored(files)

    def test_presigned_url_of_what_curl_has_put(self):
        self.expect(self.curl_native("a b+ü", "-T", "-", data=b"by curl"), 201)
        self.assertEqual(self.curl_url(self.aws_s3("presign", self.uri + "/a b+ü").stdout).body, b"by curl")

    def test_killed_upload_leaves_the_old_value(self):
        self.expect(self.curl_native("key", "-T", "-", data=b"old"), 201)
        upload = self.start_with_input(*self.command, "s3", "cp", "-", self.uri + "/key",
                                       data=random_bytes(17 * MIB))

        def s3api(operation, *args):
            call = self.run_client(*self.command, "s3api", operation, "--bucket", self.bucket, *args)
            return call.json() if call.stdout else {}

        [begun] = wait_for("the upload has begun", lambda: s3api("list-multipart-uploads").get("Uploads"))
        which = ["--key", "key", "--upload-id", begun["UploadId"]]
        wait_for("a part is there", lambda: s3api("list-parts", *which).get("Parts"))

        upload.kill()
        s3api("abort-multipart-upload", *which)
        self.expect_stored({"key": b"old"})


class Tls(Plain):
    TLS = True
