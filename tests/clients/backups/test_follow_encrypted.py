"""`larder follow` copies encrypted objects without their keys, and rclone restores them.

The rclone remote store: is `self.source`, and copy: is `self.target`. put() writes to the source's bucket
photos. sse_c_headers() returns the headers with a client's encryption key (SSE-C). The access key in BACKUP has the
permission `ciphertext`, so it reads such objects as they are stored. A copy can be restored only with its
user metadata. VAULT defines vault:, an rclone crypt remote in the target. The follower's *stamp* is a file
whose time says up to when the copy has every change.
"""
import hashlib
import os
import shutil

from access import file_with
from client_keys import OTHER_KEY, sse_c_headers
from command_runner import run_larder
from following import FollowCase
from s3 import b64, endpoint_of, text, with_endpoint

ACCOUNTS = "anonymous - read,write\nbackup pw write,ciphertext\n"
BACKUP = {"RCLONE_CONFIG_STORE_ACCESS_KEY_ID": "backup", "RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY": "pw"}
VAULT = {"RCLONE_CONFIG_VAULT_TYPE": "crypt", "RCLONE_CONFIG_VAULT_REMOTE": "copy:copy",
         "RCLONE_CONFIG_VAULT_PASSWORD": "A" * 32}


class EncryptedTest(FollowCase):
    def setUp(self):
        self.options = "--client-keys", "--credentials", file_with(ACCOUNTS)
        self.start_stores(*self.options)

    def follow_once(self, target, exit_status=0, **variables):
        job = self.follow("--once", "store:", target, **variables)
        self.assertEqual(job.exit_status(), exit_status, job.log())
        return job

    def put_multipart(self, path, parts):
        upload, listed = self.begin_multipart(path, fields=sse_c_headers()), ""
        for number, part in enumerate(parts, 1):
            etag = self.s3.put(path, part, sse_c_headers(), uploadId=upload, partNumber=number).headers["etag"]
            listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
        document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        self.assertTrue(text(self.s3.post(path, document, uploadId=upload), "ETag"))

    def test_a_new_store_gets_the_objects(self):
        objects = {"/photos/empty": b"", "/photos/single": os.urandom(70000)}
        for path, plain in objects.items():
            md5 = b64(hashlib.md5(plain).digest())
            # rclone stores this MD5 with its uploads, and compares its downloads with it.
            self.ok(self.s3.put(path, plain, {**sse_c_headers(), "x-amz-meta-md5chksum": md5}))
        joined = objects["/photos/joined"] = os.urandom(6000000)
        self.put_multipart("/photos/joined", [joined[:5500000], joined[5500000:]])

        # A new store is filled from each kind of copy. Its objects need the encryption key, as before.
        # With the cutoff of 1M, rclone restores the large object as a multipart upload.
        for target, cutoff in ("vault:", "200M"), ("copy:plain", "1M"):
            job = self.follow_once(target, **BACKUP, **VAULT)
            new = endpoint_of(self.new_cluster(**with_endpoint(*self.options, volumes=1)).master)
            job.env["RCLONE_CONFIG_STORE_ENDPOINT"] = "http://" + new.host
            job.run_rclone("copy", "--metadata", "--s3-upload-cutoff", cutoff, target, "store:")
            job.run_rclone("check", "--download", target, "store:")
            for path, plain in objects.items():
                self.assertTrue(self.ok(new.get(path, sse_c_headers())).body == plain, path)
                self.expect(new.get(path), 400)
            # This range crosses the border between the two original parts.
            got = new.get("/photos/joined", {**sse_c_headers(), "Range": "bytes=5499990-5500009"})
            self.assertEqual(got.body, joined[5499990:5500010])
            # A restore drops the MD5 that rclone has computed from the ciphertext.
            self.assertNotIn("x-amz-meta-md5chksum", got.headers)

    def test_a_new_key_reaches_the_copy(self):
        """Each object is rewritten with the same text and time, so that only its encryption key changes."""
        flat, local, key = ["a", "tab\there"], self.home / "local", self.home / "key"
        key.write_bytes(OTHER_KEY)
        for target, names in (f"{local}/", flat), ("vault:", [*flat, "a/b"]):
            for fields in sse_c_headers(), sse_c_headers(OTHER_KEY):
                for name in names:
                    self.put(name, b"text", {**fields, "x-amz-meta-mtime": "1700000000"})
                job = self.follow_once(target, **BACKUP, **VAULT)
            job.run_rclone("check", "--download", target, "store:")
        plain = self.home / "plain"
        run_larder("decrypt", key, local / "photos/a", "-o", plain, umask=0o022)
        self.assertEqual((plain.read_bytes(), plain.stat().st_mode & 0o777), (b"text", 0o600))

    def test_the_encrypted_marker_of_a_folder_becomes_no_file(self):
        for name, value in ("a/", b""), ("a/b", b"text"), ("empty/", b""):
            self.ok(self.s3.put("/photos/" + name, value, sse_c_headers()))
        local = self.home / "local"
        self.follow_once(f"{local}/", **BACKUP).run_rclone("check", "--download", str(local), "store:")
        self.assertEqual([path for path in local.rglob("*") if path.is_file()], [local / "photos/a/b"])

    def test_the_stamp_ages_without_the_permission(self):
        self.put("plain")
        # Without BACKUP, the follower is anonymous, and lacks the permission `ciphertext`.
        service = self.follow("store:", "copy:copy")
        service.wait_for_stamp()
        self.put("a", fields=sse_c_headers())
        service.wait_for_log("permission 'ciphertext'")
        # Only the first comparison, which preceded the encrypted object, has succeeded.
        self.assertEqual(service.log().count("event=compared"), 1)

    def test_a_target_that_drops_metadata(self):
        self.put("a", fields=sse_c_headers())

        # A target without metadata makes the run fail, and the message does not blame the permission.
        log = self.follow_once(":memory:copy", exit_status=1, RCLONE_RETRIES="1", **BACKUP).log()
        self.assertIn("drops user metadata", log)
        self.assertNotIn("permission 'ciphertext'", log)

        # An rclone that drops the metadata silently is noticed too.
        script = self.home / "rclone"
        script.write_text('#!/bin/bash\ncase " $* " in *" copy "*) set -- "${@/--metadata/--quiet}"\nesac\n'
                          f'exec {shutil.which("rclone")} "$@"\n')
        script.chmod(0o755)
        job = self.follow_once("copy:copy", exit_status=1, PATH=f"{self.home}:{os.environ['PATH']}", **BACKUP)
        self.assertIn("photos/a cannot be restored", job.log())

        # The service makes the same check for each batch.
        self.follow_once("copy:copy", **BACKUP)
        service = self.follow("store:", "copy:copy", PATH=job.env["PATH"], **BACKUP)
        service.wait_for_stamp()
        self.put("b", fields=sse_c_headers())
        service.wait_for_log("photos/b cannot be restored")
