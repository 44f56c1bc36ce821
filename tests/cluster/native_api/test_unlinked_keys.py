"""A PUT over an unlinked key leaves the hidden object alone until it has stored the new one.

UNLINK hides an object without deleting its files. A file's name is the key in base64, followed by
".GENERATION" unless that version number is 0. The name without that suffix is the "first name".

put_all_but_last_byte() sends an S3 PUT without its last byte, and returns the connection. soon() repeats a request while it
gets 409, because the key is busy. assert_object() checks an object's content.
"""
import os
from pathlib import Path

from harness import md5
from s3 import S3Test, files_of, joined_etag
from waiting import wait_for


class UnlinkedTest(S3Test):
    def put_and_unlink(self, cluster, name):
        key = self.bucket + name
        self.ok(self.s3.put(key, b"hidden"))
        self.soon(lambda: cluster.request("UNLINK", key), 204)
        return key

    def wait_for_files(self, cluster, key, content):
        """Waits until the key has only two replicas, with that content and no generation in their names."""
        def has_only_these_replicas():
            paths = [Path(path) for path in files_of(cluster, key)]
            return (len(paths) == 2 and
                    all("." not in path.name and path.read_bytes() == content for path in paths))
        wait_for("only the expected replicas are left", has_only_these_replicas, ignoring=FileNotFoundError)

    def test_a_put_that_fails(self):
        cluster = self.start_s3_store("--max-value", "100000", volumes=2, replicas=2)
        key = self.put_and_unlink(cluster, "/k")

        # The uploads have a wrong MD5 or checksum, are too large, or are aborted. 186a1 is the chunk's
        # size in hexadecimal, one byte more than --max-value.
        self.soon(lambda: cluster.put(key, "new", Content_MD5=md5(b"other")), 422)
        self.assert_s3_error(self.s3.put(key, b"new", {"x-amz-checksum-crc32": "AAAAAQ=="}), 400, "BadDigest")
        self.assert_s3_error(self.s3.put(key, b"186a1\r\n%s\r\n0\r\n\r\n" % bytes(100001),
                                         {"Transfer-Encoding": "chunked"}),
                             400, "EntityTooLarge")
        self.put_all_but_last_byte(key, bytes(90000)).close()

        self.wait_for_files(cluster, key, b"hidden")
        self.assertEqual(cluster.list(key, "unlinked")["keys"], [key])
        self.expect(cluster.get(key), 404)

    def test_a_crash_during_the_upload(self):
        cluster = self.start_s3_store(volumes=2, replicas=2)
        key = self.put_and_unlink(cluster, "/k")
        self.put_all_but_last_byte(key, bytes(90000))
        cluster.master.kill()
        cluster.start_master()
        cluster.client.close()
        self.assertEqual(cluster.list(key, "unlinked")["keys"], [key])
        self.wait_for_files(cluster, key, b"hidden")

    def test_the_new_object_gets_the_first_name(self):
        cluster = self.start_s3_store(volumes=2, replicas=2)
        for name, body in (("/empty", b""), ("/small", b"new"), ("/large", os.urandom(3 << 20))):
            key = self.put_and_unlink(cluster, name)
            self.ok(self.s3.put(key, body, {"x-amz-meta-a": "b", "Content-Type": "text/css"}))
            self.assert_object(key, body, {"x-amz-meta-a": "b", "content-type": "text/css"})
            self.wait_for_files(cluster, key, body)

        key = self.put_and_unlink(cluster, "/joined")
        self.put_in_parts(key, [b"part"])
        self.assert_object(key, b"part", {"etag": joined_etag([b"part"])})
        self.wait_for_files(cluster, key, b"part")

        self.assertEqual(cluster.list(self.bucket, "unlinked")["keys"], [])
        cluster.run_larder("verify", "--deep")

    def test_an_upload_that_is_overtaken(self):
        cluster = self.start_s3_store(volumes=2, replicas=2)
        key = self.put_and_unlink(cluster, "/k")
        connection = self.put_all_but_last_byte(key, b"slow")
        self.soon(lambda: cluster.put(key, "fast"), 201)
        # The first upload gets its last byte. It finishes last, so its object wins.
        self.ok(connection.send(b"w").answer("PUT"))
        self.assert_object(key, b"slow")

    def test_an_upload_that_pauses(self):
        cluster = self.start_s3_store(volumes=2, replicas=2)
        key = self.put_and_unlink(cluster, "/k")
        connection = self.put_all_but_last_byte(key, b"slow")
        # The key is busy until the paused upload lets other requests go first. It then still has no object.
        self.soon(lambda: cluster.request("UNLINK", key), 404)
        self.ok(connection.send(b"w").answer("PUT"))
        self.assert_object(key, b"slow")
