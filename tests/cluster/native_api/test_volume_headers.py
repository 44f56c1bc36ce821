"""A volume server stores headers with an object, returns them, and passes them on to other volumes.

The tests talk to the volume servers directly. A volume server keeps the headers in extended attributes of the
object's file.
"""
import gzip
import hashlib
import os
import unittest

from harness import ClusterTest, Raw, fetch, file_path

HEADERS = {"Content-Type": "text/html;\tcharset=utf-8",
           "Content-Encoding": "gzip",
           "Content-Disposition": "attachment; filename*=UTF-8''r%C3%A9sum%C3%A9.html",
           "Content-Language": "de, fr",
           "Cache-Control": "public, max-age=60",
           "Expires": "Thu, 01 Dec 2044 16:00:00 GMT"}
CACHE_HEADERS = {"Cache-Control", "Expires"}
SIZES = (20, 5000, 100 * 1000, 3000 * 1000)


def path_of(name):
    """Returns the path of the key /NAME on a volume server's first disk."""
    return "/sv00" + file_path("/" + name)


class FieldsTest(ClusterTest):
    OPTIONS = {"volumes": 2}

    def setUp(self):
        self.volume, self.other = self.cluster.volumes

    def expect_headers(self, answer, status, names=frozenset(HEADERS), others=()):
        """Of the HEADERS, the response must have exactly `names`, and the different values in `others`."""
        self.expect(answer, status)
        found = {name: answer.headers[name.lower()] for name in HEADERS
                 if name.lower() in answer.headers}
        self.assertEqual(found, {name: HEADERS[name] for name in names} | dict(others))

    def put(self, name, value, headers, volume=None, status=201):
        url = (volume or self.volume).url + path_of(name)
        answer = fetch("PUT", url, value, headers)
        self.expect(answer, status)
        return url

    def test_reads_return_the_headers(self):
        for size in SIZES:
            value = gzip.compress(os.urandom(size))
            url = self.put("S%d" % size, value, HEADERS)

            # GET, HEAD and a range return the headers. A 304 returns only those that caches need.
            for _ in range(3):  # The object comes from the disk, and later from memory.
                answer = fetch("GET", url)
                self.expect_headers(answer, 200)
                self.assertEqual(answer.body, value)
            self.expect_headers(fetch("HEAD", url), 200)
            self.expect_headers(fetch("GET", url, headers={"Range": "bytes=1-9"}), 206)
            tag = answer.headers["etag"]
            self.expect_headers(fetch("GET", url, headers={"If-None-Match": tag}), 304, CACHE_HEADERS)

            # The headers belong to the object, so an overwrite replaces them.
            self.put("S%d" % size, value, {"Content-Type": HEADERS["Content-Type"]}, status=204)
            self.expect_headers(fetch("GET", url), 200, {"Content-Type"},
                                {"Content-Disposition": "inline; filename*=UTF-8''S%d" % size})

    def test_a_copy_to_another_volume_keeps_the_headers(self):
        for size in SIZES:
            value = os.urandom(size)
            url = self.put("C%d" % size, value, HEADERS)
            # An empty PUT with Larder-Copy-From: MD5 URL makes the other volume server fetch the object.
            source = "%s %s" % (hashlib.md5(value).hexdigest(), url)
            copy_url = self.put("C%d" % size, b"",
                                {"Larder-Copy-From": source, "Larder-Copy-Timeout": "60000"},
                                self.other)
            answer = fetch("GET", copy_url)
            self.expect_headers(answer, 200)
            self.assertEqual(answer.body, value)

    def refused_put(self, status, *lines):
        """Checks that a PUT with these headers is refused before its body, and stores nothing."""
        with Raw(self.volume.port) as connection:
            connection.send("\r\n".join(["PUT %s HTTP/1.1" % path_of("Refused"), "Host: x",
                                         "Expect: 100-continue", "Content-Length: 5", *lines, "",
                                         ""]).encode())
            answer = connection.answer()
            self.expect(answer, status)
        self.expect(fetch("GET", self.volume.url + path_of("Refused")), 404)
        return answer.body.decode()

    def test_oversized_and_unsupported_headers_are_refused(self):
        half = "x" * 1100  # Two of these exceed the limit of 2,048 bytes.
        text = self.refused_put(431, "Cache-Control: " + half, "Content-Disposition: " + half)
        self.assertIn("2048", text)
        self.assertIn("aws-chunked", self.refused_put(501, "Content-Encoding: gzip,aws-chunked"))
        self.refused_put(400, "Content-Range: bytes 0-4/10")

    def test_headers_of_the_maximum_size(self):
        headers = {"Cache-Control": "x" * (2048 - len("Cache-Control: \n"))}
        url = self.put("Most", b"value", headers)
        self.assertEqual(fetch("GET", url).headers["cache-control"], headers["Cache-Control"])

    def test_an_attribute_that_another_program_wrote(self):
        """An attribute may contain anything. The server sends only the valid headers that it knows."""
        url = self.put("Others", b"value", HEADERS)
        file = self.volume.dir + path_of("Others")
        # Beside one valid header, the texts have a header that larder never stores, empty lines, a carriage
        # return in a value, and a line without a colon.
        for text in (b"Set-Cookie: a=b\nCache-Control: no-store\n", b"\n\nCache-Control: no-store",
                     b"Expires: a\rX-Evil: 1\nCache-Control: no-store\nCache-Control"):
            os.setxattr(file, "user.larder.fields", text)
            answer = fetch("GET", url)
            self.expect(answer, 200)
            self.assertEqual(answer.headers.get("cache-control"), "no-store")
            for name in ("set-cookie", "x-evil", "expires"):
                self.assertNotIn(name, answer.headers)


if __name__ == "__main__":
    unittest.main()
