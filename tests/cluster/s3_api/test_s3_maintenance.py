"""Maintenance covers the objects that came through S3, and the native API shares those objects with S3."""
import os

from coding import needs_replicas
from harness import md5
from s3 import PART, S3Test, damage, files_of


class UpkeepTest(S3Test):
    @needs_replicas("spoils two of three files")
    def test_bad_copies_under_a_read(self):
        c = self.store()
        for name, spoil in (("/gone", os.remove), ("/damaged", damage),
                            ("/cut", lambda path: os.truncate(path, 0))):
            self.ok(self.s3.put(self.bucket + name, b"the value"))
            self.ok(self.s3.put(self.bucket + "/large" + name, PART))
            for path in files_of(c, self.bucket + name)[1:] + files_of(c, self.bucket + "/large" + name)[1:]:
                spoil(path)
            for _ in range(4):
                self.has(self.bucket + name, b"the value")
                body = self.ok(self.s3.get(self.bucket + "/large" + name)).body
                self.assertTrue(body == PART or (spoil is damage and len(body) < len(PART)))


class PlainTest(S3Test):
    def test_relay_copy_sizes(self):
        c = self.store(volumes=1)
        self.expect(c.put("/p/a", "value", Content_Type="a/b", Cache_Control="no-cache"), 201)
        self.expect(c.put("/p/empty", ""), 411)

        # A native copy needs an existing source that is not internal, and does not overwrite.
        for key, source, status in (("/p/d/b", "/p/a", 201), ("/p/d/b", "/p/a", 403),
                                    ("/p/c", "/p/none", 404), ("/p/c", "", 400),
                                    ("/p/c", "/admin/s3/b" + self.bucket, 400)):
            self.expect(c.request("PUT", key, query="from=" + source), status)

        # A relayed GET returns the copied headers, and supports conditions and ranges.
        self.expect(c.request("GET", "/p/d/b", follow=False), 302)
        answer = self.ok(c.request("GET", "/p/d/b", query="relay", follow=False))
        self.assertEqual([answer.headers[n] for n in ("content-type", "cache-control")],
                         ["a/b", "no-cache"])
        self.expect(c.request("GET", "/p/a", None, {"If-None-Match": answer.headers["etag"]},
                              "relay"), 304)
        self.assertEqual(c.request("GET", "/p/a", None, {"Range": "bytes=-2"}, "relay").body, b"ue")

        # A listing with sizes supports pages and folders.
        page = c.list("/p/", "list&sizes", delimiter="/", limit=1)
        self.assertEqual([(v["key"], v["size"], v["md5"]) for v in page["values"]],
                         [("/p/a", 5, md5(b"value"))])
        self.assertEqual(c.list("/p/", "list&sizes", delimiter="/", start=page["next"]),
                         {"next": "", "values": [], "folders": ["/p/d/"]})

    def test_relay_for_all_and_cors(self):
        c = self.store("--relay", "--cors", "https://app.example/", "--no-md5sum", volumes=1)
        key = self.bucket + "/k"
        self.expect(c.put(key, "value"), 201)

        # With --relay, a client gets a redirect only if it asks for one.
        self.assertEqual(c.request("GET", key, follow=False).body, b"value")
        self.expect(c.request("GET", key, query="redirect", follow=False), 302)

        # The hyphen keeps clients from taking it for an MD5.
        self.assertIn("-", self.s3.head(key).headers["etag"])

        # Both APIs allow only the exact origin of --cors.
        for endpoint in (c, self.s3):
            for origin, allowed in (("https://app.example", True), ("https://app.exam", False)):
                for method in ("OPTIONS", "GET"):
                    answer = endpoint.request(method, key, None, {"Origin": origin})
                    self.expect(answer, 200 if allowed or method == "GET" else 403)
                    self.assertEqual(answer.headers.get("access-control-allow-origin"),
                                     origin if allowed else None)
