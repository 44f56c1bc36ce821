"""The native API, the commands and the console cannot send a client's key, so they never get ciphertext.

sse_c_headers() returns the headers with which a client sends its own encryption key (SSE-C). The label is the stored
header Larder-Encrypted. UNLINK hides an object, but keeps its files.
"""
import io
import os
import pathlib
import tempfile
import zipfile

import coding
from access import Secret, file_with
from client_keys import FRAME_OVERHEAD, sse_c_headers
from command_runner import run_larder
from console import Console
from console_user import User, text_of
from harness import Cluster, build_release, fetch
from importing import ImportTest
from s3 import PART, S3Test, endpoint_of, text, with_endpoint

TEXT = b"confidential " * 20
REASON = b"encrypted with a client's key"
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


class WithoutKey(S3Test):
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

    def test_native_requests(self):
        url = self.cluster.url + self.key
        self.assertIn(REASON, self.expect(fetch("GET", url + "?relay"), 400).body)
        self.assertIn(REASON, self.expect(fetch("PUT", f"{url}2?from={self.key}", b""), 400).body)
        self.assertIn(b"S3 port", self.expect(fetch("PUT", url, b"plain", sse_c_headers()), 501).body)

        # The volume server refuses a redirected read too.
        for query in "?redirect", "?avoid=other":
            location = fetch("GET", url + query, follow=False).headers["location"]
            self.expect(fetch("GET", location, headers={"Larder-Internal": "1", "Range": "bytes=1-"}), 400)

        # A HEAD works, and reports both sizes but not the label.
        headers = self.ok(fetch("HEAD", url + "?relay")).headers
        self.assertEqual(int(headers["content-length"]), len(TEXT))
        self.assertEqual(int(headers["larder-encrypted-size"]), len(TEXT) + FRAME_OVERHEAD)
        self.assertNotIn("larder-encrypted", headers)
        self.assert_intact()

    def test_commands_that_need_the_content_fail(self):
        file = self.dir / "secret.png"
        for args in (("get", self.key, file), ("get", "--salvage", self.key, file),
                     ("get", "--version-id", "null", self.key, file), ("get", "-r", self.bucket, self.dir),
                     ("cp", self.key, "/copy"), ("mv", self.key, "/copy"), ("mv", "-r", self.bucket, "/copy"),
                     ("share", self.key)):
            self.assert_fails_for_encryption(*args)
        self.assertEqual(os.listdir(self.dir), [])

        file.write_bytes(TEXT)
        self.assert_fails_for_encryption("sync", self.dir, self.bucket)
        self.assert_intact()

    def test_release_1_4_0_gets_nothing(self):
        refusal = run_larder("get", "-m", self.cluster.url, self.key, programs=build_release("7081097b"),
                             exit_status=1)
        self.assertEqual(refusal.stdout, "")
        self.assertIn("400", refusal.stderr)

    def test_commands_show_the_plain_size(self):
        for args in ("ls", "--sizes", self.bucket + "/"), ("du", "-b", self.bucket), ("stat", self.key):
            self.assertRegex(self.assert_succeeds(*args).stdout, rf"\b{len(TEXT)}\b")
        self.assertEqual(self.assert_succeeds("stat", "--json", self.key).json()["encryption"], "SSE-C")
        self.assert_succeeds("verify", "--deep")

    def put_encrypted_parts(self, parts):
        upload = text(self.ok(self.s3.post(self.key, None, sse_c_headers(), uploads="")), "UploadId")
        document = "<CompleteMultipartUpload>"
        for number, part in enumerate(parts, 1):
            etag = self.s3.put(self.key, part, sse_c_headers(), uploadId=upload, partNumber=number).headers["etag"]
            document += f"<Part><ETag>{etag}</ETag><PartNumber>{number}</PartNumber></Part>"
        document += "</CompleteMultipartUpload>"
        self.ok(self.s3.post(self.key, document.encode(), uploadId=upload))

    def test_unlinked_objects_return_with_their_labels(self):
        for parts in [TEXT], [PART, TEXT]:
            if len(parts) > 1:
                self.put_encrypted_parts(parts)
            self.assertIn("encrypted:", self.assert_succeeds("stat", self.key).stdout)
            self.expect(self.cluster.request("UNLINK", self.key), 204)
            self.assert_succeeds("undo", self.key)
            self.assert_intact(b"".join(parts))

    def test_versions(self):
        self.ok(self.s3.put(self.bucket, VERSIONING, versioning=""))

        # `undo` can remove a delete marker above an encrypted version.
        self.assert_succeeds("rm", self.key)
        self.assert_succeeds("undo", self.key)
        self.assert_intact()

        # It cannot restore an encrypted version by copying it.
        self.ok(self.s3.put(self.key, b"plain"))
        self.assert_fails_for_encryption("undo", self.key)
        self.assert_fails_for_encryption("undo", "--dry-run", self.key)
        self.assertIn("encrypted:", self.assert_succeeds("stat", "--version-id", "null", self.key).stdout)

        # It can restore a plain version over an encrypted one.
        self.ok(self.s3.put(self.key, TEXT, sse_c_headers()))
        self.assert_succeeds("undo", self.key)
        self.assert_object(self.key, b"plain")

    def test_console(self):
        user, query = User(self.enterContext(Console(self.cluster))), "?key=" + self.key

        # The object's page explains the encryption and offers no link to share, but its tags can be edited.
        page = self.ok(user.get("/object" + query))
        self.assertIn(REASON.decode(), text_of(page))
        self.assertNotIn(b"/share", page.body)
        self.expect(user.post("/tags" + query, name0="a", value0="b"), 303)
        self.assert_intact()

        # Downloading, previewing, sharing and restoring are refused with the same explanation.
        refusals = [user.get("/download" + query), user.get("/preview" + query),
                    user.get(f"/zip?prefix={self.bucket}/"), user.post("/share" + query, seconds=900)]
        self.ok(self.s3.put(self.bucket, VERSIONING, versioning=""))
        self.ok(self.s3.put(self.key, b"plain"))
        self.assertIn(REASON.decode(), text_of(self.expect(user.post("/restore" + query), 409)))
        for response in refusals:
            self.assertIn(REASON.decode(), text_of(self.expect(response, 400)))
            self.assertNotIn("content-disposition", response.headers)

    def test_a_zip_download_is_refused_before_it_begins(self):
        user, prefix = User(self.enterContext(Console(self.cluster))), self.bucket + "/"

        # Only the marker of the folder a/ is encrypted, whereas z/ has an encrypted object.
        self.ok(self.s3.put(prefix + "a/", b"", sse_c_headers()))
        self.ok(self.s3.put(prefix + "a/large", PART))
        self.ok(self.s3.put(prefix + "large", PART))
        self.ok(self.s3.put(prefix + "z/secret.png", TEXT, sse_c_headers()))

        for response in (user.get("/zip?prefix=" + prefix),
                         user.post("/zip", prefix=prefix, folder="a/", object="secret.png"),
                         user.post("/zip", prefix=prefix, object="large", folder="z/")):
            self.assertRegex(text_of(self.expect(response, 400)), "secret.png.*" + REASON.decode())

        archive = zipfile.ZipFile(io.BytesIO(self.ok(user.get(f"/zip?prefix={prefix}a/")).body))
        self.assertEqual((archive.namelist(), archive.testzip()), (["a/", "a/large"], None))

    def test_an_encrypted_marker_does_not_stop_the_download_of_its_folder(self):
        self.ok(self.s3.put(self.bucket + "/a/b/", b"", sse_c_headers()))
        self.ok(self.s3.put(self.bucket + "/a/b/plain", TEXT))
        self.assert_succeeds("get", "-r", self.bucket + "/a", self.dir)
        self.assertEqual([path.read_bytes() for path in self.dir.rglob("plain")], [TEXT])


class OtherStores(ImportTest):
    def test_a_ticket_reads_neither_replicas_nor_fragments(self):
        """A ticket is the signature that the master adds to a redirect if there is a cluster secret."""
        secret = Secret().options
        cluster = self.start_s3_store("--client-keys", "--erasure", "2+1", *secret, volume_options=secret, volumes=3,
                                      subvolumes=1, replicas=2)
        for name, value in ("/small", TEXT), ("/large", coding.content(1)):
            key = self.bucket + name
            self.ok(self.s3.put(key, value, sse_c_headers()))
            if value != TEXT:
                coding.convert(cluster, key, "2+1")

            # The native API and the commands get no content, but `stat` shows the size and S3 can read the
            # object.
            location = fetch("GET", cluster.url + key, follow=False).headers["location"]
            self.assertIn(REASON,
                          self.expect(fetch("GET", location, None, {"Larder-Internal": "1"}), 400).body)
            self.assertIn(REASON, cluster.run_larder("get", key, exit_status=1).stderr_bytes)
            self.assertIn(f"{len(value)} bytes of plain", cluster.run_larder("stat", *secret, key).stdout)
            self.assertEqual(self.ok(self.s3.get(key, sse_c_headers())).body, value)

    def test_import_does_not_copy_the_ciphertext_that_a_backup_may_read(self):
        accounts = file_with("root pw keys\nbackup pw read / /admin/ciphertext\n")
        source = self.start_s3_store("--client-keys", "--credentials", accounts, account=("root", "pw"), volumes=1)
        key, self.source = self.bucket + "/secret", endpoint_of(source.master, account=("backup", "pw"))
        self.ok(self.s3.put(key, TEXT, sse_c_headers()))
        self.ok(self.source.get(key))  # This user gets the ciphertext.
        self.master_url = self.start_s3_store("--client-keys", volumes=1).url
        self.assertRegex(self.run_import(status=1, copied=0), key + ".*" + REASON.decode())

    def test_import_names_encrypted_objects_and_keeps_their_copies(self):
        self.source = endpoint_of(self.new_cluster(**with_endpoint("--client-keys", volumes=1)).master)
        self.master_url = self.start_s3_store("--client-keys", volumes=1).url
        self.put_at_source(self.bucket)  # put_at_source() sends a PUT to the source of the import.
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
