"""`larder follow` copies encrypted objects without their keys, and rclone restores them.

The rclone remote store: is `self.source`, which has the bucket photos, and copy: is `self.target`. An object
is encrypted with a client's key (SSE-C). An access key with the permission `ciphertext` reads such objects as
they are stored, and their copies can be restored only with their user metadata. The follower's *stamp* is a
file whose time says up to when the copy has every change.
"""
import hashlib
import os
import re

from access import file_with
from client_keys import OTHER_KEY, sse_c_headers
from command_runner import run_larder
from following import SAME_TIME, FollowCase
from s3 import b64, endpoint_of, text, with_endpoint

ACCOUNTS = "anonymous - read,write\nbackup pw write,ciphertext\n"
# Without these variables, the follower is anonymous.
BACKUP = {"RCLONE_CONFIG_STORE_ACCESS_KEY_ID": "backup", "RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY": "pw"}
# These variables define vault:, an rclone crypt remote in the target.
VAULT = {"RCLONE_CONFIG_VAULT_TYPE": "crypt", "RCLONE_CONFIG_VAULT_REMOTE": "copy:copy",
         "RCLONE_CONFIG_VAULT_PASSWORD": "A" * 32}

RCLONE_THAT_DROPS_METADATA = """
    if [[ " $* " = *" copy "* ]]; then
        set -- "${@/--metadata/--quiet}"
    fi
    exec $rclone "$@"
    """


class EncryptedTest(FollowCase):
    def setUp(self):
        self.options = "--client-keys", "--credentials", file_with(ACCOUNTS)
        self.start_stores(*self.options)

    def follow_once(self, target, exit_status=0, **variables):
        job = self.start_follower("--once", "store:", target, **variables)
        job.assert_exits(exit_status)
        return job

    def put_encrypted_multipart(self, path, parts):
        upload = self.begin_multipart(path, fields=sse_c_headers())
        listed = ""
        for number, part in enumerate(parts, 1):
            response = self.s3.put(path, part, sse_c_headers(), uploadId=upload, partNumber=number)
            listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{response.headers['etag']}</ETag></Part>"

        document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        completed = self.s3.post(path, document, uploadId=upload)
        self.assertTrue(text(completed, "ETag"))

    def assert_new_store_is_restored(self, target, upload_cutoff):
        """Copies encrypted objects to `target`, and from there to a new store. rclone uses a multipart
        upload for an object that is larger than `upload_cutoff`."""
        objects = {"/photos/empty": b"", "/photos/single": os.urandom(70000)}
        for path, plain in objects.items():
            md5 = b64(hashlib.md5(plain).digest())
            # rclone stores this MD5 with its uploads, and compares its downloads with it.
            self.ok(self.s3.put(path, plain, {**sse_c_headers(), "x-amz-meta-md5chksum": md5}))
        joined = os.urandom(6_000_000)
        border = 5_500_000
        self.put_encrypted_multipart("/photos/joined", [joined[:border], joined[border:]])
        objects["/photos/joined"] = joined
        job = self.follow_once(target, **BACKUP, **VAULT)

        new_store = self.new_cluster(**with_endpoint(*self.options, volumes=1))
        new_s3 = endpoint_of(new_store.master)
        job.env["RCLONE_CONFIG_STORE_ENDPOINT"] = "http://" + new_s3.host
        job.run_rclone("copy", "--metadata", "--s3-upload-cutoff", upload_cutoff, target, "store:")
        job.run_rclone("check", "--download", target, "store:")

        # The objects need the encryption key, as before.
        for path, plain in objects.items():
            with_key = self.ok(new_s3.get(path, sse_c_headers()))
            self.assertTrue(with_key.body == plain, path)
            self.expect(new_s3.get(path), 400)

        # This range crosses the border between the two original parts.
        got = new_s3.get("/photos/joined", {**sse_c_headers(), "Range": f"bytes={border - 10}-{border + 9}"})
        self.assertEqual(got.body, joined[border - 10:border + 10])
        # A restore drops the MD5 that rclone has computed from the ciphertext.
        self.assertNotIn("x-amz-meta-md5chksum", got.headers)

    def test_a_new_store_is_restored_from_a_crypt_remote(self):
        self.assert_new_store_is_restored("vault:", upload_cutoff="200M")

    def test_a_new_store_is_restored_from_a_plain_remote_with_a_multipart_upload(self):
        self.assert_new_store_is_restored("copy:plain", upload_cutoff="1M")

    def assert_new_encryption_key_is_copied(self, target, names):
        """Each object is rewritten with the same text and time, so that only its encryption key changes."""
        for key_headers in sse_c_headers(), sse_c_headers(OTHER_KEY):
            for name in names:
                self.put_photo(name, b"text", key_headers | SAME_TIME)
            job = self.follow_once(target, **BACKUP, **VAULT)
        job.run_rclone("check", "--download", target, "store:")

    def test_a_new_encryption_key_reaches_a_crypt_remote(self):
        self.assert_new_encryption_key_is_copied("vault:", names=["a", "tab\there", "a/b"])

    def test_a_new_encryption_key_reaches_a_directory_and_decrypts_its_file(self):
        local = self.home / "local"
        self.assert_new_encryption_key_is_copied(f"{local}/", names=["a", "tab\there"])

        key_file = self.home / "key"
        key_file.write_bytes(OTHER_KEY)
        plain = self.home / "plain"
        run_larder("decrypt", key_file, local / "photos/a", "-o", plain, umask=0o022)

        self.assertEqual(plain.read_bytes(), b"text")
        self.assertEqual(plain.stat().st_mode & 0o777, 0o600)

    def test_the_encrypted_marker_of_a_folder_becomes_no_file(self):
        for name, value in ("a/", b""), ("a/b", b"text"), ("empty/", b""):
            self.ok(self.s3.put("/photos/" + name, value, sse_c_headers()))
        local = self.home / "local"

        job = self.follow_once(f"{local}/", **BACKUP)

        job.run_rclone("check", "--download", str(local), "store:")
        files = [path for path in local.rglob("*") if path.is_file()]
        self.assertEqual(files, [local / "photos/a/b"])

    def test_a_copy_that_is_moved_aside_can_still_be_restored(self):
        self.put_photo("plain")
        self.put_photo("a", b"text", sse_c_headers())
        self.follow_once("copy:copy", **BACKUP)
        self.delete_photo("a")

        job = self.follow_once("copy:copy", **BACKUP)

        folder = re.search(r"event=moving folder=(\S+)", job.log())[1]
        job.run_rclone("copy", "--metadata", "copy:copy/" + folder, "store:")
        self.assertEqual(self.ok(self.s3.get("/photos/a", sse_c_headers())).body, b"text")

    def test_the_stamp_ages_without_the_permission(self):
        self.put_photo("plain")
        anonymous_follower = self.follow_until_complete("store:", "copy:copy")

        self.put_photo("a", fields=sse_c_headers())

        anonymous_follower.wait_for_log("permission 'ciphertext'")
        # Only the first comparison, which preceded the encrypted object, has succeeded.
        self.assertEqual(anonymous_follower.log().count("event=compared"), 1)

    def test_a_target_without_metadata_fails_the_run_and_the_permission_is_not_blamed(self):
        self.put_photo("a", fields=sse_c_headers())

        job = self.follow_once(":memory:copy", exit_status=1, RCLONE_RETRIES="1", **BACKUP)

        self.assertIn("drops user metadata", job.log())
        self.assertNotIn("permission 'ciphertext'", job.log())

    def test_an_rclone_that_silently_drops_metadata_is_noticed(self):
        self.put_photo("a", fields=sse_c_headers())
        path = self.path_with_rclone_script(RCLONE_THAT_DROPS_METADATA)

        # A single run notices it.
        job = self.follow_once("copy:copy", exit_status=1, PATH=path, **BACKUP)
        self.assertIn("photos/a cannot be restored", job.log())

        # After the real rclone has repaired the copy, a running follower notices it for a later change.
        self.follow_once("copy:copy", **BACKUP)
        follower = self.follow_until_complete("store:", "copy:copy", PATH=path, **BACKUP)
        self.put_photo("b", fields=sse_c_headers())
        follower.wait_for_log("photos/b cannot be restored")
