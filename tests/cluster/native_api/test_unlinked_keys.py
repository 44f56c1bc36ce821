"""A PUT over an unlinked key leaves the hidden object alone until it has stored the new one."""
import os

from harness import md5
from s3 import S3Test, files_of, joined_etag
from waiting import wait_for


class UnlinkedTest(S3Test):
    def hide(self, c, name):
        key = self.bucket + name
        self.ok(self.s3.put(key, b"hidden"))
        self.soon(lambda: c.request("UNLINK", key), 204)
        return key

    def wait_for_files(self, c, key, content):
        """Waits until the key has only replicas with that content, under its first name."""
        def is_so():
            try:
                found = []
                for path in files_of(c, key):
                    with open(path, "rb") as file:
                        found.append(("." in os.path.basename(path), file.read()))
                return found == [(False, content)] * 2
            except FileNotFoundError:
                return False
        wait_for("only the expected replicas are left", is_so)

    def test_a_put_that_fails(self):
        c = self.store("--max-value", "100000", volumes=2, replicas=2)
        key = self.hide(c, "/k")
        self.soon(lambda: c.put(key, "new", Content_MD5=md5(b"other")), 422)
        self.refused(self.s3.put(key, b"new", {"x-amz-checksum-crc32": "AAAAAQ=="}), 400, "BadDigest")
        self.refused(self.s3.put(key, b"186a1\r\n%s\r\n0\r\n\r\n" % bytes(100001),
                                 {"Transfer-Encoding": "chunked"}),
                     400, "EntityTooLarge")
        self.held(key, bytes(90000)).close()
        self.wait_for_files(c, key, b"hidden")
        self.assertEqual(c.list(key, "unlinked")["keys"], [key])
        self.expect(c.get(key), 404)

    def test_a_crash_during_the_upload(self):
        c = self.store(volumes=2, replicas=2)
        key = self.hide(c, "/k")
        self.held(key, bytes(90000))
        c.master.kill()
        c.start_master()
        c.client.close()
        self.assertEqual(c.list(key, "unlinked")["keys"], [key])
        self.wait_for_files(c, key, b"hidden")

    def test_the_new_object_gets_the_first_name(self):
        c = self.store(volumes=2, replicas=2)
        for name, body in (("/empty", b""), ("/small", b"new"), ("/large", os.urandom(3 << 20))):
            key = self.hide(c, name)
            self.ok(self.s3.put(key, body, {"x-amz-meta-a": "b", "Content-Type": "text/css"}))
            self.has(key, body, {"x-amz-meta-a": "b", "content-type": "text/css"})
            self.wait_for_files(c, key, body)
        key = self.hide(c, "/joined")
        self.put_in_parts(key, [b"part"])
        self.has(key, b"part", {"etag": joined_etag([b"part"])})
        self.wait_for_files(c, key, b"part")
        self.assertEqual(c.list(self.bucket, "unlinked")["keys"], [])
        verify = c.larder("verify", "--deep")
        self.assertEqual(verify.returncode, 0, verify)

    def test_an_upload_that_is_overtaken(self):
        c = self.store(volumes=2, replicas=2)
        key = self.hide(c, "/k")
        connection = self.held(key, b"slow")
        self.soon(lambda: c.put(key, "fast"), 201)
        self.ok(connection.send(b"w").answer("PUT"))
        self.has(key, b"slow")

    def test_an_upload_that_pauses(self):
        c = self.store(volumes=2, replicas=2)
        key = self.hide(c, "/k")
        connection = self.held(key, b"slow")
        self.soon(lambda: c.request("UNLINK", key), 404)  # It is 409 until the upload lets others go first.
        self.ok(connection.send(b"w").answer("PUT"))
        self.has(key, b"slow")
