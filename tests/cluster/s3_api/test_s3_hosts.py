"""Buckets in host names (--s3-domain), and the origins of web pages (--cors).

The JavaScript and Go SDKs name the operation in the parameter x-id, which `x_id` sends.
"""

from command_runner import run_command
from s3 import S3Test, endpoint_of, text, texts


class HostTest(S3Test):
    def test_bucket_in_a_host_that_is_not_configured(self):
        cluster = self.start_s3_store(volumes=1)
        web = endpoint_of(cluster.master, host="web.store.test")

        # Requests for objects look like requests for buckets here. They are refused with advice.
        for response in (web.put("/report.pdf", b"%PDF", x_id="PutObject"),
                         web.put("/report.pdf", b"", x_id="PutObject"),
                         web.put("/report.pdf", b"", {"x-amz-meta-a": "1"}), web.copy("a/b", "/report.pdf"),
                         web.post("/report.pdf", uploads=""), web.get(self.bucket, x_id="GetObject"),
                         web.delete(self.bucket, x_id="DeleteObject"), web.get("/", list_type=2),
                         web.put("/")):
            self.assert_s3_error(response, 400, "InvalidRequest")
            self.assertRegex(text(response, "Message"), "path style.*--s3-domain")
        self.assertIn("--s3-domain", text(self.expect(web.put("/folder/report.pdf", b"v"), 404), "Message"))

        # They have created no bucket, and path-style requests work at that host.
        self.assertEqual(texts(web.get("/"), "Buckets/Bucket/Name"), [self.bucket[1:]])
        self.ok(web.put(self.bucket + "/path-style", b"v", x_id="PutObject"))

    def test_empty_uploads_to_a_host_that_is_not_configured(self):
        cluster = self.start_s3_store(volumes=1)
        unknown = endpoint_of(cluster.master, host="web.store.test")
        known = endpoint_of(cluster.master, host=self.bucket[1:].upper() + ".store.test:9000")

        # An empty PUT looks like CreateBucket. It is refused if it has an object's headers, or if the host
        # name begins with the name of an existing bucket, as that of `known` does.
        for response in (unknown.put("/empty.txt", b"", {"Content-Type": "text/plain"}),
                         unknown.put("/folder/", b"", {"Content-Type": "application/x-directory"}),
                         unknown.put("/empty", b"", {"x-amz-checksum-crc32": "AAAAAA=="}),
                         unknown.put("/empty", b"", {"Content-Disposition": "inline"}),
                         known.put("/empty.txt", b"")):
            self.assert_s3_error(response, 400, "InvalidRequest")
            self.assertRegex(text(response, "Message"), "path style.*--s3-domain")
        self.assertEqual(texts(self.s3.get("/"), "Buckets/Bucket/Name"), [self.bucket[1:]])

    def test_buckets_are_created_at_a_host_name(self):
        cluster = self.start_s3_store("--s3-domain", "backup.test", volumes=1)
        named = endpoint_of(cluster.master, host="s3.store.test")
        for number, kind in enumerate(("", "application/xml", "application/octet-stream",
                                       "application/x-www-form-urlencoded; charset=utf-8")):
            self.ok(named.put("/new.%d/" % number, b"", {"Content-Type": kind}))
        self.ok(named.put("/backup"))

        # That also works if the host name begins with the name of an existing bucket.
        like_a_bucket = endpoint_of(cluster.master, host="backup.other.test")
        self.ok(like_a_bucket.put("/plain"))
        self.ok(like_a_bucket.put("/backup/"))
        self.ok(like_a_bucket.put("/with-slash/", b""))  # as mc and s3cmd send it
        self.ok(like_a_bucket.put("/with.body/", b"<CreateBucketConfiguration/>"))
        self.ok(endpoint_of(cluster.master, host="backup.test").put("/in.domain/"))

    def test_spellings_of_the_domain(self):
        cluster = self.start_s3_store("--s3-domain", "https://S3.Test.:9000/", volumes=1)
        self.ok(self.s3.put(self.bucket + "/k", b"v"))
        for host in ("%s.s3.test", "%s.s3.test.", "%s.s3.test.:9000"):
            for spelled in (host % self.bucket[1:], (host % self.bucket[1:]).upper()):
                self.assertEqual(self.ok(endpoint_of(cluster.master, host=spelled).get("/k")).body, b"v")

    def test_origins(self):
        cluster = self.start_s3_store("--cors", "HTTPS://App.Test:443/,http://other.test.:8080,app://.,*", volumes=1)
        self.ok(self.s3.put(self.bucket + "/k", b"v"))

        # "*" admits every origin, but only the named ones may send credentials and read the ETag.
        for origin, named in (("https://app.test", True), ("http://other.test:8080", True), ("app://.", True),
                              ("http://app.test", False), ("https://app.test:444", False), ("null", False)):
            for api in (cluster, self.s3):
                for method in ("OPTIONS", "GET"):
                    headers = self.ok(api.request(method, self.bucket + "/k", None,
                                                  {"Origin": origin})).headers
                    self.assertEqual(headers.get("access-control-allow-credentials"),
                                     "true" if named else None, origin)
                    self.assertEqual("ETag" in headers["access-control-expose-headers"], named)

    def test_options_that_could_never_match(self):
        cluster = self.new_cluster(volumes=1, start=False)
        master = cluster.master
        for option, value in (("--s3-domain", "a.test,b.test"), ("--s3-domain", "https://s3.test/path"),
                              ("--cors", "https://*.app.test"), ("--cors", "https://app.test/page"),
                              ("--cors", "app.test")):
            self.assertIn(option, run_command(*master.argv, option, value, exit_status=2).stderr)
