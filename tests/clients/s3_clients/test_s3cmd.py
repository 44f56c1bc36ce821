"""Tests s3cmd. It compares every ETag with its own MD5, asks for locations and ACLs, and presigns URLs with
Signature Version 2."""
import re

from client_store import CA, KEY, MIB, SECRET, ClientTest, random_bytes, sample_files
from waiting import wait_for


class Plain(ClientTest):
    def setUp(self):
        super().setUp()
        settings = {"access_key": KEY, "secret_key": SECRET, "host_base": self.cluster.s3_address,
                    "host_bucket": self.cluster.s3_address, "use_https": self.TLS,
                    "signurl_use_https": self.TLS, "ca_certs_file": CA.cert, "multipart_chunk_size_mb": 5}
        lines = "".join(f"{name} = {setting}\n" for name, setting in settings.items())
        (self.home / ".s3cfg").write_text("[default]\n" + lines)
        self.s3cmd("mb", self.uri)

    def s3cmd(self, *args, **options):
        return self.run_client("s3cmd", *args, **options)

    def test_files_are_synced_moved_and_removed(self):
        files = sample_files(largest=11 * MIB)
        self.write_files("up", files)

        self.s3cmd("sync", "up/", self.uri)
        self.expect_stored(files)

        # A second sync finds nothing to upload.
        second_sync = self.s3cmd("sync", "up/", self.uri)
        self.assertNotIn("upload:", second_sync.stdout)

        # A moved object can be read through a presigned URL. This sample file contains its original name.
        self.s3cmd("mv", self.uri + "/a blank", self.uri + "/a new+name")
        files["a new+name"] = files.pop("a blank")
        url = self.s3cmd("signurl", self.uri + "/a new+name", "+600").stdout
        self.assertEqual(self.curl_url(url).body, b"a blank")

        # `info` shows an object's edited metadata, and the bucket's region.
        self.s3cmd("modify", "--add-header=x-amz-meta-colour:red", self.uri + "/case")
        object_info = self.s3cmd("info", self.uri + "/case")
        self.assertIn("x-amz-meta-colour: red", object_info.stdout)
        bucket_info = self.s3cmd("info", self.uri)
        self.assertIn("us-east-1", bucket_info.stdout)

        # The files are intact after a download.
        self.s3cmd("sync", self.uri, "down/")
        self.expect_files("down", files)

        self.s3cmd("rb", "--recursive", "--force", self.uri)
        self.assertNotIn(self.bucket, self.s3cmd("ls").stdout)

    def unfinished_uploads(self):
        """Returns s3cmd's table, in which a tab separates each URI from its upload ID."""
        return self.s3cmd("multipart", self.uri).stdout

    def test_a_killed_upload_is_continued(self):
        content = random_bytes(11 * MIB)
        uri = self.uri + "/key"

        # s3cmd gets enough input for one part of 5 MiB, and then waits for more.
        upload = self.start_with_input("s3cmd", "put", "-", uri, data=content[:6 * MIB])
        row = wait_for("the upload has begun", lambda: re.search(r"/key\t(\S+)", self.unfinished_uploads()))
        upload_id = row[1]
        wait_for("a part is stored", lambda: str(5 * MIB) in self.s3cmd("listmp", uri, upload_id).stdout)
        upload.kill()

        self.write_files(".", {"key": content})
        self.s3cmd("put", "--continue-put", "key", uri)

        self.expect_stored({"key": content})
        self.assertNotIn(uri, self.unfinished_uploads())


class Tls(Plain):
    TLS = True
