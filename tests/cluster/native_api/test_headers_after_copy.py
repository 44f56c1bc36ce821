"""The headers of a PUT are returned with the object, also after its replicas have been copied.

self.key() returns an unused key. The keyword arguments of put() and get() are headers, with "_" for "-".
"""
import gzip
import os
import re
import unittest

from harness import ClusterTest, Raw, curl, fetch, quote
from waiting import wait_for

HEADERS = {
    "Cache-Control": "max-age=60, public",
    "Content-Disposition": 'attachment; filename="a b"',
    "Content-Encoding": "gzip",
    "Content-Language": "de, en",
    "Expires": "Thu, 01 Dec 2044 16:00:00 GMT",
    "Content-Type": "text/html; charset=utf-8",
}
HEADER_LIMIT = 2048  # in bytes; each stored header counts as the line "NAME: VALUE\n"


class HeadersTest(ClusterTest):
    OPTIONS = {"volumes": 3, "replicas": 2, "master_options": ["--overwrite"]}

    def assert_headers(self, response, expected):
        """Checks that, of the names in HEADERS, the response has exactly those in `expected`."""
        self.expect(response, 200, 206)
        for name in HEADERS:
            self.assertEqual(response.headers.get(name.lower()), expected.get(name), name)

    def test_every_read_returns_the_headers(self):
        key = self.key()
        self.expect(self.cluster.request("PUT", key, gzip.compress(b"<p>"), HEADERS), 201)

        for _ in range(8):  # Each GET may go to another replica.
            self.assert_headers(self.cluster.get(key), HEADERS)
        self.assert_headers(self.cluster.request("HEAD", key), HEADERS)
        self.assert_headers(self.cluster.get(key, Range="bytes=1-2"), HEADERS)

        decompressed = curl("-L", "--compressed", self.cluster.key_url(key))
        self.assertEqual(decompressed.body, b"<p>")

    def test_an_overwrite_drops_the_old_headers(self):
        self.expect(self.cluster.request("PUT", "/overwritten", gzip.compress(b"<p>"), HEADERS), 201)

        self.expect(self.cluster.put("/overwritten", "another"), 201)

        defaults = {"Content-Type": "application/octet-stream",
                    "Content-Disposition": "inline; filename*=UTF-8''overwritten"}
        self.assert_headers(self.cluster.get("/overwritten"), defaults)

    def test_the_type_that_curl_gives_to_a_form_is_stored(self):
        key = self.key()

        self.expect(curl("-X", "PUT", "-d", "a=b", self.cluster.key_url(key)), 201)

        self.assertEqual(self.cluster.get(key).headers["content-type"], "application/x-www-form-urlencoded")

    def test_the_headers_may_have_at_most_2048_bytes(self):
        key = self.key()
        longest = "x" * (HEADER_LIMIT - len("Content-Disposition: \n"))

        self.expect(self.cluster.put(key, "x", Content_Disposition=longest), 201)
        self.assertEqual(self.cluster.get(key).headers["content-disposition"], longest)

        self.expect(self.cluster.put(key, "y", Content_Disposition=longest, Expires="0"), 431)
        self.assertEqual(self.cluster.get(key).body, b"x")

    def test_oversized_headers_are_refused_before_the_body(self):
        key = self.key()
        self.expect(self.cluster.put(key, "x"), 201)
        head = (f"PUT {quote(key)} HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n"
                f"Cache-Control: {'x' * HEADER_LIMIT}\r\nExpect: 100-continue\r\n\r\n")

        with Raw(self.cluster.port) as connection:
            connection.send(head.encode())
            refusal = connection.answer("PUT")

        self.expect(refusal, 431)
        self.assertIn(b"2048", refusal.body)
        self.assertEqual(self.cluster.get(key).body, b"x")

    def test_a_drain_copies_the_headers(self):
        self.check_headers_after_drain("--md5sum")

    def test_a_drain_copies_the_headers_of_objects_without_md5(self):
        self.check_headers_after_drain("--no-md5sum")

    def check_headers_after_drain(self, md5_option):
        """A drain moves all replicas off a volume. The master copies small objects and those without an
        MD5, and the volume servers copy the others."""
        cluster = self.new_cluster(volumes=3, replicas=2, master_options=["--grace", "100ms", md5_option])
        keys = []
        for size in (1, 70000):
            for number in range(6):
                key = f"/{size}/{number}"
                self.expect(cluster.request("PUT", key, os.urandom(size), HEADERS), 201)
                keys.append(key)
        drained = cluster.volumes[0].address

        def disks_of(key):
            """Returns HOST:PORT/DISK for each replica."""
            return cluster.record(key)["volumes"]

        def is_drained():
            return all(drained not in disk for key in keys for disk in disks_of(key))

        self.expect(fetch("POST", cluster.url + "/admin/drain", drained.encode()), 200)
        wait_for("the volume is empty", is_drained)

        # Every replica has the headers.
        for key in keys:
            for disk in disks_of(key):
                location = cluster.request("HEAD", key, follow=False).headers["location"]
                path = re.fullmatch(r"http://[^/]+/[^/]+/(?P<path>.*)", location)["path"]
                self.assert_headers(fetch("HEAD", f"http://{disk}/{path}"), HEADERS)


if __name__ == "__main__":
    unittest.main()
