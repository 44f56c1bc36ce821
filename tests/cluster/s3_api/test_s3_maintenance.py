"""S3 reads survive bad replicas, and the native API has copies, relayed reads, sizes and CORS as S3 does."""
import os

from coding import needs_replicas
from harness import md5
from s3 import PART, S3Test, corrupt_start, files_of


class UpkeepTest(S3Test):
    @needs_replicas("spoils two of three files")
    def test_a_read_finds_the_intact_replica(self):
        cluster = self.start_s3_store()
        for name, spoil in (("/gone", os.remove), ("/damaged", corrupt_start),
                            ("/cut", lambda path: os.truncate(path, 0))):
            small, large = self.bucket + name, self.bucket + "/large" + name
            self.ok(self.s3.put(small, b"the value"))
            self.ok(self.s3.put(large, PART))
            for path in files_of(cluster, small)[1:] + files_of(cluster, large)[1:]:
                spoil(path)

            # Reads find the intact replica. A large corrupt one is noticed late, and breaks the response off.
            for _ in range(4):
                self.assert_object(small, b"the value")
                body = self.ok(self.s3.get(large)).body
                self.assertTrue(body == PART or (spoil is corrupt_start and len(body) < len(PART)))


class PlainTest(S3Test):
    def test_relay_copy_sizes(self):
        cluster = self.start_s3_store(volumes=1)
        self.expect(cluster.put("/p/a", "value", Content_Type="a/b", Cache_Control="no-cache"), 201)
        self.expect(cluster.put("/p/empty", ""), 411)  # An empty object needs the header Larder-Empty.

        # A native copy needs an existing source, and does not overwrite. The source must not be internal, as
        # the record of a bucket under /admin/s3/b is.
        for key, source, status in (("/p/d/b", "/p/a", 201), ("/p/d/b", "/p/a", 403),
                                    ("/p/c", "/p/none", 404), ("/p/c", "", 400),
                                    ("/p/c", "/admin/s3/b" + self.bucket, 400)):
            self.expect(cluster.request("PUT", key, query="from=" + source), status)

        # A relayed GET returns the copied headers, and supports conditions and ranges.
        self.expect(cluster.request("GET", "/p/d/b", follow=False), 302)
        response = self.ok(cluster.request("GET", "/p/d/b", query="relay", follow=False))
        self.assertEqual([response.headers[name] for name in ("content-type", "cache-control")],
                         ["a/b", "no-cache"])
        self.expect(cluster.request("GET", "/p/a", None, {"If-None-Match": response.headers["etag"]},
                                    "relay"), 304)
        self.assertEqual(cluster.request("GET", "/p/a", None, {"Range": "bytes=-2"}, "relay").body, b"ue")

        # A listing with sizes supports pages and folders.
        page = cluster.list("/p/", "list&sizes", delimiter="/", limit=1)
        self.assertEqual([(entry["key"], entry["size"], entry["md5"]) for entry in page["values"]],
                         [("/p/a", 5, md5(b"value"))])
        self.assertEqual(cluster.list("/p/", "list&sizes", delimiter="/", start=page["next"]),
                         {"next": "", "values": [], "folders": ["/p/d/"]})

    def test_relay_for_all_and_cors(self):
        cluster = self.start_s3_store("--relay", "--cors", "https://app.example/", "--no-md5sum", volumes=1)
        key = self.bucket + "/k"
        self.expect(cluster.put(key, "value"), 201)

        # With --relay, a client gets a redirect only if it asks for one.
        self.assertEqual(cluster.request("GET", key, follow=False).body, b"value")
        self.expect(cluster.request("GET", key, query="redirect", follow=False), 302)

        # With --no-md5sum, the ETag has a hyphen, which keeps clients from taking it for an MD5.
        self.assertIn("-", self.s3.head(key).headers["etag"])

        # Both APIs allow only the exact origin of --cors.
        for endpoint in (cluster, self.s3):
            for origin, allowed in (("https://app.example", True), ("https://app.exam", False)):
                for method in ("OPTIONS", "GET"):
                    response = endpoint.request(method, key, None, {"Origin": origin})
                    self.expect(response, 200 if allowed or method == "GET" else 403)
                    self.assertEqual(response.headers.get("access-control-allow-origin"),
                                     origin if allowed else None)
