"""The permission `ciphertext` reads encrypted objects as they are stored, and restores them.

sse_c_headers() returns the headers with which a client sends its own encryption key (SSE-C). Encryption adds
FRAME_OVERHEAD, 56 bytes, to a small object. A backup user who sends no encryption key gets the ciphertext,
and the header LABEL, which describes it. Uploading both under the original name restores the encrypted
object. MD5 is the metadata in which rclone keeps a checksum.
"""
import hashlib
import json
import os

from access import file_with
from client_keys import FRAME_OVERHEAD, encryption_that_blocks, sse_c_headers
from depositing import BODY, DepositTest, SecretMasters
from harness import fetch
from s3 import S3Test, b64, endpoint_of, text, texts, with_endpoint
from shards import ShardsTest

LABEL, MD5 = "x-amz-meta-larder-encrypted", "x-amz-meta-md5chksum"
ROOT, BACKUP = ("root", "pw"), ("backup", "pw")
ACCOUNTS = "root pw keys\nbackup pw read,write / /admin/ciphertext /admin/metrics\n"
PART = 5 << 20


class CiphertextTest(S3Test):
    def start(self, *options):
        """Starts a store. `self.s3` is the backup user, and `self.root` lacks the permission."""
        cluster = self.new_cluster(**with_endpoint("--credentials", file_with(ACCOUNTS), *options, volumes=1))
        self.root, self.s3 = endpoint_of(cluster.master, account=ROOT), endpoint_of(cluster.master,
                                                                                    account=BACKUP)
        self.ok(self.root.put("/files"))

    def setUp(self):
        self.start("--client-keys")

    def back_up(self, plain, fields=None):
        """Stores /files/a encrypted. Returns the ciphertext and the metadata that the backup user reads."""
        self.ok(self.root.put("/files/a", plain, {**sse_c_headers(), **(fields or {})}))
        response = self.ok(self.s3.get("/files/a"))
        return response.body, {name: value for name, value in response.headers.items() if "-meta-" in name}

    def test_only_the_permission_shows_ciphertext(self):
        stored, _ = self.back_up(b"plain")
        for client, size in (self.root, 5), (self.s3, 5 + FRAME_OVERHEAD):
            self.assertEqual(texts(client.get("/files"), "Contents/Size"), [str(size)])
            self.assertEqual(texts(client.get("/files", versions=""), "Version/Size"), [str(size)])
            response = self.ok(client.get("/files/a", sse_c_headers()))
            self.assertEqual((response.body, response.headers.get(LABEL)), (b"plain", None))

        response = self.s3.get("/files/a", {"Range": "bytes=50-"})
        self.assertEqual((response.body, response.headers["content-range"]), (stored[50:], "bytes 50-60/61"))
        self.assert_s3_error(self.root.get("/files/a"), 400, "InvalidRequest")
        self.assert_s3_error(self.s3.get("/files/a", partNumber=1), 400, "InvalidRequest")

    def test_the_marker_of_a_folder_is_listed_as_empty(self):
        for name, value in ("empty", b""), ("folder/", b""), ("full/", b"x"):
            self.ok(self.root.put("/files/" + name, value, sse_c_headers()))
        self.assertEqual(texts(self.s3.get("/files"), "Contents/Size"), ["56", "0", "57"])

    def test_full_metadata_survives_and_no_checksum_of_ciphertext_does(self):
        own = {MD5: "plain", "x-amz-meta-a": "x" * 2033}  # Names and values fill the limit of 2 KiB.
        stored, fields = self.back_up(b"plain", own)
        self.assertNotIn(MD5, fields)
        fields["x-amz-checksum-sha256"] = b64(hashlib.sha256(stored).digest())
        self.ok(self.s3.put("/files/a", stored, fields))
        response = self.ok(self.root.get("/files/a", {**sse_c_headers(), "x-amz-checksum-mode": "ENABLED"}))
        self.assertEqual(response.body, b"plain")
        self.assertEqual({name: value for name, value in response.headers.items()
                          if "-meta-" in name or "checksum" in name}, own)

    def test_refused_restores(self):
        other, _ = self.back_up(b"other")
        stored, fields = self.back_up(b"plain")

        # With a fifth word, the label is that of an open upload. With "6 1x6" too, it describes a multipart
        # object of 6 bytes.
        marker = fields[LABEL] + " " + "0" * 64

        # Each refusal gives its reason, and leaves the object as it was.
        for client, name, body, sent, status, why in [
                (self.root, "a", stored, fields, 403, "lacks the permission"),
                (self.s3, "b", stored, fields, 400, "original bucket and name"),
                (self.s3, "a", stored, {}, 400, "is missing"),
                (self.s3, "a", other, fields, 400, "other content"),
                (self.s3, "a", stored[:50], fields, 400, "its size"),
                (self.s3, "a", stored, {LABEL: marker + " 6 1x6"}, 400, "its size"),
                (self.s3, "a", stored, {LABEL: marker}, 400, "not the label"),
                (self.s3, "a", stored, {LABEL: "1 x"}, 400, "not the label"),
                (self.s3, "a", stored, {**fields, **sse_c_headers()}, 400, "twice")]:
            with self.subTest(why):
                response = self.expect(client.put("/files/" + name, body, sent), status)
                self.assertIn(why, text(response, "Message"))
                self.assertEqual(self.root.get("/files/a", sse_c_headers()).body, b"plain")

        # An object that only begins like ciphertext is an ordinary object.
        self.ok(self.s3.put("/files/similar", stored[:8] + bytes(len(stored) - 8)))

        # A bucket that blocks SSE-C refuses a restore.
        self.ok(self.root.put("/files", encryption_that_blocks(b"SSE-C"), encryption=""))
        self.assert_s3_error(self.s3.put("/files/a", stored, fields), 403, "AccessDenied")

        # So does a store without --client-keys.
        self.start()
        self.assert_s3_error(self.s3.put("/files/a", stored, fields), 501, "NotImplemented")

    def test_a_copy_under_another_name_can_be_copied_back(self):
        stored, fields = self.back_up(b"plain")

        # Under another name, the ciphertext and its label are an ordinary object.
        self.ok(self.root.put("/files/copy", stored, fields))
        self.assert_object("/files/copy", stored, fields)
        self.assert_s3_error(self.root.copy("/files/copy", "/files/a"), 403, "AccessDenied")
        self.ok(self.s3.copy("/files/copy", "/files/a"))
        self.assertEqual(self.root.get("/files/a", sse_c_headers()).body, b"plain")

    def test_a_restore_in_parts(self):
        plain = os.urandom(PART + 9)
        stored, fields = self.back_up(plain)
        parts = [stored[:PART], stored[PART:]]

        # Beginning a restore needs the permission, and an upload without the label refuses ciphertext.
        self.assert_s3_error(self.root.post("/files/a", None, fields, uploads=""), 403, "AccessDenied")
        self.assert_s3_error(self.s3.put("/files/a", parts[0], uploadId=self.begin_multipart("/files/a"), partNumber=1),
                             400, "InvalidArgument")

        upload = self.begin_multipart("/files/a", parts, {**fields, "x-amz-checksum-algorithm": "CRC32"})
        self.assert_s3_error(self.root.complete("/files/a", upload, parts), 403, "AccessDenied")
        for _ in range(2):  # A client may repeat the completion.
            self.ok(self.s3.complete("/files/a", upload, parts, {"x-amz-mp-object-size": str(len(stored))}))
        response = self.ok(self.root.get("/files/a", {**sse_c_headers(), "x-amz-checksum-mode": "ENABLED"}))
        self.assertTrue(response.body == plain)
        self.assertNotIn("x-amz-checksum-crc32", response.headers)

        pieces = [self.root.get("/files/a", sse_c_headers(), partNumber=number) for number in (1, 2)]
        self.assertEqual([piece.headers.get("x-amz-mp-parts-count") for piece in pieces], ["2", "2"])
        self.assertTrue(b"".join(piece.body for piece in pieces) == plain)


class ListingTest(S3Test, ShardsTest):
    def test_other_shards_report_both_sizes(self):
        cluster = self.new_store(**with_endpoint("--client-keys", volumes=1))
        other = cluster.join(["--client-keys"])
        cluster.wait_settled()
        self.use_new_bucket(cluster.master)
        self.ok(self.s3.put(cluster.key_of(other, self.bucket + "/a"), b"plain", sse_c_headers()))
        listed, = json.loads(fetch("GET", cluster.url + self.bucket + "/a?list&sizes").body)["values"]
        self.assertEqual((listed["size"], listed["encrypted_size"]), (5, 5 + FRAME_OVERHEAD))
        self.assertEqual(texts(self.s3.get(self.bucket), "Contents/ETag"), [f'"{listed["md5"]}"'])


class FollowerTest(DepositTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = SecretMasters(["--client-keys", "--credentials", file_with(ACCOUNTS)])

    def test_a_restore_through_a_follower(self):
        self.use(self.cluster, account=ROOT)
        self.await_deposits()  # The follower now sends large uploads straight to the volumes.
        self.ok(self.s3.put(self.object_key, BODY, sse_c_headers()))
        self.s3.account = BACKUP
        response = self.ok(self.s3.get(self.object_key))

        # The ciphertext is refused without its label, and restored with it.
        self.assert_s3_error(self.s3.put(self.object_key, response.body), 400, "InvalidArgument")
        self.ok(self.s3.put(self.object_key, response.body, {LABEL: response.headers[LABEL]}))
        self.assertTrue(self.s3.get(self.object_key, sse_c_headers()).body == BODY)
