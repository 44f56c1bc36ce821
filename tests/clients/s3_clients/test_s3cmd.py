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

    def test_sync_move_and_remove(self):
        files = sample_files(11 * MIB)
        self.write_files("up", files)

        # A second sync finds nothing to upload.
        self.s3cmd("sync", "up/", self.uri)
        self.expect_stored(files)
        self.assertNotIn("upload:", self.s3cmd("sync", "up/", self.uri).stdout)

        # Moving, editing metadata, showing details and presigning work.
        self.s3cmd("mv", self.uri + "/a blank", self.uri + "/a new+name")
        files["a new+name"] = files.pop("a blank")
        self.s3cmd("modify", "--add-header=x-amz-meta-colour:red", self.uri + "/case")
        self.assertIn("x-amz-meta-colour: red", self.s3cmd("info", self.uri + "/case").stdout)
        self.assertIn("us-east-1", self.s3cmd("info", self.uri).stdout)
        self.assertEqual(self.curl_url(self.s3cmd("signurl", self.uri + "/a new+name", "+600").stdout).body,
                         b"a blank")

        # The files are intact after a download, and the bucket can be removed.
        self.s3cmd("sync", self.uri, "down/")
        self.expect_files("down", files)
        self.s3cmd("rb", "--recursive", "--force", self.uri)
        self.assertNotIn(self.bucket, self.s3cmd("ls").stdout)

    def test_killed_upload_is_continued(self):
        files, uri = {"key": random_bytes(11 * MIB)}, self.uri + "/key"
        upload = self.start_with_input("s3cmd", "put", "-", uri, data=files["key"][:6 * MIB])
        begun = wait_for("the upload has begun",
                         lambda: re.search(r"/key\t(\S+)", self.s3cmd("multipart", self.uri).stdout))
        wait_for("a part is there", lambda: str(5 * MIB) in self.s3cmd("listmp", uri, begun[1]).stdout)
        upload.kill()

        self.write_files(".", files)
        self.s3cmd("put", "--continue-put", "key", uri)
        self.expect_stored(files)
        self.assertNotIn(uri, self.s3cmd("multipart", self.uri).stdout)


class Tls(Plain):
    TLS = True
