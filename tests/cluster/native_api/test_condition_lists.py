"""Repeated condition headers form one list, and an empty object satisfies a suffix range."""
import urllib.parse

from harness import ClusterTest, Raw, free_port
from s3 import S3, etag

S3_PORT = free_port()


class ConditionListsTest(ClusterTest):
    OPTIONS = {"volumes": 1, "master_options": ["--s3", str(S3_PORT), "--overwrite"]}

    def put_and_locate(self, key, value):
        """Stores an object. Returns its port and target for three ways to read it: from the volume
        server, through the master's native API (?relay), and through the S3 endpoint."""
        S3(S3_PORT).request("PUT", "/bucket")
        self.expect(S3(S3_PORT).request("PUT", key, value), 200)
        url = urllib.parse.urlsplit(self.cluster.request("GET", key, follow=False).headers["location"])
        return (url.port, url.path), (self.cluster.port, key + "?relay"), (S3_PORT, key)

    def send_raw(self, port, target, lines, method="GET", body=""):
        request = "%s %s HTTP/1.1\r\nHost: 127.0.0.1\r\n%s\r\n\r\n%s" % (
            method, target, "\r\n".join(lines), body)
        with Raw(port) as connection:
            return connection.send(request.encode()).answer()

    def test_repeated_lines(self):
        # A read finds the matching ETag in the first line or the last. If-Match then yields the range.
        for port, target in self.put_and_locate("/bucket/a", b"value"):
            for name, status in (("If-None-Match", 304), ("If-Match", 206)):
                for tags in (('"a"', '"b"', etag(b"value")), (etag(b"value"), '"a"', '"b"')):
                    lines = ["%s: %s" % (name, tags[0]), "Range: bytes=1-2",
                             "%s: %s" % (name.lower(), tags[1]), "%s: %s" % (name, tags[2])]
                    self.expect(self.send_raw(port, target, lines), status)

        # So does a write.
        for port in (self.cluster.port, S3_PORT):
            for tag in (etag(b"value"), "*"):
                lines = ['If-None-Match: "a"', "Content-Length: 1", "If-None-Match: " + tag]
                self.expect(self.send_raw(port, "/bucket/a", lines, "PUT", "x"), 412)

    def test_ranges_of_an_empty_object(self):
        for port, target in self.put_and_locate("/bucket/empty", b""):
            self.assertEqual(self.expect(self.send_raw(port, target, ["Range: bytes=-10"]), 200).body, b"")
            self.expect(self.send_raw(port, target, ["Range: bytes=0-"]), 416)
