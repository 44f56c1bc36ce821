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
CACHE_HEADERS = {name: HEADERS[name] for name in ("Cache-Control", "Expires")}
HEADER_LIMIT = 2048  # in bytes; each stored header counts as the line "NAME: VALUE\n"
SIZES = (20, 5000, 100 * 1000, 3000 * 1000)


def path_of(name):
    """Returns the path of the key /NAME on a volume server's first disk."""
    return "/sv00" + file_path("/" + name)


class VolumeHeadersTest(ClusterTest):
    OPTIONS = {"volumes": 2}

    def setUp(self):
        self.volume, self.other_volume = self.cluster.volumes

    def assert_response(self, response, status, headers):
        """Checks that, of the names in HEADERS, the response has exactly those in `headers`."""
        self.expect(response, status)
        found = {name: response.headers[name.lower()] for name in HEADERS if name.lower() in response.headers}
        self.assertEqual(found, headers)

    def put_new(self, name, content, headers):
        """Stores a new object on the first volume, and returns its URL."""
        url = self.volume.url + path_of(name)
        self.expect(fetch("PUT", url, content, headers), 201)
        return url

    def test_reads_return_the_headers_until_an_overwrite_replaces_them(self):
        for size in SIZES:
            with self.subTest(size=size):
                name = f"S{size}"
                content = gzip.compress(os.urandom(size))
                url = self.put_new(name, content, HEADERS)

                # GET, HEAD and a range return the headers.
                for _ in range(3):  # The object comes from the disk, and later from memory.
                    download = fetch("GET", url)
                    self.assert_response(download, 200, HEADERS)
                    self.assertEqual(download.body, content)
                self.assert_response(fetch("HEAD", url), 200, HEADERS)
                self.assert_response(fetch("GET", url, headers={"Range": "bytes=1-9"}), 206, HEADERS)

                # A 304 returns only those that caches need.
                unchanged = fetch("GET", url, headers={"If-None-Match": download.headers["etag"]})
                self.assert_response(unchanged, 304, CACHE_HEADERS)

                # After an overwrite, no old header comes from the disk or from memory.
                only_type = {"Content-Type": HEADERS["Content-Type"]}
                self.expect(fetch("PUT", url, content, only_type), 204)
                default_disposition = {"Content-Disposition": f"inline; filename*=UTF-8''{name}"}
                self.assert_response(fetch("GET", url), 200, only_type | default_disposition)

    def test_a_copy_to_another_volume_keeps_the_headers(self):
        for size in SIZES:
            with self.subTest(size=size):
                name = f"C{size}"
                content = os.urandom(size)
                source_url = self.put_new(name, content, HEADERS)
                copy_url = self.other_volume.url + path_of(name)

                # An empty PUT with these headers makes the other volume server fetch the object.
                copy_headers = {"Larder-Copy-From": f"{hashlib.md5(content).hexdigest()} {source_url}",
                                "Larder-Copy-Timeout": "60000"}
                self.expect(fetch("PUT", copy_url, b"", copy_headers), 201)

                download = fetch("GET", copy_url)
                self.assert_response(download, 200, HEADERS)
                self.assertEqual(download.body, content)

    def refused_put(self, *headers, status):
        """Checks that a PUT is refused before its body, and stores nothing. Returns the refusal's text."""
        path = path_of("Refused")
        lines = [f"PUT {path} HTTP/1.1", "Host: x", "Expect: 100-continue", "Content-Length: 5", *headers]
        with Raw(self.volume.port) as connection:
            connection.send(("\r\n".join(lines) + "\r\n\r\n").encode())
            refusal = connection.answer()

        self.expect(refusal, status)
        self.expect(fetch("GET", self.volume.url + path), 404)
        return refusal.body.decode()

    def test_headers_that_exceed_the_limit_together_are_refused(self):
        over_half = "x" * 1100

        refusal = self.refused_put(f"Cache-Control: {over_half}", f"Content-Disposition: {over_half}",
                                   status=431)

        self.assertIn(str(HEADER_LIMIT), refusal)

    def test_an_aws_chunked_body_is_refused(self):
        refusal = self.refused_put("Content-Encoding: gzip,aws-chunked", status=501)

        self.assertIn("aws-chunked", refusal)

    def test_a_put_of_a_range_is_refused(self):
        self.refused_put("Content-Range: bytes 0-4/10", status=400)

    def test_headers_of_the_maximum_size_are_stored(self):
        longest = "x" * (HEADER_LIMIT - len("Cache-Control: \n"))

        url = self.put_new("Most", b"value", {"Cache-Control": longest})

        self.assertEqual(fetch("GET", url).headers["cache-control"], longest)

    def test_only_valid_and_known_headers_are_sent_from_an_attribute(self):
        """Another program may have written anything into the attribute."""
        url = self.put_new("Others", b"value", HEADERS)
        file = self.volume.dir + path_of("Others")
        attributes = {
            "a header that larder never stores": b"Set-Cookie: a=b\nCache-Control: no-store\n",
            "empty lines": b"\n\nCache-Control: no-store",
            "a carriage return in a value, and a line without a colon":
                b"Expires: a\rX-Evil: 1\nCache-Control: no-store\nCache-Control",
        }
        for case, attribute in attributes.items():
            with self.subTest(case):
                os.setxattr(file, "user.larder.fields", attribute)

                download = self.expect(fetch("GET", url), 200)

                self.assertEqual(download.headers.get("cache-control"), "no-store")
                for name in ("set-cookie", "x-evil", "expires"):
                    self.assertNotIn(name, download.headers)


if __name__ == "__main__":
    unittest.main()
