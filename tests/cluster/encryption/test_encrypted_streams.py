"""Encrypted transfers draw new salts, verify digests, survive stalls and aborts, and need little memory.

Objects are encrypted with the client's key (SSE-C), in frames of FRAME_TEXT bytes. PART has 5 MiB. Each test
has a store with one volume, and the unused key `self.object_key`.
"""
import os
import resource

from ciphertexts import CiphertextTest, larder_decrypt
from client_keys import FRAME_TEXT, sse_c_headers
from coding import files_of, parse_path
from depositing import temporary_files
from harness import SANITIZED, SLOW, Raw
from s3 import MIB, PART, b64, texts
from waiting import wait_for

SALT = slice(24, 40)  # Its place in the header of a frame.
PART_KEYS = "/admin/s3/p"  # The parts of open multipart uploads are stored under this prefix.


class Streams(CiphertextTest):
    def setUp(self):
        self.cluster = self.start_sse_c_store("--threads=1")
        self.object_key = self.bucket + "/k"

    def files_below(self, prefix):
        return [self.cluster.path("volume1", path) for path in self.cluster.files(self.cluster.volumes[0])
                if parse_path(path)[0].startswith(prefix.encode())]

    def assert_nothing_is_stored(self):
        def leftovers():
            return (temporary_files(self.cluster.volumes) or files_of(self.cluster, self.object_key)
                    or self.files_below(PART_KEYS))
        wait_for("no file is left", lambda: not leftovers())
        self.expect(self.s3.head(self.object_key, sse_c_headers()), 404)

    def copy_with_encryption(self, source, target):
        headers = {**sse_c_headers(), **sse_c_headers(source=True)}
        self.ok(self.s3.copy(source, target, headers))

    def stalled_download(self):
        """Returns a connection that has read only the first byte of the object's response."""
        connection = self.enterContext(Raw(self.s3.port, 60 * SLOW, rcvbuf=FRAME_TEXT))
        connection.send(self.s3.request_head("GET", self.object_key, None, sse_c_headers()))
        connection.buffer = connection.sock.recv(1)
        return connection

    def test_equal_uploads_have_distinct_salts(self):
        key = self.object_key
        upload = self.begin_multipart(key, fields=sse_c_headers())

        salts = set()
        for _ in range(3):
            self.ok(self.s3.put(key, b"same", sse_c_headers()))
            self.ok(self.s3.put(key, b"same", sse_c_headers(), uploadId=upload, partNumber=1))
            self.copy_with_encryption(key, key + "-copy")
            self.cluster.settle()
            for path in self.files_below(key) + self.files_below(PART_KEYS):
                salts.add(self.read(path)[SALT])

        self.assertEqual(len(salts), 3 * 3)  # Each round has stored an object, a part and a copy.

    def test_a_wrong_digest_stores_nothing(self):
        key = self.object_key
        upload = self.begin_multipart(key, fields=sse_c_headers())
        digest_lengths = {"Content-MD5": 16, "x-amz-checksum-crc32": 4, "x-amz-checksum-sha256": 32}

        for size in (0, 1, FRAME_TEXT, MIB + 1):
            for header, length in digest_lengths.items():
                with self.subTest(header, size=size):
                    headers = {**sse_c_headers(), header: b64(b"x" * length)}
                    as_object = self.s3.put(key, PART[:size], headers)
                    self.assert_s3_error(as_object, 400, "BadDigest")
                    as_part = self.s3.put(key, PART[:size], headers, uploadId=upload, partNumber=1)
                    self.assert_s3_error(as_part, 400, "BadDigest")

        listed_parts = self.ok(self.s3.get(key, sse_c_headers(), uploadId=upload))
        self.assertEqual(texts(listed_parts, "Part/Size"), [])
        self.assert_nothing_is_stored()

    def test_a_copy_does_not_encrypt_a_wrong_replica(self):
        """The replica has the attributes of its content, so only the index's MD5 exposes it."""
        right = self.bucket + "/right"
        wrong = self.bucket + "/wrong"
        for name in right, wrong:
            self.ok(self.s3.put(name, name.encode()))
        os.replace(files_of(self.cluster, wrong)[0].path, files_of(self.cluster, right)[0].path)

        response = self.s3.copy(right, self.object_key, sse_c_headers())

        self.assertEqual(texts(response, "ETag"), [])  # Only a successful copy reports an ETag.
        self.assert_nothing_is_stored()

    def test_stalled_and_aborted_uploads(self):
        for sent in (0, 1, FRAME_TEXT, FRAME_TEXT + 1, len(PART) - 1):
            # Two uploads stop after `sent` bytes. One is aborted, and the slow one continues afterwards.
            fields = {**sse_c_headers(), "Expect": "100-continue"}
            with self.s3.begin("PUT", self.object_key + "-slow", PART, fields) as slow:
                self.expect(slow.answer(), 100)
                slow.send(PART[:sent])
                with self.s3.begin("PUT", self.object_key, PART, fields) as aborted:
                    self.expect(aborted.answer(), 100)
                    aborted.send(PART[:sent])
                self.expect(self.s3.head(self.object_key, sse_c_headers()), 404)
                self.ok(slow.send(PART[sent:]).answer())
            self.assert_same_bytes(self.s3.get(self.object_key + "-slow", sse_c_headers()).body, PART)
        self.assert_nothing_is_stored()

    def test_an_upload_continues_after_the_volume_has_stalled(self):
        value = PART * 6
        sent = 0
        with self.s3.begin("PUT", self.object_key, value,
                           {**sse_c_headers(), "Expect": "100-continue"}) as connection:
            self.expect(connection.answer(), 100)

            # The client sends until every buffer is full.
            self.cluster.volumes[0].pause()
            connection.sock.settimeout(0.3)
            with self.assertRaises(TimeoutError):
                while sent < len(value):
                    sent += connection.sock.send(value[sent:sent + MIB])

            self.cluster.volumes[0].resume()
            connection.sock.settimeout(60 * SLOW)
            self.ok(connection.send(value[sent:]).answer())
        self.assert_same_bytes(self.s3.get(self.object_key, sse_c_headers()).body, value)

    def test_stalled_and_aborted_downloads(self):
        value = self.put_encrypted(self.object_key, PART * 4)
        self.stalled_download().close()
        slow = self.stalled_download()
        aborted = self.stalled_download()
        orphaned = self.stalled_download()
        self.stalled_download()  # This download stays open until the test ends.

        # Stalled downloads hold up no other download, and one of them can still finish.
        self.assert_same_bytes(self.s3.get(self.object_key, sse_c_headers()).body, value)
        aborted.close()
        self.assert_same_bytes(self.ok(slow.answer()).body, value)

        # If the volume server dies, the download ends without a wrong byte.
        self.cluster.volumes[0].kill()
        body = self.ok(orphaned.answer()).body
        self.assert_same_bytes(body, value[:len(body)])

    def master_peak_after_transfers(self, value):
        """Uploads, copies and slowly downloads an object, and returns the master's peak memory."""
        self.put_encrypted(self.object_key, value)
        slow = self.stalled_download()
        self.copy_with_encryption(self.object_key, self.object_key + "-copy")
        self.assert_same_bytes(slow.answer().body, value)
        return self.cluster.master.peak_memory()

    def test_memory_does_not_grow_with_the_object(self):
        if SANITIZED:
            self.skipTest("runs in builds without sanitizers, which hold on to freed memory")
        large = PART * 16
        allowance = 16 * MIB

        # An object that is 16 times larger barely raises the master's peak memory.
        small_peak = self.master_peak_after_transfers(PART)
        large_peak = self.master_peak_after_transfers(large)
        self.assertLess(large_peak - small_peak, allowance)

        # The decrypt command handles the large object within the allowance.
        def limit_memory():
            resource.setrlimit(resource.RLIMIT_DATA, (allowance, allowance))

        self.cluster.settle()
        finished = larder_decrypt(files_of(self.cluster, self.object_key)[0].path, preexec_fn=limit_memory)
        self.assert_same_bytes(finished.stdout_bytes, large, finished.stderr)
