"""The headers of a PUT are returned with the object, also after its replicas have been copied."""
import gzip
import os
import unittest

from harness import ClusterTest, Raw, curl, fetch, quote
from waiting import wait_for

FIELDS = {"Cache-Control": "max-age=60, public", "Content-Disposition": 'attachment; filename="a b"',
          "Content-Encoding": "gzip", "Content-Language": "de, en",
          "Expires": "Thu, 01 Dec 2044 16:00:00 GMT", "Content-Type": "text/html; charset=utf-8"}


class FieldsTest(ClusterTest):
    OPTIONS = {"volumes": 3, "replicas": 2, "master_options": ["--overwrite"]}

    def check(self, answer, fields=FIELDS):
        self.expect(answer, 200, 206)
        for name in FIELDS:
            self.assertEqual(answer.headers.get(name.lower()), fields.get(name), name)

    def test_come_back(self):
        c, key = self.cluster, self.key()
        self.expect(c.request("PUT", key, gzip.compress(b"<p>"), FIELDS), 201)
        for _ in range(8):  # Each GET may go to another replica.
            self.check(c.get(key))
        self.check(c.request("HEAD", key))
        self.check(c.get(key, Range="bytes=1-2"))
        self.assertEqual(curl("-L", "--compressed", c.key_url(key)).body, b"<p>")
        self.expect(c.put(key, "another"), 201)  # The headers belonged to the old object.
        self.check(c.get(key), {"Content-Type": "application/octet-stream",
                                "Content-Disposition": "inline; filename*=UTF-8''" + key.split("/")[-1]})

    def test_type_of_a_form(self):
        c, key = self.cluster, self.key()
        self.expect(curl("-X", "PUT", "-d", "a=b", c.key_url(key)), 201)
        self.assertEqual(c.get(key).headers["content-type"], "application/x-www-form-urlencoded")

    def test_too_much(self):
        c, key = self.cluster, self.key()
        room = 2048 - len("Content-Disposition: \n")
        self.expect(c.put(key, "x", Content_Disposition="x" * room), 201)
        self.assertEqual(len(c.get(key).headers["content-disposition"]), room)
        self.expect(c.put(key, "y", Content_Disposition="x" * room, Expires="0"), 431)
        with Raw(c.port) as connection:
            connection.send(("PUT %s HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nCache-Control: %s\r\n"
                             "Expect: 100-continue\r\n\r\n" % (quote(key), "x" * 2048)).encode())
            self.assertIn(b"2048", self.expect(connection.answer("PUT"), 431).body)
        self.assertEqual(c.get(key).body, b"x")

    def test_go_where_the_value_goes(self):
        """The master copies small objects and those without an MD5. The volume servers copy the others."""
        for option in ("--md5sum", "--no-md5sum"):
            with self.subTest(option=option):
                self.drain(self.new_cluster(volumes=3, replicas=2,
                                            master_options=["--grace", "100ms", option]))

    def drain(self, c):
        keys = {"/%d/%d" % (size, i): size for size in (1, 70000) for i in range(6)}
        for key, size in keys.items():
            self.expect(c.request("PUT", key, os.urandom(size), FIELDS), 201)
        gone = c.volumes[0].address
        self.expect(fetch("POST", c.url + "/admin/drain", gone.encode()), 200)
        wait_for("the volume is empty",
                 lambda: all(gone not in place for key in keys for place in c.record(key)["volumes"]))
        for key in keys:
            for place in c.record(key)["volumes"]:
                found = c.request("HEAD", key, follow=False).headers["location"]
                path = found.split("/", 3)[3].split("/", 1)[1]
                self.check(fetch("HEAD", "http://%s/%s" % (place, path)))


if __name__ == "__main__":
    unittest.main()
