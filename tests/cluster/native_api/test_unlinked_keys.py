"""A PUT over an unlinked key leaves the hidden object alone until it has stored the new one.

UNLINK hides an object without deleting its files. A file's name is the key in base64, followed by
".GENERATION" unless that version number is 0.

`self.s3` sends S3 requests, and `self.store` sends native ones. soon() repeats a request while it gets 409,
because the key is busy.
"""
import os
from pathlib import Path

from harness import md5
from s3 import MIB, S3Test, files_of, joined_etag
from waiting import wait_for

REPLICAS = 2


class UnlinkedTest(S3Test):
    def start_store(self, *master_options):
        self.store = self.start_s3_store(*master_options, volumes=REPLICAS, replicas=REPLICAS)

    def put_and_unlink(self, name, content):
        """Stores an object in the bucket, hides it, and returns its key."""
        key = self.bucket + name
        self.ok(self.s3.put(key, content))
        self.soon(lambda: self.store.request("UNLINK", key), 204)
        return key

    def unlinked_keys(self, prefix):
        return self.store.list(prefix, "unlinked")["keys"]

    def wait_for_files(self, key, content):
        """Waits until the key has only its replicas, with that content and no generation in their names."""
        def is_expected(path):
            return "." not in path.name and path.read_bytes() == content

        def has_only_these_replicas():
            paths = [Path(path) for path in files_of(self.store, key)]
            return len(paths) == REPLICAS and all(is_expected(path) for path in paths)

        wait_for("only the expected replicas are left", has_only_these_replicas, ignoring=FileNotFoundError)

    def test_failed_uploads_leave_the_hidden_object(self):
        size_limit = 100000
        self.start_store("--max-value", str(size_limit))
        key = self.put_and_unlink("/k", b"hidden")

        # One upload has a wrong MD5.
        self.soon(lambda: self.store.put(key, "new", Content_MD5=md5(b"other")), 422)

        # One has a wrong checksum.
        response = self.s3.put(key, b"new", {"x-amz-checksum-crc32": "AAAAAQ=="})
        self.assert_s3_error(response, 400, "BadDigest")

        # One is too large, which its headers do not reveal.
        too_large = bytes(size_limit + 1)
        chunks = b"%x\r\n%s\r\n0\r\n\r\n" % (len(too_large), too_large)
        response = self.s3.put(key, chunks, {"Transfer-Encoding": "chunked"})
        self.assert_s3_error(response, 400, "EntityTooLarge")

        # One is aborted.
        connection = self.put_all_but_last_byte(key, bytes(90000))
        connection.close()

        self.wait_for_files(key, b"hidden")
        self.assertEqual(self.unlinked_keys(key), [key])
        self.expect(self.store.get(key), 404)

    def test_a_crash_during_the_upload_leaves_the_hidden_object(self):
        self.start_store()
        key = self.put_and_unlink("/k", b"hidden")
        self.put_all_but_last_byte(key, bytes(90000))

        self.store.master.kill()
        self.store.start_master()
        self.store.client.close()  # Its connections led to the killed master.

        self.assertEqual(self.unlinked_keys(key), [key])
        self.wait_for_files(key, b"hidden")

    def test_a_put_replaces_the_hidden_object_under_a_name_without_a_generation(self):
        self.start_store()
        headers = {"x-amz-meta-a": "b", "content-type": "text/css"}

        for name, body in {"/empty": b"", "/small": b"new", "/large": os.urandom(3 * MIB)}.items():
            key = self.put_and_unlink(name, b"hidden")
            self.ok(self.s3.put(key, body, headers))
            self.assert_object(key, body, headers)
            self.wait_for_files(key, body)

        self.assertEqual(self.unlinked_keys(self.bucket), [])
        self.store.run_larder("verify", "--deep")

    def test_a_multipart_upload_replaces_the_hidden_object_under_a_name_without_a_generation(self):
        self.start_store()
        key = self.put_and_unlink("/joined", b"hidden")

        self.put_in_parts(key, [b"part"])

        self.assert_object(key, b"part", {"etag": joined_etag([b"part"])})
        self.wait_for_files(key, b"part")
        self.assertEqual(self.unlinked_keys(self.bucket), [])
        self.store.run_larder("verify", "--deep")

    def test_an_overtaken_upload_wins_because_it_finishes_last(self):
        self.start_store()
        key = self.put_and_unlink("/k", b"hidden")
        slow_upload = self.put_all_but_last_byte(key, b"slow")

        self.soon(lambda: self.store.put(key, "fast"), 201)
        slow_upload.send(b"w")

        self.ok(slow_upload.answer("PUT"))
        self.assert_object(key, b"slow")

    def test_the_key_has_no_object_while_an_upload_pauses(self):
        self.start_store()
        key = self.put_and_unlink("/k", b"hidden")
        slow_upload = self.put_all_but_last_byte(key, b"slow")

        # The key is busy until the paused upload lets other requests go first.
        self.soon(lambda: self.store.request("UNLINK", key), 404)

        slow_upload.send(b"w")
        self.ok(slow_upload.answer("PUT"))
        self.assert_object(key, b"slow")
