"""Buckets in host names (--s3-domain), and the origins of web pages (--cors).

The JavaScript and Go SDKs name the operation in the parameter x-id, which `x_id` sends.
"""

from command_runner import run_command
from s3 import S3Test, endpoint_of, text, texts
from supervised import ServerTest


class HostTest(S3Test):
    def assert_refused_with_advice(self, response):
        self.assert_s3_error(response, 400, "InvalidRequest")
        self.assertRegex(text(response, "Message"), "path style.*--s3-domain")

    def test_a_request_with_the_bucket_in_an_unconfigured_host_is_refused_with_advice(self):
        cluster = self.start_s3_store(volumes=1)
        web = endpoint_of(cluster.master, host="web.store.test")

        # The client means the bucket "web", but its requests for objects look like requests for buckets.
        self.assert_refused_with_advice(web.put("/report.pdf", b"%PDF", x_id="PutObject"))
        self.assert_refused_with_advice(web.put("/report.pdf", b"", x_id="PutObject"))
        self.assert_refused_with_advice(web.put("/report.pdf", b"", {"x-amz-meta-a": "1"}))
        self.assert_refused_with_advice(web.copy("a/b", "/report.pdf"))
        self.assert_refused_with_advice(web.post("/report.pdf", uploads=""))
        self.assert_refused_with_advice(web.get(self.bucket, x_id="GetObject"))
        self.assert_refused_with_advice(web.delete(self.bucket, x_id="DeleteObject"))
        self.assert_refused_with_advice(web.get("/", list_type=2))
        self.assert_refused_with_advice(web.put("/"))

        # A key with a slash looks like an object in a missing bucket.
        response = self.expect(web.put("/folder/report.pdf", b"v"), 404)
        self.assertIn("--s3-domain", text(response, "Message"))

        # They have created no bucket, and path-style requests work at that host.
        self.assertEqual(texts(web.get("/"), "Buckets/Bucket/Name"), [self.bucket[1:]])
        self.ok(web.put(self.bucket + "/path-style", b"v", x_id="PutObject"))

    def test_a_bucket_before_a_name_of_the_store_is_not_ignored(self):
        cluster = self.start_s3_store("--name", "store.test,files.store.test", volumes=1)
        for bucket in "/photos", "/uploads", "/files":
            self.ok(self.s3.put(bucket))

        # The client means the object "uploads/cat.jpg" in the bucket "photos".
        for host in "photos.localhost:9000", "photos.store.test":
            photos = endpoint_of(cluster.master, host=host)
            self.assert_refused_with_advice(photos.put("/uploads/cat.jpg", b"v"))
            self.assert_refused_with_advice(photos.delete("/uploads/cat.jpg"))
            self.assert_refused_with_advice(photos.get("/"))
        self.expect(self.s3.get("/uploads/cat.jpg"), 404)

        # Path style works if the host begins with no bucket, or is itself a name of the store.
        for host in "minio.localhost", "files.store.test":
            self.ok(endpoint_of(cluster.master, host=host).put("/uploads/cat.jpg", b"v"))

    def test_an_empty_upload_to_an_unconfigured_host_creates_no_bucket(self):
        cluster = self.start_s3_store(volumes=1)
        unknown = endpoint_of(cluster.master, host="web.store.test")
        known = endpoint_of(cluster.master, host=self.bucket[1:].upper() + ".store.test:9000")

        # An empty PUT looks like CreateBucket. It is refused if it has an object's headers, or if the host
        # name begins with the name of an existing bucket, as that of `known` does.
        self.assert_refused_with_advice(unknown.put("/empty.txt", b"", {"Content-Type": "text/plain"}))
        folder_type = {"Content-Type": "application/x-directory"}
        self.assert_refused_with_advice(unknown.put("/folder/", b"", folder_type))
        self.assert_refused_with_advice(unknown.put("/empty", b"", {"x-amz-checksum-crc32": "AAAAAA=="}))
        self.assert_refused_with_advice(unknown.put("/empty", b"", {"Content-Disposition": "inline"}))
        self.assert_refused_with_advice(known.put("/empty.txt", b""))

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

    def test_the_domain_matches_regardless_of_case_port_and_final_dot(self):
        cluster = self.start_s3_store("--s3-domain", "https://S3.Test.:9000/", volumes=1)
        self.ok(self.s3.put(self.bucket + "/k", b"v"))
        for domain in (".s3.test", ".s3.test.", ".s3.test.:9000"):
            host = self.bucket[1:] + domain
            for spelling in (host, host.upper()):
                response = self.ok(endpoint_of(cluster.master, host=spelling).get("/k"))
                self.assertEqual(response.body, b"v")

    def test_a_wildcard_admits_every_origin_but_only_named_ones_get_credentials_and_the_etag(self):
        origins = "HTTPS://App.Test:443/,http://other.test.:8080,app://.,*"
        cluster = self.start_s3_store("--cors", origins, volumes=1)
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))

        def responses_to(origin):
            """Yields the responses of the native API and of S3 to a preflight request and a download."""
            for api in (cluster, self.s3):
                for method in ("OPTIONS", "GET"):
                    yield self.ok(api.request(method, key, None, {"Origin": origin}))

        for named in "https://app.test", "http://other.test:8080", "app://.":
            for response in responses_to(named):
                self.assertEqual(response.headers.get("access-control-allow-credentials"), "true", named)
                self.assertIn("ETag", response.headers["access-control-expose-headers"], named)

        for other in "http://app.test", "https://app.test:444", "null":
            for response in responses_to(other):
                self.assertNotIn("access-control-allow-credentials", response.headers, other)
                self.assertNotIn("ETag", response.headers["access-control-expose-headers"], other)

    def test_the_master_refuses_a_domain_or_origin_that_could_never_match(self):
        master = self.new_cluster(volumes=1, start=False).master
        cases = {
            "a list of domains": ("--s3-domain", "a.test,b.test"),
            "a domain with a path": ("--s3-domain", "https://s3.test/path"),
            "an origin with a wildcard": ("--cors", "https://*.app.test"),
            "an origin with a path": ("--cors", "https://app.test/page"),
            "an origin without a scheme": ("--cors", "app.test"),
        }

        for case, (option, value) in cases.items():
            with self.subTest(case):
                refusal = run_command(*master.argv, option, value, exit_status=2)
                self.assertIn(option, refusal.stderr)


class SecuredStoreTest(ServerTest):
    def test_the_master_knows_the_names_of_the_store(self):
        store = self.local_machine()
        store.start("a", "--name", "store.example", "--buckets", "photos,uploads",
                    env=["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=the-root-password"])

        refusal = store.s3().put("/uploads/cat.jpg", b"v", {"Host": "photos.store.example"})

        self.expect(refusal, 400)
        self.assertIn("--s3-domain", text(refusal, "Message"))
