"""The native API, the commands and the console cannot send a client's key, so they never get ciphertext.

Objects are encrypted with the client's key (SSE-C). The label is the stored header Larder-Encrypted. UNLINK
hides an object, but keeps its files.
"""
import io
import os
import pathlib
import tempfile
import zipfile

import coding
from access import Secret, file_with
from client_keys import FRAME_OVERHEAD, sse_c_headers
from console import Console
from console_user import User, text_of
from harness import Cluster, fetch
from importing import ImportTest
from s3 import PART, S3Test, endpoint_of, text, with_endpoint

TEXT = b"confidential " * 20
REASON = b"encrypted with a client's key"
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


class WithoutKey(S3Test):
    """Each test has a new bucket with the encrypted object `self.key`, and the empty directory `self.dir`."""

    SHARED = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint("--client-keys", "--overwrite"))

    def setUp(self):
        super().setUp()
        self.key = self.bucket + "/secret.png"
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.ok(self.s3.put(self.key, TEXT, sse_c_headers()))

    def assert_succeeds(self, *args):
        """Checks that the command succeeds without mentioning the encryption, and returns it."""
        finished = self.cluster.run_larder(*args)
        self.assertNotIn(REASON, finished.stderr_bytes)
        return finished

    def assert_fails_for_encryption(self, *args):
        self.assertIn(REASON, self.cluster.run_larder(*args, exit_status=1).stderr_bytes)

    def assert_intact(self, value=TEXT):
        self.assertEqual(self.ok(self.s3.get(self.key, sse_c_headers())).body, value)
        self.assertIn(REASON, self.expect(self.cluster.get(self.key), 400).body)

    def test_native_reads_copies_and_encrypted_uploads_are_refused(self):
        url = self.cluster.url + self.key

        read = self.expect(fetch("GET", url + "?relay"), 400)
        self.assertIn(REASON, read.body)
        copy = self.expect(fetch("PUT", f"{url}2?from={self.key}", b""), 400)
        self.assertIn(REASON, copy.body)
        upload = self.expect(fetch("PUT", url, b"plain", sse_c_headers()), 501)
        self.assertIn(b"S3 port", upload.body)

        self.assert_intact()

    def test_the_volume_server_refuses_a_redirected_read(self):
        for query in "?redirect", "?avoid=other":
            location = fetch("GET", self.cluster.url + self.key + query, follow=False).headers["location"]
            self.expect(fetch("GET", location, headers={"Larder-Internal": "1", "Range": "bytes=1-"}), 400)

        self.assert_intact()

    def test_a_native_head_reports_both_sizes_but_not_the_label(self):
        headers = self.ok(fetch("HEAD", self.cluster.url + self.key + "?relay")).headers

        self.assertEqual(int(headers["content-length"]), len(TEXT))
        self.assertEqual(int(headers["larder-encrypted-size"]), len(TEXT) + FRAME_OVERHEAD)
        self.assertNotIn("larder-encrypted", headers)

    def test_commands_that_need_the_content_fail(self):
        file = self.dir / "secret.png"

        self.assert_fails_for_encryption("get", self.key, file)
        self.assert_fails_for_encryption("get", "--salvage", self.key, file)
        self.assert_fails_for_encryption("get", "--version-id", "null", self.key, file)
        self.assert_fails_for_encryption("get", "-r", self.bucket, self.dir)
        self.assert_fails_for_encryption("cp", self.key, "/copy")
        self.assert_fails_for_encryption("mv", self.key, "/copy")
        self.assert_fails_for_encryption("mv", "-r", self.bucket, "/copy")
        self.assert_fails_for_encryption("share", self.key)

        self.assertEqual(os.listdir(self.dir), [])
        self.assert_intact()

    def test_sync_does_not_replace_an_encrypted_object(self):
        (self.dir / "secret.png").write_bytes(TEXT)

        self.assert_fails_for_encryption("sync", self.dir, self.bucket)

        self.assert_intact()

    def test_commands_show_the_plain_size(self):
        for args in ("ls", "--sizes", self.bucket + "/"), ("du", "-b", self.bucket), ("stat", self.key):
            self.assertRegex(self.assert_succeeds(*args).stdout, rf"\b{len(TEXT)}\b")
        self.assertEqual(self.assert_succeeds("stat", "--json", self.key).json()["encryption"], "SSE-C")
        self.assert_succeeds("verify", "--deep")

    def put_encrypted_parts(self, parts):
        upload = text(self.ok(self.s3.post(self.key, None, sse_c_headers(), uploads="")), "UploadId")
        document = "<CompleteMultipartUpload>"
        for number, part in enumerate(parts, 1):
            response = self.s3.put(self.key, part, sse_c_headers(), uploadId=upload, partNumber=number)
            etag = response.headers["etag"]
            document += f"<Part><ETag>{etag}</ETag><PartNumber>{number}</PartNumber></Part>"
        document += "</CompleteMultipartUpload>"
        self.ok(self.s3.post(self.key, document.encode(), uploadId=upload))

    def unlink_and_undo(self):
        self.assertIn("encrypted:", self.assert_succeeds("stat", self.key).stdout)
        self.expect(self.cluster.request("UNLINK", self.key), 204)
        self.assert_succeeds("undo", self.key)

    def test_an_unlinked_object_returns_with_its_label(self):
        self.unlink_and_undo()

        self.assert_intact()

    def test_an_unlinked_multipart_object_returns_with_its_label(self):
        self.put_encrypted_parts([PART, TEXT])

        self.unlink_and_undo()

        self.assert_intact(PART + TEXT)

    def enable_versioning(self):
        self.ok(self.s3.put(self.bucket, VERSIONING, versioning=""))

    def test_undo_removes_a_delete_marker_above_an_encrypted_version(self):
        self.enable_versioning()
        self.assert_succeeds("rm", self.key)

        self.assert_succeeds("undo", self.key)

        self.assert_intact()

    def test_undo_cannot_copy_an_encrypted_version(self):
        self.enable_versioning()
        self.ok(self.s3.put(self.key, b"plain"))

        self.assert_fails_for_encryption("undo", self.key)
        self.assert_fails_for_encryption("undo", "--dry-run", self.key)

        self.assertIn("encrypted:", self.assert_succeeds("stat", "--version-id", "null", self.key).stdout)

    def test_undo_restores_a_plain_version_over_an_encrypted_version(self):
        self.enable_versioning()
        self.ok(self.s3.put(self.key, b"plain"))
        self.ok(self.s3.put(self.key, TEXT, sse_c_headers()))

        self.assert_succeeds("undo", self.key)

        self.assert_object(self.key, b"plain")

    def console_user(self):
        console = self.enterContext(Console(self.cluster))
        return User(console)

    def test_the_console_explains_the_encryption_and_offers_no_link_to_share(self):
        page = self.ok(self.console_user().get("/object?key=" + self.key))

        self.assertIn(REASON.decode(), text_of(page))
        self.assertNotIn(b"/share", page.body)

    def test_the_console_can_edit_the_tags(self):
        response = self.console_user().post("/tags?key=" + self.key, name0="a", value0="b")

        self.expect(response, 303)
        self.assert_intact()

    def test_the_console_refuses_to_download_preview_or_share(self):
        user = self.console_user()

        refusals = [user.get("/download?key=" + self.key),
                    user.get("/preview?key=" + self.key),
                    user.get(f"/zip?prefix={self.bucket}/"),
                    user.post("/share?key=" + self.key, seconds=900)]

        for response in refusals:
            self.expect(response, 400)
            self.assertIn(REASON.decode(), text_of(response))
            self.assertNotIn("content-disposition", response.headers)

    def test_the_console_refuses_to_restore_an_encrypted_version(self):
        self.enable_versioning()
        self.ok(self.s3.put(self.key, b"plain"))

        response = self.console_user().post("/restore?key=" + self.key)

        self.expect(response, 409)
        self.assertIn(REASON.decode(), text_of(response))

    def test_a_zip_download_is_refused_before_it_begins(self):
        user = self.console_user()
        prefix = self.bucket + "/"

        # Only the marker of the folder a/ is encrypted, whereas z/ has an encrypted object.
        self.ok(self.s3.put(prefix + "a/", b"", sse_c_headers()))
        self.ok(self.s3.put(prefix + "a/large", PART))
        self.ok(self.s3.put(prefix + "large", PART))
        self.ok(self.s3.put(prefix + "z/secret.png", TEXT, sse_c_headers()))

        for response in (user.get("/zip?prefix=" + prefix),
                         user.post("/zip", prefix=prefix, folder="a/", object="secret.png"),
                         user.post("/zip", prefix=prefix, object="large", folder="z/")):
            self.assertRegex(text_of(self.expect(response, 400)), "secret.png.*" + REASON.decode())

        # The folder a/ alone can be downloaded, because its marker has no content.
        response = self.ok(user.get(f"/zip?prefix={prefix}a/"))
        archive = zipfile.ZipFile(io.BytesIO(response.body))
        self.assertEqual(archive.namelist(), ["a/", "a/large"])
        self.assertIsNone(archive.testzip())

    def test_an_encrypted_marker_does_not_stop_the_download_of_its_folder(self):
        self.ok(self.s3.put(self.bucket + "/a/b/", b"", sse_c_headers()))
        self.ok(self.s3.put(self.bucket + "/a/b/plain", TEXT))
        self.assert_succeeds("get", "-r", self.bucket + "/a", self.dir)
        self.assertEqual([path.read_bytes() for path in self.dir.rglob("plain")], [TEXT])


class OtherStores(ImportTest):
    def test_a_ticket_reads_neither_replicas_nor_fragments(self):
        """A ticket is the signature that the master adds to a redirect if there is a cluster secret."""
        secret = Secret().options
        cluster = self.start_s3_store("--client-keys", "--erasure", "2+1", *secret, volume_options=secret,
                                      volumes=3, subvolumes=1, replicas=2)

        def assert_only_s3_reads(key, value):
            location = fetch("GET", cluster.url + key, follow=False).headers["location"]
            refusal = self.expect(fetch("GET", location, headers={"Larder-Internal": "1"}), 400)
            self.assertIn(REASON, refusal.body)
            self.assertIn(REASON, cluster.run_larder("get", key, exit_status=1).stderr_bytes)
            self.assertIn(f"{len(value)} bytes of plain", cluster.run_larder("stat", *secret, key).stdout)
            self.assertEqual(self.ok(self.s3.get(key, sse_c_headers())).body, value)

        replicated = self.bucket + "/small"
        self.ok(self.s3.put(replicated, TEXT, sse_c_headers()))
        assert_only_s3_reads(replicated, TEXT)

        coded = self.bucket + "/large"
        large_value = coding.content(seed=1)
        self.ok(self.s3.put(coded, large_value, sse_c_headers()))
        coding.convert(cluster, coded, "2+1")
        assert_only_s3_reads(coded, large_value)

    def test_import_does_not_copy_the_ciphertext_that_a_backup_may_read(self):
        accounts = file_with("root pw keys\nbackup pw read / /admin/ciphertext\n")
        source = self.start_s3_store("--client-keys", "--credentials", accounts, account=("root", "pw"),
                                     volumes=1)
        self.source = endpoint_of(source.master, account=("backup", "pw"))
        key = self.bucket + "/secret"
        self.ok(self.s3.put(key, TEXT, sse_c_headers()))
        self.ok(self.source.get(key))  # This user gets the ciphertext.
        self.master_url = self.start_s3_store("--client-keys", volumes=1).url

        output = self.run_import(status=1, copied=0)

        self.assertRegex(output, key + ".*" + REASON.decode())

    def test_import_names_encrypted_objects_and_keeps_their_copies(self):
        self.source = endpoint_of(self.new_cluster(**with_endpoint("--client-keys", volumes=1)).master)
        self.master_url = self.start_s3_store("--client-keys", volumes=1).url
        self.put_at_source(self.bucket)
        self.put_at_source(self.bucket + "/replaced", b"plain")
        self.ok(self.s3.put(self.bucket + "/own", TEXT, sse_c_headers()))
        self.run_import("--delete", copied=1, deleted=0)

        encrypted = {"/replaced": TEXT, "/new": TEXT, "/empty": b""}
        for name, value in encrypted.items():
            self.put_at_source(self.bucket + name, value, sse_c_headers())
        self.put_at_source(self.bucket + "/plain", b"plain")

        # The import names each encrypted object and fails, but still copies the plain one.
        for option in "--dry-run", "--delete":
            output = self.run_import(option, status=1, deleted=0)
            for name in encrypted:
                self.assertRegex(output, name + ".*" + REASON.decode())
        self.assertRegex(output, r"copied:? +1\b")

        # --delete removes neither the earlier copy nor the store's own encrypted object.
        self.assert_object(self.bucket + "/replaced", b"plain")
        self.ok(self.s3.get(self.bucket + "/own", sse_c_headers()))
