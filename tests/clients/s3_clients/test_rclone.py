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
        config = ("[larder]\n"
                  "type = s3\n"
                  "provider = Other\n"
                  f"endpoint = {self.cluster.s3_url}\n"
                  f"access_key_id = {KEY}\n"
                  f"secret_access_key = {SECRET}\n")
        self.write_files(".config/rclone", {"rclone.conf": config.encode()})
        self.remote = "larder:" + self.bucket

    def rclone(self, *args, **options):
        return self.run_client(*COMMAND, *args, **options)


class Plain(RcloneTest):
    def test_a_folder_is_synced_in_both_directions(self):
        files = sample_files(largest=11 * MIB)
        large_name = f"sizes/{11 * MIB}"
        old_time = 1e9  # in seconds since 1970
        self.write_files("up", files)

        self.rclone("sync", "up", self.remote)
        self.rclone("check", "up", self.remote)
        self.expect_stored(files)

        # One file is changed, one is renamed, and one gets another time.
        files["a blank"] = b"A BLANK"
        self.write_files("up", files)
        files["renamed"] = files.pop("100%")
        os.rename(self.home / "up/100%", self.home / "up/renamed")
        os.utime(self.home / "up" / large_name, (old_time, old_time))

        # The check finds the change, although the size is the same, and a second sync uploads it.
        differences = self.rclone("check", "up", self.remote, exit_status=FAILURE)
        self.assertIn("a blank", differences.stderr)
        self.rclone("sync", "--track-renames", "up", self.remote)
        self.rclone("check", "up", self.remote)

        # A download has the same files and times.
        self.rclone("sync", self.remote, "down")
        self.expect_files("down", files)
        self.assertEqual(os.path.getmtime(self.home / "down" / large_name), old_time)

        # A presigned link works without credentials. This sample file contains its own name.
        link = self.rclone("link", self.remote + "/a+plus").stdout
        self.assertEqual(self.curl_url(link).body, b"a+plus")

        self.rclone("purge", self.remote)
        buckets = self.rclone("lsd", "larder:").stdout
        self.assertNotIn(self.bucket, buckets)

    def has_unfinished_upload(self):
        return "UploadId" in self.rclone("backend", "list-multipart-uploads", self.remote).stdout

    def test_a_killed_upload_leaves_no_object_and_can_be_cleaned_up(self):
        self.rclone("mkdir", self.remote)
        # rclone's input stays open, so the upload cannot finish.
        upload = self.start_with_input(*COMMAND, "rcat", self.remote + "/key", data=random_bytes(11 * MIB))
        wait_for("the upload has begun", self.has_unfinished_upload)

        upload.kill()
        self.assertEqual(self.rclone("lsf", self.remote).stdout, "")

        self.rclone("backend", "cleanup", self.remote, "-o", "max-age=0s")
        self.assertFalse(self.has_unfinished_upload())


class Tls(Plain):
    TLS = True


class Many(RcloneTest):
    def test_listings_of_several_pages_have_every_key_and_folder(self):
        count = 1250  # A page of a listing has at most 1,000 entries.
        top_keys = [str(number) for number in range(count)]
        folders = [f"{number}.d/" for number in range(count)]
        all_keys = sorted(top_keys + [folder + "file" for folder in folders])
        self.write_files("up", {key: key.encode() for key in all_keys})
        self.rclone("sync", "--fast-list", "--transfers=16", "up", self.remote)
        self.rclone("check", "--fast-list", "up", self.remote)

        # Both versions of the listing show every key and folder.
        for version in ("1", "2"):
            listing = self.rclone("lsf", "--s3-list-version", version, self.remote)
            self.assertCountEqual(listing.stdout.split(), top_keys + folders)

        # boto3 deletes each page during its listing, which skips no key.
        s3 = self.cluster.boto3()
        listed_keys = []
        for page in s3.get_paginator("list_objects_v2").paginate(Bucket=self.bucket):
            keys = [entry["Key"] for entry in page["Contents"]]
            s3.delete_objects(Bucket=self.bucket, Delete={"Objects": [{"Key": key} for key in keys]})
            listed_keys += keys
        self.assertEqual(listed_keys, all_keys)

        # This fails unless the bucket is empty.
        self.rclone("rmdir", self.remote)
