"""Tests the aws command, over HTTP and over TLS.

aws sends bodies with their SHA-256 over HTTP, and in chunks with a trailing CRC over TLS. It uses a multipart
upload from 8 MiB on. curl_native() and expect_stored() bypass S3, and reach the bucket's objects through
larder's native API.
"""
import os

from client_store import CA, MIB, ClientTest, random_bytes, sample_files
from command_runner import FAILURE
from waiting import wait_for

MULTIPART_SIZE = 17 * MIB  # This is two complete parts of 8 MiB, and a shorter last part.


class Plain(ClientTest):
    def setUp(self):
        super().setUp()
        self.command = ["aws", "--endpoint-url", self.cluster.s3_url, "--ca-bundle", CA.cert]
        self.aws_s3("mb", self.uri)

    def aws_s3(self, *args, **options):
        return self.run_client(*self.command, "s3", *args, **options)

    def aws_s3api(self, operation, *args):
        """Runs an operation on the test's bucket, and returns the response, which may be empty."""
        finished = self.run_client(*self.command, "s3api", operation, "--bucket", self.bucket, *args)
        return finished.json() if finished.stdout else {}

    def test_files_stay_intact_through_a_sync_a_move_and_a_download(self):
        files = sample_files(largest=MULTIPART_SIZE)
        self.write_files("up", files)
        # LastModified has whole seconds, as in S3, so a file that was uploaded within the second in
        # which it was written would look newer than its object.
        long_ago = 1e9  # in seconds since 1970
        for name in files:
            os.utime(self.home / "up" / name, (long_ago, long_ago))

        # A second sync finds nothing to upload.
        self.aws_s3("sync", "up", self.uri + "/a")
        self.expect_stored({"a/" + name: data for name, data in files.items()})
        second_sync = self.aws_s3("sync", "up", self.uri + "/a")
        self.assertEqual(second_sync.stdout, "")

        # The files are intact after a move and a download.
        self.aws_s3("mv", "--recursive", self.uri + "/a", self.uri + "/b")
        self.assertEqual(self.aws_s3("ls", self.uri).stdout.split(), ["PRE", "b/"])
        self.aws_s3("sync", self.uri + "/b", "down")
        self.expect_files("down", files)

        # Removing a bucket with objects needs --force.
        refusal = self.aws_s3("rb", self.uri, exit_status=FAILURE)
        self.assertIn("BucketNotEmpty", refusal.stderr)
        self.aws_s3("rb", "--force", self.uri)
        self.assertNotIn(self.bucket, self.aws_s3("ls").stdout)

    def test_a_file_is_uploaded_after_an_empty_file(self):
        """If the empty file gets no `100 Continue`, aws misreads the connection's next response and hangs."""
        # The files are sent one at a time, and every second file is empty.
        self.write_files(".aws", {"config": b"[default]\ns3 =\n  max_concurrent_requests = 1\n"})
        files = {"0": b"", "1": b"x", "2": b"", "3": b"x", "4": b"", "5": b"x"}
        self.write_files("up", files)

        self.aws_s3("sync", "up", self.uri, "--cli-read-timeout=20")

        self.expect_stored(files)

    def test_a_presigned_url_serves_an_object_from_the_native_api(self):
        self.expect(self.curl_native("a b+ü", "-T", "-", data=b"by curl"), 201)

        url = self.aws_s3("presign", self.uri + "/a b+ü").stdout

        self.assertEqual(self.curl_url(url).body, b"by curl")

    def test_a_killed_upload_leaves_the_old_object(self):
        self.expect(self.curl_native("key", "-T", "-", data=b"old"), 201)

        # The input of aws stays open, so aws uploads parts, but cannot complete the upload.
        aws = self.start_with_input(*self.command, "s3", "cp", "-", self.uri + "/key",
                                    data=random_bytes(MULTIPART_SIZE))
        [upload] = wait_for("the upload has begun",
                            lambda: self.aws_s3api("list-multipart-uploads").get("Uploads"))
        upload_options = ["--key", "key", "--upload-id", upload["UploadId"]]
        wait_for("a part is stored", lambda: self.aws_s3api("list-parts", *upload_options).get("Parts"))

        aws.kill()
        self.aws_s3api("abort-multipart-upload", *upload_options)

        self.expect_stored({"key": b"old"})


class Tls(Plain):
    TLS = True
