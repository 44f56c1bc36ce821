"""Tests the aws command. It sends bodies with their SHA-256 over HTTP, and in chunks with a trailing CRC over
TLS."""
import json
import os

from client_store import CA, MIB, ClientTest, sample, value
from waiting import wait_for


class Plain(ClientTest):
    def setUp(self):
        super().setUp()
        self.command = ["aws", "--endpoint-url", self.cluster.s3_url, "--ca-bundle", CA.cert]
        self.aws("mb", self.uri)

    def aws(self, *args, **how):
        return self.program(*self.command, "s3", *args, **how)

    def test_sync_move_and_remove(self):
        files = sample(17 * MIB)
        self.write("up", files)
        # LastModified has whole seconds, as in S3, so a file that was uploaded within the second in
        # which it was written would look newer than its object.
        for name in files:
            os.utime(self.home / "up" / name, (1e9, 1e9))

        # A second sync finds nothing to upload.
        self.aws("sync", "up", self.uri + "/a")
        self.expect_stored({"a/" + name: data for name, data in files.items()})
        self.assertEqual(self.aws("sync", "up", self.uri + "/a"), "")

        # The files are intact after a move and a download.
        self.aws("mv", "--recursive", self.uri + "/a", self.uri + "/b")
        self.assertEqual(self.aws("ls", self.uri).split(), ["PRE", "b/"])
        self.aws("sync", self.uri + "/b", "down")
        self.expect_files("down", files)

        # Removing a bucket with objects needs --force.
        self.assertIn("BucketNotEmpty", self.aws("rb", self.uri, fails=True))
        self.aws("rb", "--force", self.uri)
        self.assertNotIn(self.bucket, self.aws("ls"))

    def test_file_after_an_empty_file(self):
        """If the empty file gets no `100 Continue`, aws misreads the connection's next response and hangs."""
        self.write(".aws", {"config": b"[default]\ns3 =\n  max_concurrent_requests = 1\n"})
        files = {"%d" % n: b"x" * (n % 2) for n in range(6)}
        self.write("up", files)
        self.aws("sync", "up", self.uri, "--cli-read-timeout=20")
        self.expect_stored(files)

    def test_presigned_url_of_what_curl_has_put(self):
        self.expect(self.plain("a b+ü", "-T", "-", data=b"by curl"), 201)
        self.assertEqual(self.visit(self.aws("presign", self.uri + "/a b+ü")).body, b"by curl")

    def test_killed_upload_leaves_the_old_value(self):
        self.expect(self.plain("key", "-T", "-", data=b"old"), 201)
        upload = self.begin(*self.command, "s3", "cp", "-", self.uri + "/key", data=value(17 * MIB))

        def api(operation, *args):
            out = self.program(*self.command, "s3api", operation, "--bucket", self.bucket, *args)
            return json.loads(out or "{}")
        [begun] = wait_for("it has begun", lambda: api("list-multipart-uploads").get("Uploads"))
        which = ["--key", "key", "--upload-id", begun["UploadId"]]
        wait_for("a part is there", lambda: api("list-parts", *which).get("Parts"))
        upload.kill()
        api("abort-multipart-upload", *which)
        self.expect_stored({"key": b"old"})


class Tls(Plain):
    TLS = True
