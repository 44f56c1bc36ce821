"""The headers of a PUT are returned with the object, also after its replicas have been copied."""
import gzip
import os
import unittest

from harness import ClusterTest, Raw, curl, fetch, quote
from waiting import wait_for

HEADERS = {"Cache-Control": "max-age=60, public", "Content-Disposition": 'attachment; filename="a b"',
           "Content-Encoding": "gzip", "Content-Language": "de, en",
           "Expires": "Thu, 01 Dec 2044 16:00:00 GMT", "Content-Type": "text/html; charset=utf-8"}


class FieldsTest(ClusterTest):
    OPTIONS = {"volumes": 3, "replicas": 2, "master_options": ["--overwrite"]}

    def assert_headers(self, answer, expected=HEADERS):
        self.expect(answer, 200, 206)
        for name in HEADERS:
            self.assertEqual(answer.headers.get(name.lower()), expected.get(name), name)

    def test_every_read_returns_the_headers(self):
        cluster, key = self.cluster, self.key()
        self.expect(cluster.request("PUT", key, gzip.compress(b"<p>"), HEADERS), 201)

        for _ in range(8):  # Each GET may go to another replica.
            self.assert_headers(cluster.get(key))
        self.assert_headers(cluster.request("HEAD", key))
        self.assert_headers(cluster.get(key, Range="bytes=1-2"))
        self.assertEqual(curl("-L", "--compressed", cluster.key_url(key)).body, b"<p>")

        self.expect(cluster.put(key, "another"), 201)  # The headers belonged to the old object.
        defaults = {"Content-Type": "application/octet-stream",
                    "Content-Disposition": "inline; filename*=UTF-8''" + key.split("/")[-1]}
        self.assert_headers(cluster.get(key), defaults)

    def test_type_of_a_form(self):
        cluster, key = self.cluster, self.key()
        self.expect(curl("-X", "PUT", "-d", "a=b", cluster.key_url(key)), 201)
        self.assertEqual(cluster.get(key).headers["content-type"], "application/x-www-form-urlencoded")

    def test_the_headers_may_have_at_most_2048_bytes(self):
        cluster, key = self.cluster, self.key()
        # Each header counts as the line "NAME: VALUE\n".
        longest = 2048 - len("Content-Disposition: \n")
        self.expect(cluster.put(key, "x", Content_Disposition="x" * longest), 201)
        self.assertEqual(len(cluster.get(key).headers["content-disposition"]), longest)
        self.expect(cluster.put(key, "y", Content_Disposition="x" * longest, Expires="0"), 431)

        # The refusal comes before the body, and names the limit.
        with Raw(cluster.port) as connection:
            connection.send(("PUT %s HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nCache-Control: %s\r\n"
                             "Expect: 100-continue\r\n\r\n" % (quote(key), "x" * 2048)).encode())
            self.assertIn(b"2048", self.expect(connection.answer("PUT"), 431).body)
        self.assertEqual(cluster.get(key).body, b"x")

    def test_a_drain_copies_the_headers(self):
        """The master copies small objects and those without an MD5. The volume servers copy the others."""
        for option in ("--md5sum", "--no-md5sum"):
            with self.subTest(option=option):
                cluster = self.new_cluster(volumes=3, replicas=2, master_options=["--grace", "100ms", option])
                self.check_headers_after_drain(cluster)

    def check_headers_after_drain(self, cluster):
        # A drain moves all replicas off a volume. The two sizes stand for small and large objects.
        keys = {"/%d/%d" % (size, number): size for size in (1, 70000) for number in range(6)}
        for key, size in keys.items():
            self.expect(cluster.request("PUT", key, os.urandom(size), HEADERS), 201)

        drained = cluster.volumes[0].address
        self.expect(fetch("POST", cluster.url + "/admin/drain", drained.encode()), 200)
        wait_for("the volume is empty",
                 lambda: all(drained not in place for key in keys
                             for place in cluster.record(key)["volumes"]))

        # Every replica has the headers.
        for key in keys:
            for place in cluster.record(key)["volumes"]:
                location = cluster.request("HEAD", key, follow=False).headers["location"]
                path = location.split("/", 4)[4]  # This follows http://HOST:PORT/DISK/.
                self.assert_headers(fetch("HEAD", "http://%s/%s" % (place, path)))


if __name__ == "__main__":
    unittest.main()
