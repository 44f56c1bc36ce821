"""Tests rclone. It sends unsigned bodies with Content-MD5, uses version 1 of listings, and keeps times in
metadata."""
import os

from client_store import CA, KEY, MIB, SECRET, ClientTest, random_bytes, sample_files
from command_runner import FAILURE
from waiting import wait_for

COMMAND = ["rclone", "--ca-cert", CA.cert, "--retries=1", "--low-level-retries=1", "--s3-upload-cutoff=6M"]


class RcloneTest(ClientTest):
    def setUp(self):
        super().setUp()
        self.write_files(".config/rclone", {"rclone.conf": (
            "[larder]\ntype = s3\nprovider = Other\nendpoint = %s\naccess_key_id = %s\n"
            "secret_access_key = %s\n" % (self.cluster.s3_url, KEY, SECRET)).encode()})
        self.remote = "larder:" + self.bucket

    def rclone(self, *args, **options):
        return self.run_client(*COMMAND, *args, **options)


class Plain(RcloneTest):
    def test_sync_and_check(self):
        files = sample_files(11 * MIB)
        self.write_files("up", files)
        self.rclone("sync", "up", self.remote)
        self.rclone("check", "up", self.remote)
        self.expect_stored(files)

        # One file is changed, one is renamed, and one gets another time.
        files["a blank"] = b"A BLANK"
        self.write_files("up", files)
        files["renamed"] = files.pop("100%")
        os.rename(self.home / "up/100%", self.home / "up/renamed")
        touched = "sizes/%d" % (11 * MIB)
        os.utime(self.home / "up" / touched, (1e9, 1e9))
        self.assertIn("a blank", self.rclone("check", "up", self.remote, exit_status=FAILURE).stderr)
        self.rclone("sync", "--track-renames", "up", self.remote)
        self.rclone("check", "up", self.remote)

        # A download has the same files and times.
        self.rclone("sync", self.remote, "down")
        self.expect_files("down", files)
        self.assertEqual(os.path.getmtime(self.home / "down" / touched), 1e9)
        self.assertEqual(self.curl_url(self.rclone("link", self.remote + "/a+plus").stdout).body, b"a+plus")
        self.rclone("purge", self.remote)
        self.assertNotIn(self.bucket, self.rclone("lsd", "larder:").stdout)

    def test_cleanup_after_a_killed_upload(self):
        def unfinished():
            return "UploadId" in self.rclone("backend", "list-multipart-uploads", self.remote).stdout

        self.rclone("mkdir", self.remote)
        upload = self.start_with_input(*COMMAND, "rcat", self.remote + "/key", data=random_bytes(11 * MIB))
        wait_for("the upload has begun", unfinished)
        upload.kill()

        self.assertEqual(self.rclone("lsf", self.remote).stdout, "")
        self.rclone("backend", "cleanup", self.remote, "-o", "max-age=0s")
        self.assertFalse(unfinished())


class Tls(Plain):
    TLS = True


class Many(RcloneTest):
    def test_thousands_of_keys(self):
        """The keys and the folders each need several pages. boto3 lists the same keys, and deletes them."""
        # A page of a listing has at most 1,000 entries.
        names = sorted(form % number for number in range(1250) for form in ("%d", "%d.d/file"))
        self.write_files("up", {name: name.encode() for name in names})
        self.rclone("sync", "--fast-list", "--transfers=16", "up", self.remote)
        self.rclone("check", "--fast-list", "up", self.remote)

        # Both versions of the listing show every key and folder.
        for version in "12":
            listing = self.rclone("lsf", "--s3-list-version", version, self.remote)
            self.assertCountEqual(listing.stdout.split(), [name.removesuffix("file") for name in names])

        # Deleting each page during the listing skips no key.
        s3, seen = self.cluster.boto3(), []
        for page in s3.get_paginator("list_objects_v2").paginate(Bucket=self.bucket):
            keys = [entry["Key"] for entry in page["Contents"]]
            s3.delete_objects(Bucket=self.bucket, Delete={"Objects": [{"Key": key} for key in keys]})
            seen += keys
        self.assertEqual(seen, names)
        self.rclone("rmdir", self.remote)
