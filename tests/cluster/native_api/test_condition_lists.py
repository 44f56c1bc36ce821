"""Repeated condition headers form one list, and an empty object satisfies a suffix range."""
import urllib.parse

from harness import ClusterTest, Raw, free_port
from s3 import S3, etag

S3_PORT = free_port()


class ConditionListsTest(ClusterTest):
    OPTIONS = {"volumes": 1, "master_options": ["--s3", str(S3_PORT), "--overwrite"]}

    def put_and_locate(self, key, content):
        """Stores an object. Returns the port and the request target for each of three ways to read it."""
        s3 = S3(S3_PORT)
        s3.put("/bucket")  # An earlier test may have created the bucket.
        self.expect(s3.put(key, content), 200)

        redirect = self.cluster.request("GET", key, follow=False)
        replica = urllib.parse.urlsplit(redirect.headers["location"])
        return {
            "from the volume server": (replica.port, replica.path),
            "through the master": (self.cluster.port, key + "?relay"),
            "through the S3 endpoint": (S3_PORT, key),
        }

    def send_raw(self, port, target, headers, method="GET", body=""):
        head = "\r\n".join([f"{method} {target} HTTP/1.1", "Host: 127.0.0.1", *headers])
        with Raw(port) as connection:
            connection.send(f"{head}\r\n\r\n{body}".encode())
            return connection.answer()

    def check_read_with_three_etags(self, header, *, status):
        """Sends a ranged GET that has the header three times, once with the object's ETag."""
        matching = etag(b"value")
        orders = {
            "the match is last": ('"a"', '"b"', matching),
            "the match is first": (matching, '"a"', '"b"'),
        }
        for way, (port, target) in self.put_and_locate("/bucket/a", b"value").items():
            for order, (first, second, third) in orders.items():
                with self.subTest(way, order=order):
                    # The lines form one list, although they are apart and differ in case.
                    headers = [f"{header}: {first}", "Range: bytes=1-2", f"{header.lower()}: {second}",
                               f"{header}: {third}"]
                    self.expect(self.send_raw(port, target, headers), status)

    def test_a_read_considers_every_line_of_if_none_match(self):
        self.check_read_with_three_etags("If-None-Match", status=304)

    def test_a_read_considers_every_line_of_if_match(self):
        self.check_read_with_three_etags("If-Match", status=206)

    def test_a_write_considers_every_line_of_if_none_match(self):
        self.put_and_locate("/bucket/written", b"value")

        for port in (self.cluster.port, S3_PORT):
            for matching in (etag(b"value"), "*"):
                headers = ['If-None-Match: "a"', "Content-Length: 1", "If-None-Match: " + matching]
                self.expect(self.send_raw(port, "/bucket/written", headers, method="PUT", body="x"), 412)

    def test_an_empty_object_satisfies_a_suffix_range_but_no_offset(self):
        for way, (port, target) in self.put_and_locate("/bucket/empty", b"").items():
            with self.subTest(way):
                suffix = self.send_raw(port, target, ["Range: bytes=-10"])
                self.expect(suffix, 200)
                self.assertEqual(suffix.body, b"")

                self.expect(self.send_raw(port, target, ["Range: bytes=0-"]), 416)
