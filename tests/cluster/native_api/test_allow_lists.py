"""A request is carried out as asked or refused, on the S3 endpoint and on the native API.

`self.s3` sends S3 requests. Its keyword arguments are query parameters, with "_" for "-", except that
`expires` makes a presigned URL. `cluster` sends requests to the native API, where the keyword arguments of
put() are headers. soon() repeats a request while it gets 409, because the key is busy.
"""
from functools import partial

from harness import md5
from masters import MastersTest
from s3 import MIB, S3Test, sha256, text
from s3_stores import ROOT, S3Masters, credentials

EMPTY_CRC32 = "AAAAAA=="  # This is 0 in base64, the CRC32 of an empty body.
WRONG_CRC32 = "AAAAAQ=="  # This is 1 in base64, which matches no body here.
BROWSER = {"User-Agent": "Mozilla/5.0"}
# Clients add these headers routinely.
ROUTINE_HEADERS = {
    "x-amz-user-agent": "sdk",
    "x-amz-security-token": "t",
    "x-amz-te": "append-md5",
    "x-amz-request-payer": "requester",
    "x-amz-expected-bucket-owner": "1",
    "x-amz-api-version": "2006-03-01",
    "x-amzn-trace-id": "Root=1",
    "x-amz-acl": "public-read",
    "x-amz-tagging": "a=b",
    "x-amz-storage-class": "GLACIER",
    "x-amz-grant-read": "",
    "x-amz-object-lock-legal-hold": "OFF",
    "x-amz-bucket-object-lock-enabled": "False",
}


class BodyHashTest(S3Test):
    def test_a_native_put_must_match_its_sha256(self):
        cluster = self.start_s3_store()

        for key, body in {"/hashed/small": b"small", "/hashed/large": bytes(3 * MIB)}.items():
            with self.subTest(key):
                self.expect(cluster.put(key, body, x_amz_content_sha256="0" * 64), 400)
                self.expect(cluster.get(key), 404)

                self.soon(partial(cluster.put, key, body, x_amz_content_sha256=sha256(body)), 201)

    def test_the_sha256_of_an_empty_body_is_accepted_for_any_body(self):
        """Some versions of curl send that hash with every upload."""
        cluster = self.start_s3_store()

        self.expect(cluster.put("/hashed/curl", b"v", x_amz_content_sha256=sha256(b"")), 201)

    def test_a_truncated_sha256_is_refused(self):
        cluster = self.start_s3_store()

        self.expect(cluster.put("/hashed/cut", b"v", x_amz_content_sha256=sha256(b"w")[:40]), 400)

    def test_a_native_copy_needs_the_md5_of_its_source_or_of_its_empty_body(self):
        cluster = self.start_s3_store(volumes=1)
        self.expect(cluster.put("/source", b"v"), 201)

        def copy_to(key, content_md5):
            return cluster.request("PUT", key, b"", {"Content-MD5": content_md5}, query="from=/source")

        self.expect(copy_to("/wrong", content_md5=md5(b"w")), 422)
        self.expect(cluster.get("/wrong"), 404)

        self.expect(copy_to("/malformed", content_md5="nonsense"), 400)
        self.expect(cluster.get("/malformed"), 404)

        self.expect(copy_to("/as-source", content_md5=md5(b"v")), 201)
        self.expect(cluster.get("/as-source"), 200)

        self.expect(copy_to("/as-empty-body", content_md5=md5(b"")), 201)
        self.expect(cluster.get("/as-empty-body"), 200)


class AllowListTest(S3Test):
    """The tests share a store. Each has its own bucket, in which `object_key` has the content "photo"."""

    SHARED = True

    def setUp(self):
        super().setUp()
        self.object_key = self.bucket + "/photo"
        self.ok(self.s3.put(self.object_key, b"photo"))

    def assert_unsupported(self, response, name):
        """Checks that the response is a 501 that mentions `name`, and that the object is intact."""
        self.assert_s3_error(response, 501, "NotImplemented")
        self.assertIn(name, text(response, "Message"))
        self.assert_object(self.object_key, b"photo")

    def assert_body(self, response, expected):
        self.expect(response, 200)
        self.assertEqual(response.body, expected)

    def check_operation_is_refused(self, name, **further_get_parameters):
        key = self.object_key
        new_bucket = self.bucket + "-new"
        query = {name: ""}

        self.assert_unsupported(self.s3.put(key, b"label", **query), name)
        self.assert_unsupported(self.s3.delete(key, **query), name)
        self.assert_unsupported(self.s3.get(key, **query, **further_get_parameters), name)
        self.assert_unsupported(self.s3.get(self.bucket, **query), name)
        self.assert_unsupported(self.s3.delete(self.bucket, **{name: "1"}), name)

        self.assert_unsupported(self.s3.put(new_bucket, **query), name)
        self.expect(self.s3.head(new_bucket), 404)

    def test_annotations_are_refused(self):
        self.check_operation_is_refused("annotation", annotationName="a")

    def test_an_unknown_operation_is_refused(self):
        self.check_operation_is_refused("inventedNextYear")

    def test_a_delete_of_one_part_is_refused(self):
        self.assert_unsupported(self.s3.delete(self.object_key, partNumber=1), "partNumber")

    def test_uploads_and_copies_refuse_a_header_that_they_cannot_honour(self):
        key = self.object_key
        unsupported = {
            "x-amz-object-lock-event-hold": "ON",
            "x-amz-invented": "1",
            "x-amz-server-side-encryption": "aws:kms",
            "x-amz-grant-all": "id=1",
            "range": "bytes=0-1",
            "x-amz-metadata-directive": "MERGE",
        }
        for name, value in unsupported.items():
            with self.subTest(name):
                self.assert_unsupported(self.s3.put(key, b"other", {name: value}), name)
                self.assert_unsupported(self.s3.post(key, fields={name: value}, uploads=""), name)
                self.assert_unsupported(self.s3.copy(key, self.bucket + "/copy", {name: value}), name)
                self.expect(self.s3.head(self.bucket + "/copy"), 404)

    def test_a_put_and_a_copy_refuse_a_source_range(self):
        name = "x-amz-copy-source-range"
        headers = {name: "bytes=0-1"}

        self.assert_unsupported(self.s3.put(self.object_key, b"other", headers), name)
        self.assert_unsupported(self.s3.copy(self.object_key, self.bucket + "/copy", headers), name)
        self.expect(self.s3.head(self.bucket + "/copy"), 404)

    def test_a_new_bucket_refuses_an_unclear_choice_of_object_lock(self):
        response = self.s3.put(self.bucket + "-new", fields={"x-amz-bucket-object-lock-enabled": "maybe"})

        self.assert_unsupported(response, "lock")

    def test_a_read_with_only_one_of_the_sse_c_headers_is_refused(self):
        response = self.s3.get(self.object_key, {"x-amz-server-side-encryption-customer-key": "k"})

        self.assert_s3_error(response, 400, "InvalidArgument")

    def test_a_copy_with_a_body_is_refused(self):
        response = self.s3.put(self.bucket + "/copy", b"body", {"x-amz-copy-source": self.object_key})

        self.assert_s3_error(response, 400, "InvalidRequest")
        self.expect(self.s3.head(self.bucket + "/copy"), 404)

    def test_reads_ignore_headers_that_do_not_apply(self):
        key = self.object_key
        cases = {
            "the checksum that AWS's Java SDK sends with every download":
                {"x-amz-checksum-crc32": EMPTY_CRC32, "x-amz-sdk-checksum-algorithm": "CRC32"},
            "an unknown header": {"x-amz-invented": "1"},
            "an unknown checksum and a trailer": {"x-amz-checksum-invented": "1", "x-amz-trailer": "none"},
            "the headers of a write":
                {"x-amz-copy-source": self.bucket + "/other", "x-amz-object-lock-mode": "COMPLIANCE"},
        }
        for case, headers in cases.items():
            with self.subTest(case):
                self.assert_body(self.s3.get(key, headers), b"photo")
                self.ok(self.s3.head(key, headers))
                self.ok(self.s3.get(key, headers, tagging=""))
                self.ok(self.s3.get("/", headers))
                self.ok(self.s3.head(self.bucket, headers))
                self.ok(self.s3.get(self.bucket, headers, location=""))
                listing = self.ok(self.s3.get(self.bucket, headers, list_type=2))
                self.assertEqual(text(listing, "Contents/Key"), "photo")

    def test_a_read_ignores_an_unknown_header_in_its_query(self):
        self.assert_body(self.s3.get(self.object_key, expires=60, x_amz_invented="1"), b"photo")

    def test_reads_refuse_an_unsupported_encryption_or_condition(self):
        unsupported = {
            "x-amz-server-side-encryption-aws-kms-key-id": "id",
            "x-amz-server-side-encryption": "aws:kms",
            "x-amz-if-match-size": "1",
        }
        for name, value in unsupported.items():
            with self.subTest(name):
                self.assert_unsupported(self.s3.get(self.object_key, {name: value}), name)
                self.expect(self.s3.head(self.object_key, {name: value}), 501)

    def test_an_unknown_parameter_does_not_change_a_read(self):
        reads = {
            "ListBuckets": partial(self.s3.get, "/"),
            "ListObjects": partial(self.s3.get, self.bucket),
            "ListObjectVersions": partial(self.s3.get, self.bucket, versions=""),
            "GetBucketLocation": partial(self.s3.get, self.bucket, location=""),
            "GetObjectTagging": partial(self.s3.get, self.object_key, tagging=""),
            "GetObjectAcl": partial(self.s3.get, self.object_key, acl=""),
        }
        for operation, read in reads.items():
            with self.subTest(operation):
                self.assert_body(read(invented="1", marker=""), read().body)

    def test_a_read_refuses_a_parameter_that_names_an_unsupported_operation(self):
        responses = {
            "an IAM action": self.s3.get("/", Action="ListUsers"),
            "a stream of events": self.s3.get(self.bucket, events="s3:ObjectCreated:*"),
            "an unknown kind of listing": self.s3.get(self.bucket, list_type="3"),
            "replication metrics": self.s3.get(self.bucket, replication_metrics="2"),
            "an object lambda":
                self.s3.get(self.object_key, lambdaArn="arn:minio:s3-object-lambda::redact:webhook"),
        }
        for case, response in responses.items():
            with self.subTest(case):
                self.assert_s3_error(response, 501, "NotImplemented")

    def test_a_download_ignores_parameters_that_name_no_operation_on_an_object(self):
        self.assert_body(self.s3.get(self.object_key, Action="1"), b"photo")
        self.assert_body(self.s3.get(self.object_key, events="1"), b"photo")
        self.assert_body(self.s3.get(self.object_key, list_type="1"), b"photo")

    def test_a_request_for_two_settings_is_refused(self):
        """The permission to read the location must not reveal the policy or the ACL."""
        self.assert_unsupported(self.s3.get(self.bucket, location="", policy="1"), "policy")
        self.assert_unsupported(self.s3.get(self.bucket, location="", acl="1"), "acl")

    def test_writes_and_listings_accept_routine_headers(self):
        self.ok(self.s3.put(self.bucket, fields=ROUTINE_HEADERS))
        self.ok(self.s3.put(self.object_key, b"new", ROUTINE_HEADERS, x_id="PutObject", x_customer="7"))
        self.ok(self.s3.get(self.bucket, ROUTINE_HEADERS, list_type=2, metadata="true"))

        self.assert_object(self.object_key, b"new")

    def test_a_download_accepts_the_parameters_that_websites_append(self):
        for query in ({"v": "2"}, {"utm": "mail"}, {"1699999999": ""}, {"3fa9c1": ""}, {"download": ""}):
            with self.subTest(query):
                self.assert_body(self.s3.get(self.object_key, ROUTINE_HEADERS, **query), b"photo")

    def test_a_browser_may_append_a_parameter_that_looks_like_an_operation(self):
        self.assert_body(self.s3.get(self.object_key, BROWSER, debug=""), b"photo")
        self.assert_body(self.s3.get(self.object_key, BROWSER, annotation=""), b"photo")

    def test_a_checksum_is_verified_on_a_put_but_harmless_on_a_delete(self):
        checksum = {"x-amz-checksum-crc32": EMPTY_CRC32}

        self.assert_s3_error(self.s3.put(self.object_key, b"other", checksum), 400, "BadDigest")
        self.expect(self.s3.delete(self.object_key, ROUTINE_HEADERS | checksum, versionId="null"), 204)

    def test_aes256_is_refused_and_leaves_the_object(self):
        asking = {"x-amz-server-side-encryption": "AES256"}

        self.assert_s3_error(self.s3.put(self.object_key, b"v", asking), 501, "NotImplemented")
        self.expect(self.cluster.request("PUT", self.object_key, b"v", asking), 501)

        self.assert_body(self.s3.get(self.object_key), b"photo")

    def test_a_native_request_for_an_invalid_or_absent_version_leaves_the_object(self):
        for method in ("DELETE", "GET"):
            # A version ID is "null", or a number followed by "v" or "d".
            self.expect(self.cluster.request(method, self.object_key, query="versionId=12345"), 400)
            self.expect(self.cluster.request(method, self.object_key, query="versionId=12345v"), 404)

        self.assert_object(self.object_key, b"photo")

    def test_a_native_change_refuses_an_unknown_parameter_or_value(self):
        key = self.object_key

        self.expect(self.cluster.request("DELETE", key, query="annotation"), 501)  # an S3 subresource
        self.expect(self.cluster.request("DELETE", key, query="unlnk"), 400)
        self.expect(self.cluster.request("DELETE", key, query="unlink=false"), 400)
        self.expect(self.cluster.request("UNLINK", key, query="dry-run"), 400)
        self.expect(self.cluster.request("REBALANCE", key, query="to=volume"), 400)

        self.assert_object(key, b"photo")

    def test_a_native_put_that_asks_for_something_unsupported_stores_nothing(self):
        new_key = self.object_key + "2"
        put = partial(self.cluster.request, "PUT", new_key, b"v")

        self.expect(put(query="append"), 400)  # The parameter is unknown.
        self.expect(put(query="from=" + self.object_key), 400)  # A copy must not have a body.
        # Only the S3 endpoint supports these headers.
        self.expect(put(headers={"x-amz-meta-owner": "ann"}), 501)
        self.expect(put(headers={"x-amz-object-lock-legal-hold": "ON"}), 501)
        self.expect(put(headers={"x-amz-checksum-crc32": EMPTY_CRC32}), 501)

        self.expect(self.cluster.get(new_key), 404)

    def test_a_native_read_ignores_unknown_parameters(self):
        self.assert_body(self.cluster.request("GET", self.object_key, query="anything&v=2"), b"photo")

    def test_a_native_delete_accepts_the_harmless_parameters_of_s3_clients(self):
        response = self.cluster.request("DELETE", self.object_key, query="versionId=null&x-id=DeleteObject")

        self.expect(response, 204)

    def test_an_admin_route_refuses_an_unknown_parameter_or_value(self):
        volume = b"127.0.0.1:1"

        self.expect(self.cluster.request("POST", "/admin/repair", volume, query="dry-run"), 400)
        self.expect(self.cluster.request("POST", "/admin/remove-volume", volume, query="lost=false"), 400)
        self.expect(self.cluster.request("POST", "/admin/drain", volume, query="stpo"), 400)


class PresignedTest(S3Test, MastersTest):
    cluster_class = S3Masters

    def test_query_values_count_as_headers_on_every_master(self):
        cluster = self.new_masters(masters=2, volumes=1, master_options=credentials(self))
        for master in cluster.masters:
            self.use_new_bucket(master, account=ROOT)
            key = self.bucket + "/k"
            presigned_put = partial(self.s3.put, expires=600)

            # The metadata is stored. The JavaScript SDK adds the checksum of an empty body to every
            # presigned upload, so larder ignores that checksum.
            self.ok(presigned_put(key, b"v", x_amz_meta_owner="ann b", x_amz_checksum_crc32=EMPTY_CRC32,
                                  x_amz_sdk_checksum_algorithm="CRC32"))
            self.assert_object(key, b"v", {"x-amz-meta-owner": "ann b"})

            # A retention is refused, because the bucket has no Object Lock.
            response = presigned_put(key, b"w", x_amz_object_lock_mode="COMPLIANCE",
                                     x_amz_object_lock_retain_until_date="2099-01-01T00:00:00Z")
            self.assert_s3_error(response, 400, "InvalidRequest")

            # Any other checksum is verified.
            response = presigned_put(key, b"w", x_amz_checksum_crc32=WRONG_CRC32)
            self.assert_s3_error(response, 400, "BadDigest")

            # A value must not have a line break, and must not contradict a header.
            response = presigned_put(key, b"w", x_amz_meta_a="1\r\nb: 2")
            self.assert_s3_error(response, 400, "InvalidArgument")
            response = presigned_put(key, b"w", {"x-amz-meta-a": "1"}, x_amz_meta_a="2")
            self.assert_s3_error(response, 400, "InvalidArgument")

            # A parameter can name the source of a copy.
            self.ok(presigned_put(key + "2", b"", x_amz_copy_source=key))
            self.assert_object(key + "2", b"v", {"x-amz-meta-owner": "ann b"})
