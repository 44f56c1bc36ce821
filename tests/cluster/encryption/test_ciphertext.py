"""The permission `ciphertext` reads encrypted objects as they are stored, and restores them.

Objects are encrypted with the client's key (SSE-C), which adds FRAME_OVERHEAD bytes to a small object. A
backup user who sends no encryption key gets the ciphertext, and the label, a header that describes it.
Uploading both under the original name restores the encrypted object.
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

LABEL = "x-amz-meta-larder-encrypted"
RCLONE_MD5 = "x-amz-meta-md5chksum"  # rclone keeps a checksum in this metadata.
ROOT = ("root", "pw")
BACKUP = ("backup", "pw")
# The "prefix" /admin/ciphertext grants the permission.
ACCOUNTS = "root pw keys\nbackup pw read,write / /admin/ciphertext /admin/metrics\n"
PART_SIZE = 5 << 20
PLAIN_SIZE = len(b"plain")
STORED_SIZE = PLAIN_SIZE + FRAME_OVERHEAD


class CiphertextTest(S3Test):
    def start(self, *options):
        """Starts a store. `self.s3` is the backup user, and `self.root` lacks the permission."""
        cluster = self.new_cluster(**with_endpoint("--credentials", file_with(ACCOUNTS), *options, volumes=1))
        self.root = endpoint_of(cluster.master, account=ROOT)
        self.s3 = endpoint_of(cluster.master, account=BACKUP)
        self.ok(self.root.put("/files"))

    def setUp(self):
        self.start("--client-keys")

    def store_and_back_up(self, plain, fields=None):
        """Stores /files/a encrypted. Returns the ciphertext and the metadata that the backup user reads."""
        self.ok(self.root.put("/files/a", plain, {**sse_c_headers(), **(fields or {})}))
        response = self.ok(self.s3.get("/files/a"))
        return response.body, {name: value for name, value in response.headers.items() if "-meta-" in name}

    def test_only_the_permission_lists_the_size_of_the_ciphertext(self):
        self.store_and_back_up(b"plain")

        for client, size in (self.root, PLAIN_SIZE), (self.s3, STORED_SIZE):
            self.assertEqual(texts(client.get("/files"), "Contents/Size"), [str(size)])
            self.assertEqual(texts(client.get("/files", versions=""), "Version/Size"), [str(size)])

    def test_a_read_with_the_key_gets_plaintext_with_or_without_the_permission(self):
        self.store_and_back_up(b"plain")

        for client in self.root, self.s3:
            response = self.ok(client.get("/files/a", sse_c_headers()))
            self.assertEqual(response.body, b"plain")
            self.assertNotIn(LABEL, response.headers)

    def test_a_read_without_the_key_needs_the_permission(self):
        self.store_and_back_up(b"plain")

        self.assert_s3_error(self.root.get("/files/a"), 400, "InvalidRequest")

    def test_ciphertext_can_be_read_by_range_but_not_by_part_number(self):
        stored, _ = self.store_and_back_up(b"plain")

        response = self.s3.get("/files/a", {"Range": "bytes=50-"})
        self.assertEqual(response.body, stored[50:])
        self.assertEqual(response.headers["content-range"], f"bytes 50-{STORED_SIZE - 1}/{STORED_SIZE}")
        self.assert_s3_error(self.s3.get("/files/a", partNumber=1), 400, "InvalidRequest")

    def test_the_marker_of_a_folder_is_listed_as_empty(self):
        for name, value in ("empty", b""), ("folder/", b""), ("full/", b"x"):
            self.ok(self.root.put("/files/" + name, value, sse_c_headers()))

        # Only an empty object whose name ends with a slash marks a folder.
        sizes = texts(self.s3.get("/files"), "Contents/Size")
        self.assertEqual(sizes, [str(FRAME_OVERHEAD), "0", str(FRAME_OVERHEAD + 1)])

    def test_full_metadata_survives_and_no_checksum_of_ciphertext_does(self):
        own = {RCLONE_MD5: "plain", "x-amz-meta-a": "x" * 2033}  # Names and values fill the limit of 2 KiB.
        stored, fields = self.store_and_back_up(b"plain", own)
        self.assertNotIn(RCLONE_MD5, fields)  # It would not match the ciphertext.

        # The restore sends a checksum of the ciphertext, which would not match the plaintext.
        fields["x-amz-checksum-sha256"] = b64(hashlib.sha256(stored).digest())
        self.ok(self.s3.put("/files/a", stored, fields))
        response = self.ok(self.root.get("/files/a", {**sse_c_headers(), "x-amz-checksum-mode": "ENABLED"}))
        self.assertEqual(response.body, b"plain")
        self.assertEqual({name: value for name, value in response.headers.items()
                          if "-meta-" in name or "checksum" in name}, own)

    def assert_refused(self, response, status, reason):
        """Checks that a restore was refused with this reason, and that /files/a is unchanged."""
        self.expect(response, status)
        self.assertIn(reason, text(response, "Message"))
        self.assertEqual(self.root.get("/files/a", sse_c_headers()).body, b"plain")

    def test_a_restore_needs_the_permission(self):
        stored, metadata = self.store_and_back_up(b"plain")

        self.assert_refused(self.root.put("/files/a", stored, metadata), 403, "lacks the permission")

    def test_a_restore_needs_the_original_name(self):
        stored, metadata = self.store_and_back_up(b"plain")

        self.assert_refused(self.s3.put("/files/b", stored, metadata), 400, "original bucket and name")

    def test_a_restore_needs_the_ciphertext_that_the_label_describes(self):
        other, _ = self.store_and_back_up(b"other")
        stored, metadata = self.store_and_back_up(b"plain")

        self.assert_refused(self.s3.put("/files/a", other, metadata), 400, "other content")
        self.assert_refused(self.s3.put("/files/a", stored[:50], metadata), 400, "its size")

    def test_a_restore_needs_the_right_label(self):
        stored, metadata = self.store_and_back_up(b"plain")
        # With a fifth word, the label is that of an open upload. With "6 1x6" too, it describes a multipart
        # object of 6 bytes.
        of_open_upload = metadata[LABEL] + " " + "0" * 64
        of_larger_object = of_open_upload + " 6 1x6"

        self.assert_refused(self.s3.put("/files/a", stored), 400, "is missing")
        self.assert_refused(self.s3.put("/files/a", stored, {LABEL: of_larger_object}), 400, "its size")
        self.assert_refused(self.s3.put("/files/a", stored, {LABEL: of_open_upload}), 400, "not the label")
        self.assert_refused(self.s3.put("/files/a", stored, {LABEL: "1 x"}), 400, "not the label")

    def test_a_restore_is_not_encrypted_twice(self):
        stored, metadata = self.store_and_back_up(b"plain")

        self.assert_refused(self.s3.put("/files/a", stored, {**metadata, **sse_c_headers()}), 400, "twice")

    def test_an_object_that_only_begins_like_ciphertext_needs_no_label(self):
        stored, _ = self.store_and_back_up(b"plain")

        self.ok(self.s3.put("/files/similar", stored[:8] + bytes(len(stored) - 8)))

    def test_a_bucket_that_blocks_sse_c_refuses_a_restore(self):
        stored, metadata = self.store_and_back_up(b"plain")
        self.ok(self.root.put("/files", encryption_that_blocks(b"SSE-C"), encryption=""))

        self.assert_s3_error(self.s3.put("/files/a", stored, metadata), 403, "AccessDenied")

    def test_a_store_without_client_keys_refuses_a_restore(self):
        stored, metadata = self.store_and_back_up(b"plain")
        self.start()  # The clients now use a second store, which lacks --client-keys.

        self.assert_s3_error(self.s3.put("/files/a", stored, metadata), 501, "NotImplemented")

    def test_a_copy_under_another_name_can_be_copied_back(self):
        stored, fields = self.store_and_back_up(b"plain")

        # Under another name, the ciphertext and its label are an ordinary object.
        self.ok(self.root.put("/files/copy", stored, fields))
        self.assert_object("/files/copy", stored, fields)
        self.assert_s3_error(self.root.copy("/files/copy", "/files/a"), 403, "AccessDenied")
        self.ok(self.s3.copy("/files/copy", "/files/a"))
        self.assertEqual(self.root.get("/files/a", sse_c_headers()).body, b"plain")

    def test_a_restore_in_parts(self):
        plain = os.urandom(PART_SIZE + 9)
        stored, fields = self.store_and_back_up(plain)
        parts = [stored[:PART_SIZE], stored[PART_SIZE:]]

        # Beginning a restore needs the permission, and an upload without the label refuses ciphertext.
        self.assert_s3_error(self.root.post("/files/a", None, fields, uploads=""), 403, "AccessDenied")
        unlabelled = self.begin_multipart("/files/a")
        response = self.s3.put("/files/a", parts[0], uploadId=unlabelled, partNumber=1)
        self.assert_s3_error(response, 400, "InvalidArgument")

        # Completing the restore needs the permission too.
        upload = self.begin_multipart("/files/a", parts, {**fields, "x-amz-checksum-algorithm": "CRC32"})
        self.assert_s3_error(self.root.complete("/files/a", upload, parts), 403, "AccessDenied")
        for _ in range(2):  # A client may repeat the completion.
            self.ok(self.s3.complete("/files/a", upload, parts, {"x-amz-mp-object-size": str(len(stored))}))

        # The object is back, without the checksum of its ciphertext.
        response = self.ok(self.root.get("/files/a", {**sse_c_headers(), "x-amz-checksum-mode": "ENABLED"}))
        self.assertTrue(response.body == plain)
        self.assertNotIn("x-amz-checksum-crc32", response.headers)

        # It can be read as two parts.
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

        listing = fetch("GET", cluster.url + self.bucket + "/a?list&sizes")

        [listed] = json.loads(listing.body)["values"]
        self.assertEqual(listed["size"], PLAIN_SIZE)
        self.assertEqual(listed["encrypted_size"], STORED_SIZE)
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
