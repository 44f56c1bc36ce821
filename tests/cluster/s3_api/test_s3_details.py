"""Details of S3's responses that programs rely on.

In DetailTest, the bucket has object lock, and put() stores b"value" as `object_key`. With `expires`, a
request is presigned, and `skew` shifts the client's clock by that many seconds.
"""
import email.utils
import hashlib
import json
import time
import zlib

from access import file_with
from harness import Cluster, Raw
from lifecycles import abort
from locks import LockTest, versioning
from s3 import PART, b64, endpoint_of, text, texts, with_endpoint
from s3_stores import ShardedS3Test

ROOT = ("root", "the-secret-of-root")
WITH_CHECKSUM = {"x-amz-checksum-mode": "ENABLED"}
CRC32 = "x-amz-checksum-crc32"
TYPE = "x-amz-checksum-type"
ALGORITHM = "x-amz-checksum-algorithm"


def crc32(data):
    return b64(zlib.crc32(data).to_bytes(4, "big"))


def lifecycle(action):
    return ("<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>%s</Rule>"
            "</LifecycleConfiguration>" % action).encode()


class DetailTest(LockTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint("--credentials", file_with("%s %s admin\n" % ROOT), volumes=1))

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=ROOT)

    def test_a_missing_key_or_bucket_gets_the_same_message_as_at_aws(self):
        key = self.object_key
        no_key = "The specified key does not exist."
        no_bucket = "The specified bucket does not exist"
        minio_go = {"User-Agent": "MinIO (linux; amd64) minio-go/v7"}

        for host in (None, "s3.store.test"):  # With None, the host is an IP address.
            s3 = endpoint_of(self.cluster.master, account=ROOT, host=host)
            self.assertEqual(text(s3.get(key), "Message"), no_key)
            self.assertEqual(text(s3.get(key, tagging=""), "Message"), no_key)
            self.assertEqual(text(s3.copy(key, key + "2"), "Message"), no_key)
            self.assertEqual(text(s3.put(key, b"v", {"If-Match": '"0"'}), "Message"), no_key)

            self.assertEqual(text(s3.get("/missing"), "Message"), no_bucket)
            self.assertEqual(text(s3.get("/missing/k"), "Message"), no_bucket)
            self.assertEqual(text(s3.delete("/missing/k"), "Message"), no_bucket)
            self.assertEqual(text(s3.put("/missing/k", b"v", minio_go), "Message"), no_bucket)

    def test_the_message_of_aws_precedes_a_detail_in_parentheses(self):
        def assert_begins(response, message_of_aws):
            self.assertRegex(text(response, "Message"), rf"^{message_of_aws}.* \(.+\)$")

        def get_as(account):
            return endpoint_of(self.cluster.master, account=account).get(key)

        key = self.object_key
        a_minute_ago = endpoint_of(self.cluster.master, account=ROOT, skew=-60)
        self.ok(self.s3.put(key, b"v"))

        assert_begins(self.s3.put(key, b"v", {"If-None-Match": "*"}),
                      "At least one of the pre-conditions you")
        assert_begins(self.s3.get(key, {"If-Match": '"0"'}), "At least one of the pre-conditions you")
        assert_begins(self.s3.get(key, {"Range": "bytes=5-"}), "The requested range is not satisfiable")
        assert_begins(self.s3.delete(self.bucket), "The bucket you tried to delete is not empty")
        assert_begins(a_minute_ago.get(key, expires=1), "Request has expired")
        assert_begins(get_as(None), "Access Denied")
        assert_begins(get_as(("stranger", "secret")), "The AWS Access Key Id you provided does not exist")
        assert_begins(get_as(("root", "wrong")), "The request signature we calculated does not match")

    def test_aborting_a_completed_upload_keeps_its_object(self):
        upload = self.begin_multipart(self.object_key)
        self.ok(self.s3.put(self.object_key, b"v", uploadId=upload, partNumber=1))
        self.ok(self.s3.complete(self.object_key, upload, [b"v"]))

        self.expect(self.s3.delete(self.object_key, uploadId=upload), 204)
        self.assert_object(self.object_key, b"v")

    def test_a_part_is_read_with_its_own_checksum_but_a_range_has_none(self):
        for kind in ("COMPOSITE", "FULL_OBJECT"):
            for parts in ([PART, b"end"], [b"only"]):
                self.put_in_parts(self.object_key, parts, {ALGORITHM: "CRC32", TYPE: kind})
                for number, part in enumerate(parts, 1):
                    response = self.s3.head(self.object_key, WITH_CHECKSUM, partNumber=number)
                    headers = self.expect(response, 206).headers
                    self.assertEqual(headers.get(CRC32), crc32(part))
                    self.assertEqual(headers.get(TYPE), kind)

        response = self.s3.get(self.object_key, {**WITH_CHECKSUM, "Range": "bytes=0-1"})
        self.assertNotIn(CRC32, response.headers)

    def test_part_one_of_an_ordinary_object_is_the_complete_object(self):
        self.put({CRC32: crc32(b"value")})

        response = self.expect(self.s3.get(self.object_key, WITH_CHECKSUM, partNumber=1), 206)

        self.assertEqual(response.body, b"value")
        self.assertEqual(response.headers.get("content-range"), "bytes 0-4/5")
        self.assertEqual(response.headers.get(CRC32), crc32(b"value"))
        self.assertEqual(response.headers.get(TYPE), "FULL_OBJECT")

    def test_a_part_number_above_10000_is_refused(self):
        self.put()
        self.assert_s3_error(self.s3.get(self.object_key, partNumber=10001), 400, "InvalidArgument")

    def test_part_one_of_an_empty_object_gets_200_because_it_has_no_range(self):
        self.ok(self.s3.put(self.object_key, b""))
        self.expect(self.s3.get(self.object_key, partNumber=1), 200)

    def test_a_part_must_have_the_checksum_algorithm_of_its_upload(self):
        key = self.object_key
        self.put()
        upload = self.begin_multipart(key, fields={ALGORITHM: "CRC32"})
        part = {"uploadId": upload, "partNumber": 1}
        sha256 = {"x-amz-checksum-sha256": b64(hashlib.sha256(b"value").digest())}

        self.assert_s3_error(self.s3.put(key, b"value", sha256, **part), 400, "InvalidRequest")
        self.assert_s3_error(self.s3.copy(key, key, sha256, **part), 400, "InvalidRequest")
        self.ok(self.s3.put(key, b"value", {CRC32: crc32(b"value")}, **part))

    def test_a_listing_of_buckets_has_their_region_and_repeats_a_prefix(self):
        with_prefix = self.ok(self.s3.get("/", prefix=self.bucket[1:]))
        self.assertEqual(text(with_prefix, "Prefix"), self.bucket[1:])
        self.assertEqual(texts(with_prefix, "Buckets/Bucket/BucketRegion"), ["us-east-1"])

        without_prefix = self.ok(self.s3.get("/"))
        self.assertIsNone(text(without_prefix, "Prefix"))

    def test_invalid_parameters_of_listings_are_refused(self):
        self.assert_s3_error(self.s3.get("/", max_buckets=0), 400, "InvalidArgument")
        self.assert_s3_error(self.s3.get("/", max_buckets=10001), 400, "InvalidArgument")
        self.assert_s3_error(self.s3.get(self.bucket, encoding_type="base64"), 400, "InvalidArgument")

    def test_repeated_headers_are_joined(self):
        signed = self.s3.request_head("PUT", self.object_key, b"v",
                                      {"x-amz-meta-tag": "a,b", "cache-control": "c,d"})
        # The signature covers the joined values, but each header is sent as two lines.
        sent = signed.replace(b"a,b", b"a\r\nX-Amz-Meta-Tag: b").replace(b"c,d", b"c\r\nCache-Control: d")
        with Raw(self.s3.port, timeout=60) as connection:
            self.ok(connection.send(sent + b"v").answer())
        self.assert_object(self.object_key, b"v", {"x-amz-meta-tag": "a,b", "cache-control": "c,d"})

    def test_invalid_names_of_attributes_are_refused(self):
        self.put()
        self.assert_s3_error(self.s3.get(self.object_key, attributes=""), 400, "InvalidArgument")
        for names in ("", "Colour", "ETag,Colour", "ETags"):
            headers = {"x-amz-object-attributes": names}
            self.assert_s3_error(self.s3.get(self.object_key, headers, attributes=""), 400, "InvalidArgument")

        response = self.s3.get(self.object_key, {"x-amz-object-attributes": "ETag, ObjectSize"},
                               attributes="")
        self.assertEqual(text(self.ok(response), "ObjectSize"), "5")

    def test_a_presigned_url_whose_expiry_is_no_number_is_refused(self):
        for expires in ("soon", "1h"):
            self.assert_s3_error(self.s3.get(self.object_key, expires=expires), 400,
                                 "AuthorizationQueryParametersError")

    def test_a_retention_date_without_a_zone_is_utc(self):
        self.put()
        self.ok(self.put_retention("GOVERNANCE", "2140-01-02T03:04:05"))

        _mode, until, _legal_hold = self.lock_of(self.object_key)
        self.assertEqual(until, "2140-01-02T03:04:05.000Z")

    def test_a_policy_with_an_empty_id_and_sid_as_from_minio_takes_effect(self):
        policy = {"ID": "", "Version": "2012-10-17", "Statement": [{
            "Sid": "", "Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"],
            "Resource": ["arn:aws:s3:::%s/*" % self.bucket[1:]]}]}
        self.expect(self.s3.put(self.bucket, json.dumps(policy).encode(), policy=""), 204)
        self.put()
        self.ok(endpoint_of(self.cluster.master).get(self.object_key))

    def test_an_unsupported_setting_is_accepted_only_if_it_is_empty(self):
        self.ok(self.s3.put(self.bucket, b"<NotificationConfiguration/>", notification=""))
        event_bridge = b"<NotificationConfiguration><EventBridgeConfiguration/></NotificationConfiguration>"
        self.assert_s3_error(self.s3.put(self.bucket, event_bridge, notification=""), 501, "NotImplemented")

        self.ok(self.s3.put(self.bucket, b"<BucketLoggingStatus/>", logging=""))
        enabled = b"<BucketLoggingStatus><LoggingEnabled/></BucketLoggingStatus>"
        self.assert_s3_error(self.s3.put(self.bucket, enabled, logging=""), 501, "NotImplemented")

    def test_lifecycle_rules_accept_a_minimum_size_for_transitions(self):
        size = {"x-amz-transition-default-minimum-object-size": "varies_by_storage_class"}
        self.ok(self.s3.put(self.bucket, lifecycle(abort(1)), size, lifecycle=""))

    def test_a_policy_accepts_the_confirmation_that_it_may_lock_its_owner_out(self):
        policy = {"Statement": {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
                                "Resource": "arn:aws:s3:::" + self.object_key[1:]}}
        confirm = {"x-amz-confirm-remove-self-bucket-access": "true"}
        self.expect(self.s3.put(self.bucket, json.dumps(policy).encode(), confirm, policy=""), 204)

    def test_the_abort_date_heeds_abandon_after(self):
        """The rule says 30 days, but the default of --abandon-after is 7 days."""
        self.ok(self.s3.put(self.bucket, lifecycle(abort(30)), lifecycle=""))
        before = int(time.time())
        created = self.ok(self.s3.post(self.object_key, uploads=""))
        listed = self.ok(self.s3.get(self.object_key, uploadId=text(created, "UploadId")))

        seven_days = 7 * 86400
        for response in (created, listed):
            date = email.utils.parsedate_to_datetime(response.headers["x-amz-abort-date"]).timestamp()
            self.assertGreaterEqual(date, before + seven_days)
            self.assertLessEqual(date, time.time() + seven_days)


class ListingTest(ShardedS3Test):
    def check_listings(self, keys):
        """Every kind of listing names the checksum algorithm of the entries that have one."""
        for key in keys:
            self.ok(self.s3.put(key, b"v", {CRC32: crc32(b"v")}))
            self.begin_multipart(key, (), {ALGORITHM: "SHA256"})
        self.ok(self.s3.put(self.bucket + "/without", b"v"))
        self.begin_multipart(self.bucket + "/without")

        def check(element, algorithm, kind, **query):
            page = self.ok(self.s3.get(self.bucket, **query))
            self.assertEqual(len(texts(page, element)), len(keys) + 1)  # One entry has no checksum.
            self.assertEqual(texts(page, element + "/ChecksumAlgorithm"), [algorithm] * len(keys))
            self.assertEqual(texts(page, element + "/ChecksumType"), [kind] * len(keys))
            self.assertNotIn(" ", "".join(texts(page, element + "/ETag")))

        check(element="Contents", algorithm="CRC32", kind="FULL_OBJECT")
        check(element="Contents", algorithm="CRC32", kind="FULL_OBJECT", list_type=2)
        check(element="Version", algorithm="CRC32", kind="FULL_OBJECT", versions="")
        check(element="Upload", algorithm="SHA256", kind="COMPOSITE", uploads="")

    def test_listings_name_the_checksum_algorithms_on_one_master(self):
        self.sharded(shards=1)
        self.patiently(lambda: self.s3.put(self.bucket, versioning("Enabled"), versioning=""), 200)
        self.check_listings([self.bucket + "/k"])

    def test_listings_name_the_checksum_algorithms_from_other_shards(self):
        self.sharded(shards=2)
        self.check_listings(["%s/k%d" % (self.bucket, number) for number in range(12)])
