"""A request is carried out as asked or refused, on the S3 endpoint and on the native API.

`self.s3` sends S3 requests, whose keyword arguments are query parameters, with "-" for "_". `expires` makes a
presigned URL. assert_s3_error() checks the status and the code of an S3 error, and assert_object() checks an object's content.
`cluster` sends requests to the native API, where the keyword arguments of put() are headers.
"""
from harness import md5
from masters import MastersTest
from s3 import S3Test, sha256, text
from s3_stores import ROOT, S3Masters, credentials
from waiting import wait_for_log

LOCK = {"x_amz_object_lock_mode": "COMPLIANCE", "x_amz_object_lock_retain_until_date": "2099-01-01T00:00:00Z"}
# In base64, "AAAAAA==" is 0, the CRC32 of an empty body. "AAAAAQ==" is 1, which matches no body here.
CHECKSUM_OF_NOTHING = {"x_amz_checksum_crc32": "AAAAAA==", "x_amz_sdk_checksum_algorithm": "CRC32"}


class BodyHashTest(S3Test):
    def test_the_native_api_verifies_it(self):
        cluster = self.start_s3_store()

        # A body that does not match x-amz-content-sha256 is not stored.
        for number, body in enumerate((b"small", bytes(3 << 20))):
            key = "/hashed/%d" % number
            self.expect(cluster.put(key, body, x_amz_content_sha256="0" * 64), 400)
            self.expect(cluster.get(key), 404)
            self.soon(lambda key=key, body=body: cluster.put(key, body, x_amz_content_sha256=sha256(body)),
                      201)

        # The hash of an empty body is accepted for any body, because some versions of curl send it with
        # every upload. A truncated hash is refused.
        self.expect(cluster.put("/hashed/curl", b"v", x_amz_content_sha256=sha256(b"")), 201)
        self.expect(cluster.put("/hashed/cut", b"v", x_amz_content_sha256=sha256(b"w")[:40]), 400)

    def test_a_native_copy_verifies_content_md5(self):
        cluster = self.start_s3_store(volumes=1)
        self.expect(cluster.put("/source", b"v"), 201)

        # The digest may be that of the source, or that of the request's empty body.
        cases = [(md5(b"w"), 422), ("nonsense", 400), (md5(b"v"), 201), (md5(b""), 201)]
        for number, (digest, status) in enumerate(cases):
            key = "/copy%d" % number
            self.expect(cluster.request("PUT", key, b"", {"Content-MD5": digest}, "from=/source"), status)
            self.expect(cluster.get(key), 200 if status == 201 else 404)


class AllowListTest(S3Test):
    SHARED = True

    def setUp(self):
        super().setUp()
        self.object_key = self.bucket + "/photo"
        self.ok(self.s3.put(self.object_key, b"photo"))

    def assert_unsupported(self, answer, name):
        """Checks that the response is a 501 that names `name`, and that the object is intact."""
        self.assert_s3_error(answer, 501, "NotImplemented")
        self.assertIn(name, text(answer, "Message"))
        self.assert_object(self.object_key, b"photo")

    def test_unknown_operations(self):
        s3, key = self.s3, self.object_key
        for name, more in (("annotation", {"annotationName": "a"}), ("inventedNextYear", {})):
            for answer in (s3.put(key, b"label", **{name: ""}), s3.delete(key, **{name: ""}),
                           s3.get(key, **{name: ""}, **more), s3.get(self.bucket, **{name: ""}),
                           s3.put(self.bucket + "-new", **{name: ""}), s3.delete(self.bucket, **{name: "1"})):
                self.assert_unsupported(answer, name)
        self.assert_unsupported(s3.delete(key, partNumber=1), "partNumber")
        self.expect(s3.head(self.bucket + "-new"), 404)

    def test_headers_that_would_be_ignored(self):
        s3, key = self.s3, self.object_key

        # Uploads and copies refuse a header that they cannot honour, and name it.
        for name, value in (("x-amz-object-lock-event-hold", "ON"), ("x-amz-invented", "1"),
                            ("x-amz-server-side-encryption", "aws:kms"), ("x-amz-grant-all", "id=1"),
                            ("x-amz-copy-source-range", "bytes=0-1"), ("range", "bytes=0-1"),
                            ("x-amz-metadata-directive", "MERGE")):
            self.assert_unsupported(s3.put(key, b"other", {name: value}), name)
            if name != "x-amz-copy-source-range":  # CreateMultipartUpload copies nothing.
                self.assert_unsupported(s3.post(key, None, {name: value}, uploads=""), name)
            self.assert_unsupported(s3.copy(key, self.bucket + "/copy", {name: value}), name)
        self.assert_unsupported(s3.put(self.bucket + "-new", None,
                                       {"x-amz-bucket-object-lock-enabled": "maybe"}),
                                "lock")

        # Incomplete and contradictory requests are refused too.
        self.assert_s3_error(s3.get(key, {"x-amz-server-side-encryption-customer-key": "k"}), 400, "InvalidArgument")
        self.assert_s3_error(s3.put(self.bucket + "/copy", b"body", {"x-amz-copy-source": key}), 400,
                             "InvalidRequest")
        self.expect(s3.head(self.bucket + "/copy"), 404)

    def test_reads_ignore_unknown_headers(self):
        s3, key = self.s3, self.object_key

        # AWS's Java SDK sends the first header with every download.
        for headers in ({"x-amz-checksum-crc32": "AAAAAA==", "x-amz-sdk-checksum-algorithm": "CRC32"},
                        {"x-amz-invented": "1"}, {"x-amz-checksum-invented": "1", "x-amz-trailer": "none"},
                        {"x-amz-copy-source": self.bucket + "/other",
                         "x-amz-object-lock-mode": "COMPLIANCE"}):
            self.assertEqual(self.ok(s3.get(key, headers)).body, b"photo")
            for answer in (s3.head(key, headers), s3.get(key, headers, tagging=""), s3.get("/", headers),
                           s3.head(self.bucket, headers), s3.get(self.bucket, headers, location="")):
                self.ok(answer)
            self.assertEqual(text(self.ok(s3.get(self.bucket, headers, list_type=2)), "Contents/Key"),
                             "photo")
        self.assertEqual(self.ok(s3.get(key, expires=60, x_amz_invented="1")).body, b"photo")

        # A read is still refused if it asks for an encryption or a condition that larder does not support.
        for name, value in (("x-amz-server-side-encryption-aws-kms-key-id", "id"),
                            ("x-amz-server-side-encryption", "aws:kms"), ("x-amz-if-match-size", "1")):
            self.assert_unsupported(s3.get(key, {name: value}), name)
            self.expect(s3.head(key, {name: value}), 501)

    def test_reads_ignore_parameters_that_name_no_operation(self):
        s3, key = self.s3, self.object_key

        # An unknown parameter does not change the response.
        for path, query in (("/", {}), (self.bucket, {}), (self.bucket, {"versions": ""}),
                            (self.bucket, {"location": ""}),
                            (key, {"tagging": ""}), (key, {"acl": ""})):
            response = s3.get(path, invented="1", marker="", **query)
            self.assertEqual(self.ok(response).body, s3.get(path, **query).body)

        # A parameter that names an unsupported operation is refused, but only where it has that meaning.
        for path, name, value in (("/", "Action", "ListUsers"), (self.bucket, "events", "s3:ObjectCreated:*"),
                                  (self.bucket, "list-type", "3"), (self.bucket, "replication-metrics", "2"),
                                  (key, "lambdaArn", "arn:minio:s3-object-lambda::redact:webhook")):
            self.assert_s3_error(s3.get(path, **{name: value}), 501, "NotImplemented")
        for name in ("Action", "events", "list-type"):
            self.assertEqual(self.ok(s3.get(key, **{name: "1"})).body, b"photo")

        # A request for two settings is refused, because the permission to read the location must not reveal
        # the policy or the ACL.
        for name in ("policy", "acl"):
            self.assert_unsupported(s3.get(self.bucket, location="", **{name: "1"}), name)

    def test_harmless_additions(self):
        s3, key = self.s3, self.object_key
        headers = {"x-amz-user-agent": "sdk", "x-amz-security-token": "t", "x-amz-te": "append-md5",
                   "x-amz-request-payer": "requester", "x-amz-expected-bucket-owner": "1",
                   "x-amz-api-version": "2006-03-01", "x-amzn-trace-id": "Root=1", "x-amz-acl": "public-read",
                   "x-amz-tagging": "a=b", "x-amz-storage-class": "GLACIER", "x-amz-grant-read": "",
                   "x-amz-object-lock-legal-hold": "OFF", "x-amz-bucket-object-lock-enabled": "False"}

        # Writes and listings accept the headers that clients add routinely.
        self.ok(s3.put(self.bucket, None, headers))
        self.ok(s3.put(key, b"new", headers, x_id="PutObject", x_customer="7"))
        self.ok(s3.get(self.bucket, headers, list_type=2, metadata="true"))

        # A download accepts the parameters that websites and browsers append.
        for query in ({"v": "2"}, {"utm": "mail"}, {"1699999999": ""}, {"3fa9c1": ""}, {"download": ""}):
            self.assertEqual(self.ok(s3.get(key, headers, **query)).body, b"new")
        self.ok(s3.get(key, {"User-Agent": "Mozilla/5.0"}, debug=""))
        self.assertEqual(self.ok(s3.get(key, {"User-Agent": "Mozilla/5.0"}, annotation="")).body, b"new")

        # A checksum is verified on a PUT, but is harmless on a DELETE.
        empty = {"x-amz-checksum-crc32": "AAAAAA=="}
        self.assert_s3_error(s3.put(key, b"other", empty), 400, "BadDigest")
        self.expect(s3.delete(key, {**headers, **empty}, versionId="null"), 204)

    def test_aes256_is_not_confirmed_and_is_logged_once(self):
        for _ in range(3):
            answer = self.ok(self.s3.put(self.object_key, b"v", {"x-amz-server-side-encryption": "AES256"}))
            for headers in (answer.headers, self.s3.head(self.object_key).headers):
                self.assertNotIn("x-amz-server-side-encryption", headers)
        wait_for_log(self.cluster.master, "nothing is encrypted")
        self.assertEqual(self.cluster.master.log_text().count("nothing is encrypted"), 1)

    def test_native_changes(self):
        cluster, key = self.cluster, self.object_key

        # A request with an invalid or unknown parameter does not touch the object.
        for method, query, status in (
                # A version ID is "null", or a number followed by "v" or "d".
                ("DELETE", "versionId=12345", 400), ("GET", "versionId=12345", 400),
                # This ID is valid, but the object has no such version.
                ("DELETE", "versionId=12345v", 404), ("GET", "versionId=12345v", 404),
                # An S3 subresource gets 501, and an unknown parameter or an unsupported value gets 400.
                ("DELETE", "annotation", 501), ("DELETE", "unlnk", 400), ("DELETE", "unlink=false", 400),
                ("UNLINK", "dry-run", 400), ("REBALANCE", "to=volume", 400)):
            self.expect(cluster.request(method, key, query=query), status)

        # A PUT that asks for something unsupported stores nothing.
        for headers, query, status in (
                ({}, "append", 400),  # The parameter is unknown.
                ({}, "from=" + key, 400),  # A copy must not have a body.
                # Only the S3 endpoint supports these headers.
                ({"x-amz-meta-owner": "ann"}, "", 501),
                ({"x-amz-object-lock-legal-hold": "ON"}, "", 501),
                ({"x-amz-checksum-crc32": "AAAAAA=="}, "", 501)):
            self.expect(cluster.request("PUT", key + "2", b"v", headers, query), status)
        self.expect(cluster.get(key + "2"), 404)

        # A read ignores unknown parameters, and a delete accepts the harmless ones.
        self.assertEqual(md5(self.ok(cluster.request("GET", key, query="anything&v=2")).body), md5(b"photo"))
        self.expect(cluster.request("DELETE", key, query="versionId=null&x-id=DeleteObject"), 204)

    def test_admin_changes(self):
        """Each request has a parameter or a value that its route does not accept."""
        cluster = self.cluster
        for path, query in (("repair", "dry-run"), ("remove-volume", "lost=false"), ("drain", "stpo")):
            self.expect(cluster.request("POST", "/admin/" + path, b"127.0.0.1:1", query=query), 400)


class PresignedTest(S3Test, MastersTest):
    cluster_class = S3Masters

    def test_query_values_count_as_headers_on_every_master(self):
        cluster = self.new_masters(masters=2, volumes=1, master_options=credentials(self))
        for master in cluster.masters:
            self.use_new_bucket(master, account=ROOT)
            s3, key = self.s3, self.bucket + "/k"
            # The JavaScript SDK adds this wrong checksum to every presigned upload, so larder ignores it.
            self.ok(s3.put(key, b"v", expires=600, x_amz_meta_owner="ann b", **CHECKSUM_OF_NOTHING))
            self.assert_object(key, b"v", {"x-amz-meta-owner": "ann b"})

            # A signed parameter is checked like the header of the same name.
            self.assert_s3_error(s3.put(key, b"w", expires=600, **LOCK), 400, "InvalidRequest")
            self.assert_s3_error(s3.put(key, b"w", expires=600, x_amz_checksum_crc32="AAAAAQ=="), 400, "BadDigest")
            self.assert_s3_error(s3.put(key, b"w", expires=600, x_amz_meta_a="1\r\nb: 2"), 400, "InvalidArgument")
            self.assert_s3_error(s3.put(key, b"w", {"x-amz-meta-a": "1"}, expires=600, x_amz_meta_a="2"), 400,
                                 "InvalidArgument")

            # It can also name the source of a copy.
            self.ok(s3.put(key + "2", b"", expires=600, x_amz_copy_source=key))
            self.assert_object(key + "2", b"v", {"x-amz-meta-owner": "ann b"})
