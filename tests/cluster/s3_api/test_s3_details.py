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
CRC32, TYPE, ALGORITHM = ("x-amz-checksum-" + name for name in ("crc32", "type", "algorithm"))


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

    def test_a_missing_key_or_bucket_gets_the_usual_message(self):
        for host in (None, "s3.store.test"):
            s3 = endpoint_of(self.cluster.master, account=ROOT, host=host)
            for response in (s3.get(self.object_key), s3.get(self.object_key, tagging=""),
                             s3.copy(self.object_key, self.object_key + "2"),
                             s3.put(self.object_key, b"v", {"If-Match": '"0"'})):
                self.assertEqual(text(response, "Message"), "The specified key does not exist.")
            for response in (s3.get("/missing"), s3.get("/missing/k"), s3.delete("/missing/k"),
                             s3.put("/missing/k", b"v", {"User-Agent": "MinIO (linux; amd64) minio-go/v7"})):
                self.assertEqual(text(response, "Message"), "The specified bucket does not exist")

    def test_the_usual_message_precedes_the_detail(self):
        def get_as(account):
            return endpoint_of(self.cluster.master, account=account).get(self.object_key)

        earlier = endpoint_of(self.cluster.master, account=ROOT, skew=-60)
        self.ok(self.s3.put(self.object_key, b"v"))
        for response, usual in (
                (self.s3.put(self.object_key, b"v", {"If-None-Match": "*"}),
                 "At least one of the pre-conditions you"),
                (self.s3.get(self.object_key, {"If-Match": '"0"'}), "At least one of the pre-conditions you"),
                (self.s3.get(self.object_key, {"Range": "bytes=5-"}),
                 "The requested range is not satisfiable"),
                (self.s3.delete(self.bucket), "The bucket you tried to delete is not empty"),
                (earlier.get(self.object_key, expires=1), "Request has expired"),
                (get_as(None), "Access Denied"),
                (get_as(("stranger", "secret")), "The AWS Access Key Id you provided does not exist"),
                (get_as((ROOT[0], "wrong")), "The request signature we calculated does not match")):
            self.assertRegex(text(response, "Message"), rf"^{usual}.* \(.+\)$")

    def test_aborting_a_completed_upload_keeps_its_object(self):
        upload = self.begin_multipart(self.object_key)
        self.ok(self.s3.put(self.object_key, b"v", uploadId=upload, partNumber=1))
        self.ok(self.s3.complete(self.object_key, upload, [b"v"]))

        self.expect(self.s3.delete(self.object_key, uploadId=upload), 204)
        self.assert_object(self.object_key, b"v")

    def test_the_checksum_of_a_part(self):
        for kind in ("COMPOSITE", "FULL_OBJECT"):
            for parts in ([PART, b"end"], [b"only"]):
                self.put_in_parts(self.object_key, parts, {ALGORITHM: "CRC32", TYPE: kind})
                for number, part in enumerate(parts, 1):
                    response = self.s3.head(self.object_key, WITH_CHECKSUM, partNumber=number)
                    headers = self.expect(response, 206).headers
                    self.assertEqual((headers.get(CRC32), headers.get(TYPE)), (crc32(part), kind))
        self.assertNotIn(CRC32, self.s3.get(self.object_key, {**WITH_CHECKSUM, "Range": "bytes=0-1"}).headers)

    def test_part_one_of_an_ordinary_object(self):
        self.put({CRC32: crc32(b"value")})
        response = self.expect(self.s3.get(self.object_key, WITH_CHECKSUM, partNumber=1), 206)
        self.assertEqual(response.body, b"value")
        self.assertEqual([response.headers.get(name) for name in ("content-range", CRC32, TYPE)],
                         ["bytes 0-4/5", crc32(b"value"), "FULL_OBJECT"])

        # Part numbers end at 10,000. Part 1 of an empty object has no range, so it gets 200 instead of 206.
        self.assert_s3_error(self.s3.get(self.object_key, partNumber=10001), 400, "InvalidArgument")
        self.ok(self.s3.put(self.object_key, b""))
        self.ok(self.s3.get(self.object_key, partNumber=1))

    def test_a_part_with_another_algorithm(self):
        self.put()
        part = {"uploadId": self.begin_multipart(self.object_key, (), {ALGORITHM: "CRC32"}), "partNumber": 1}
        sha256 = {"x-amz-checksum-sha256": b64(hashlib.sha256(b"value").digest())}
        self.assert_s3_error(self.s3.put(self.object_key, b"value", sha256, **part), 400, "InvalidRequest")
        self.assert_s3_error(self.s3.copy(self.object_key, self.object_key, sha256, **part), 400, "InvalidRequest")
        self.ok(self.s3.put(self.object_key, b"value", {CRC32: crc32(b"value")}, **part))

    def test_parameters_of_listings(self):
        page = self.ok(self.s3.get("/", prefix=self.bucket[1:]))
        self.assertEqual((text(page, "Prefix"), texts(page, "Buckets/Bucket/BucketRegion")),
                         (self.bucket[1:], ["us-east-1"]))
        self.assertIsNone(text(self.ok(self.s3.get("/")), "Prefix"))
        for count in (0, 10001):
            self.assert_s3_error(self.s3.get("/", max_buckets=count), 400, "InvalidArgument")
        self.assert_s3_error(self.s3.get(self.bucket, encoding_type="base64"), 400, "InvalidArgument")

    def test_repeated_headers_are_joined(self):
        signed = self.s3.request_head("PUT", self.object_key, b"v",
                                      {"x-amz-meta-tag": "a,b", "cache-control": "c,d"})
        # The signature covers the joined values, but each header is sent as two lines.
        sent = signed.replace(b"a,b", b"a\r\nX-Amz-Meta-Tag: b").replace(b"c,d", b"c\r\nCache-Control: d")
        with Raw(self.s3.port, 60) as connection:
            self.ok(connection.send(sent + b"v").answer())
        self.assert_object(self.object_key, b"v", {"x-amz-meta-tag": "a,b", "cache-control": "c,d"})

    def test_invalid_names_of_attributes_are_refused(self):
        self.put()
        for names in (None, "", "Colour", "ETag,Colour", "ETags"):
            fields = {} if names is None else {"x-amz-object-attributes": names}
            self.assert_s3_error(self.s3.get(self.object_key, fields, attributes=""), 400, "InvalidArgument")
        response = self.s3.get(self.object_key, {"x-amz-object-attributes": "ETag, ObjectSize"},
                               attributes="")
        self.assertEqual(text(self.ok(response), "ObjectSize"), "5")

    def test_a_malformed_presigned_url(self):
        for expires in ("soon", "1h"):
            self.assert_s3_error(self.s3.get(self.object_key, expires=expires), 400,
                                 "AuthorizationQueryParametersError")

    def test_a_retention_date_without_a_zone_is_utc(self):
        self.put()
        self.ok(self.put_retention("GOVERNANCE", "2140-01-02T03:04:05"))
        self.assertEqual(self.lock_of(self.object_key)[1], "2140-01-02T03:04:05.000Z")

    def test_a_policy_from_minio(self):
        """A policy with an empty "ID" and an empty "Sid" is accepted, and takes effect."""
        policy = {"ID": "", "Version": "2012-10-17", "Statement": [{
            "Sid": "", "Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"],
            "Resource": ["arn:aws:s3:::%s/*" % self.bucket[1:]]}]}
        self.expect(self.s3.put(self.bucket, json.dumps(policy).encode(), policy=""), 204)
        self.put()
        self.ok(endpoint_of(self.cluster.master).get(self.object_key))

    def test_harmless_settings(self):
        """Empty settings, and headers that change nothing in larder, are accepted."""
        for name, root, content in (("notification", "NotificationConfiguration", "EventBridgeConfiguration"),
                                    ("logging", "BucketLoggingStatus", "LoggingEnabled")):
            self.ok(self.s3.put(self.bucket, ("<%s/>" % root).encode(), **{name: ""}))
            document = "<{0}><{1}/></{0}>".format(root, content).encode()
            self.assert_s3_error(self.s3.put(self.bucket, document, **{name: ""}), 501, "NotImplemented")

        size = {"x-amz-transition-default-minimum-object-size": "varies_by_storage_class"}
        self.ok(self.s3.put(self.bucket, lifecycle(abort(1)), size, lifecycle=""))

        policy = {"Statement": {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
                                "Resource": "arn:aws:s3:::" + self.object_key[1:]}}
        confirm = {"x-amz-confirm-remove-self-bucket-access": "true"}
        self.expect(self.s3.put(self.bucket, json.dumps(policy).encode(), confirm, policy=""), 204)

    def test_the_abort_date_heeds_abandon_after(self):
        """The rule says 30 days, but the default of --abandon-after is 7 days."""
        self.ok(self.s3.put(self.bucket, lifecycle(abort(30)), lifecycle=""))
        before = int(time.time())
        created = self.ok(self.s3.post(self.object_key, uploads=""))
        for response in (created, self.ok(self.s3.get(self.object_key, uploadId=text(created, "UploadId")))):
            date = email.utils.parsedate_to_datetime(response.headers["x-amz-abort-date"]).timestamp()
            self.assertTrue(before <= date - 7 * 86400 <= time.time(), response.headers)


class ListingTest(ShardedS3Test):
    def check_listings(self, keys):
        """Every kind of listing names the checksum algorithm of the entries that have one."""
        for key in keys:
            self.ok(self.s3.put(key, b"v", {CRC32: crc32(b"v")}))
            self.begin_multipart(key, (), {ALGORITHM: "SHA256"})
        self.ok(self.s3.put(self.bucket + "/without", b"v"))
        self.begin_multipart(self.bucket + "/without")

        for query, element, algorithm, kind in (({}, "Contents", "CRC32", "FULL_OBJECT"),
                                                ({"list_type": 2}, "Contents", "CRC32", "FULL_OBJECT"),
                                                ({"versions": ""}, "Version", "CRC32", "FULL_OBJECT"),
                                                ({"uploads": ""}, "Upload", "SHA256", "COMPOSITE")):
            page = self.ok(self.s3.get(self.bucket, **query))
            self.assertEqual(len(texts(page, element)), len(keys) + 1)
            self.assertEqual(texts(page, element + "/ChecksumAlgorithm"), [algorithm] * len(keys))
            self.assertEqual(texts(page, element + "/ChecksumType"), [kind] * len(keys))
            self.assertNotIn(" ", "".join(texts(page, element + "/ETag")))

    def test_checksums_on_one_master(self):
        self.sharded(1)
        self.patiently(lambda: self.s3.put(self.bucket, versioning("Enabled"), versioning=""), 200)
        self.check_listings([self.bucket + "/k"])

    def test_checksums_from_other_shards(self):
        self.sharded(2)
        self.check_listings(["%s/k%d" % (self.bucket, number) for number in range(12)])
