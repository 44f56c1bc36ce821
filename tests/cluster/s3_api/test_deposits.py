"""A follower sends a large upload straight to the volume servers, and clients notice no difference.

Such an upload is a deposit. The follower sends the leader a receipt, and the leader then has the deposit
adopted as the object, or discarded. expecting_deposits() checks how many uploads had each outcome.

`self.s3` is a client of the follower, and BODY has the smallest size that is deposited. put_all_but_last_byte() sends a PUT
except for its last byte, and finish() completes it. await_deposits() uploads until an upload is deposited.
"""
import hashlib
import json
import time
import zlib

from access import file_with
from access_logs import await_line
from coding import needs_replicas
from depositing import BODY, SECRET, DepositTest, SecretMasters, count, temporary_files
from harness import Cluster, Raw, fetch, free_port, md5, start_together
from locks import EARLY, HOLD, MODE, UNTIL
from receivers import Receiver, document, rule, targets_file
from s3 import MIB, PART, S3, b64, endpoint_of, etag, files_of, sha256, text, texts
from s3_stores import FIELDS, READER, ROOT
from sessions import Session, forge, policy, put_in_signed_chunks, statement
from timing import no_stalls
from waiting import wait_for

CRC, SHA = "x-amz-checksum-crc32", "x-amz-checksum-sha256"
WITH_LOCK = {"x-amz-bucket-object-lock-enabled": "true"}
MAX_VALUE = 6 * MIB


def crc32(data):
    return b64(zlib.crc32(data).to_bytes(4, "big"))


def digests(data):
    """Returns each header that can describe a body, with the error for a body that differs."""
    sha = b64(hashlib.sha256(data).digest())
    return [({"Content-MD5": b64(hashlib.md5(data).digest())}, "BadDigest"),
            ({"Content-Digest": f"sha-256=:{sha}:"}, "BadDigest"),
            ({"x-amz-content-sha256": sha256(data)}, "XAmzContentSHA256Mismatch"),
            ({CRC: crc32(data)}, "BadDigest"), ({SHA: sha}, "BadDigest")]


def with_trailer(data, checksum):
    """Returns an aws-chunked body and its headers."""
    return (b"%x\r\n%s\r\n0\r\n%s:%s\r\n\r\n" % (len(data), data, CRC.encode(), checksum.encode()),
            {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "content-encoding": "aws-chunked",
             "x-amz-decoded-content-length": len(data), "x-amz-trailer": CRC})


def in_http_chunks(data, fields):
    return b"%x\r\n%s\r\n0\r\n\r\n" % (len(data), data), {**fields, "transfer-encoding": "chunked"}


class Uploads(DepositTest):
    """The store has the default of ten subvolumes."""

    @classmethod
    def setUpClass(cls):
        accounts = file_with("%s %s admin\n%s %s read\nanonymous - write /public/\n" % (*ROOT, *READER))
        cluster = cls.cluster = SecretMasters(["--credentials", accounts, f"--max-value={MAX_VALUE}",
                                               "--s3-domain=s3.example"], start=False)
        for master in cluster.masters:
            master.argv += ["--access-log=changes", "--access-log-dir", cluster.path(master.name + ".access")]
        start_together(cluster.volumes)
        cluster.start_master()

    def setUp(self):
        self.use(self.cluster, account=ROOT)
        self.await_deposits()

    def checksum_of(self, key):
        return self.ok(self.s3.head(key, {"x-amz-checksum-mode": "ENABLED"})).headers.get(CRC)

    def set_quota(self, size):
        def is_counted():
            quotas = self.cluster.admin("/admin/totals?quotas", self.leader)["quotas"]
            return quotas.get(self.bucket[1:]) is not None

        self.ok(self.s3.put(self.bucket, b"<BucketQuota><Bytes>%d</Bytes></BucketQuota>" % size, quota=""))
        wait_for("the leader knows the bucket's size", is_counted)

    def test_objects(self):
        for body in BODY, PART[:MIB - 10], PART:
            with self.subTest(size=len(body)), self.expecting_deposits(adopted=1):
                self.assertEqual(self.ok(self.s3.put(self.object_key, body, FIELDS)).headers["etag"],
                                 etag(body))
                self.assert_object(self.object_key, body, {**FIELDS, "etag": etag(body)})
                self.assertEqual(len(self.cluster.record(self.object_key)["volumes"]), 3)

    def test_names(self):
        for key in self.bucket + "/a b?%+é//", self.bucket + "/" + "long" * 250:
            with self.expecting_deposits(adopted=1):
                self.ok(self.s3.put(key, BODY))
            self.assert_object(key, BODY)
        with self.expecting_deposits(adopted=1):
            self.ok(S3(self.s3.port, ROOT, self.bucket[1:] + ".s3.example").put("/k", BODY))
        self.assert_object(self.object_key, BODY)

    def test_parts(self):
        upload = self.begin_multipart(self.object_key, (), {**FIELDS, "x-amz-checksum-algorithm": "CRC32",
                                                            "x-amz-checksum-type": "FULL_OBJECT"})
        with self.expecting_deposits(adopted=2):
            first = self.s3.put(self.object_key, PART, {CRC: crc32(PART)}, uploadId=upload, partNumber=1)
            last = self.s3.put(self.object_key, *with_trailer(BODY, crc32(BODY)), uploadId=upload,
                               partNumber=2)
            self.assertEqual([self.ok(response).headers[CRC] for response in (first, last)],
                             [crc32(PART), crc32(BODY)])
            self.ok(self.s3.complete(self.object_key, upload, [PART, BODY]))
        self.assert_object(self.object_key, PART + BODY, FIELDS)
        self.assertEqual(self.checksum_of(self.object_key), crc32(PART + BODY))

    def test_the_response_is_the_same_as_the_leaders(self):
        def digest_headers(s3, fields):
            headers = self.ok(s3.put(self.object_key, BODY, fields)).headers
            return {name: value for name, value in headers.items()
                    if name.startswith(("etag", "x-amz-checksum"))}

        for fields, _ in digests(BODY):
            with self.subTest(fields), self.expecting_deposits(adopted=1):
                self.assertEqual(digest_headers(self.s3, fields), digest_headers(self.at_leader(), fields))

    def test_aws_chunked(self):
        framed = with_trailer(BODY, crc32(BODY))
        for key, request in (self.object_key + "1", framed), (self.object_key + "2", in_http_chunks(*framed)):
            with self.expecting_deposits(adopted=1):
                self.assertEqual(self.ok(self.s3.put(key, *request)).headers[CRC], crc32(BODY))
            self.assert_object(key, BODY, {"content-encoding": None})
            self.assertEqual(self.checksum_of(key), crc32(BODY))
        with self.expecting_deposits(adopted=1):
            self.ok(put_in_signed_chunks(Session.of(self.s3), self.object_key, BODY))
        self.assert_object(self.object_key, BODY)

    def test_conditions_that_hold(self):
        with self.expecting_deposits(adopted=2):
            self.ok(self.s3.put(self.object_key, BODY, {"If-None-Match": "*"}))
            self.ok(self.s3.put(self.object_key, BODY + b"2", {"If-Match": etag(BODY)}))
        self.assert_object(self.object_key, BODY + b"2")

    def test_uploads_are_deposited_under_a_quota_with_space(self):
        self.set_quota(100 * MIB)
        self.await_deposits()

    def test_over_an_unlinked_key(self):
        """UNLINK is a soft delete, which hides the object but leaves its files on the disks."""
        self.ok(self.s3.put(self.object_key, b"hidden"))
        self.soon(lambda: self.cluster.request("UNLINK", self.object_key), 204)
        with self.expecting_deposits(adopted=1):
            self.ok(self.s3.put(self.object_key, BODY, {**FIELDS, CRC: crc32(BODY)}))
        self.assert_object(self.object_key, BODY, FIELDS)
        self.assertEqual(self.cluster.record(self.object_key)["generation"], 0)
        self.assertEqual(self.checksum_of(self.object_key), crc32(BODY))

    @needs_replicas("expects no REBALANCE in the log")
    def test_the_access_logs_count_the_body(self):
        with self.expecting_deposits(adopted=1):
            self.ok(self.s3.put(self.object_key, BODY))
        for master in self.cluster.masters:
            line = await_line(master.option("--access-log-dir"), "", bucket=self.bucket[1:], object="k")
            self.assertEqual((line["operation"], line["access_key"], line["status"], line["bytes"]),
                             ("PutObject", "root", 200, len(BODY)))

    def test_other_bodies_are_forwarded(self):
        form = (b'--B\r\nContent-Disposition: form-data; name="key"\r\n\r\nform\r\n--B\r\n'
                b'Content-Disposition: form-data; name="file"; filename="f"\r\n\r\n%s\r\n--B--\r\n' % BODY)
        self.ok(self.s3.put("/public"))

        # A small body, a body of unknown length, a copy and a form are not deposited.
        with self.expecting_deposits():
            self.ok(self.s3.put(self.bucket + "/small", BODY[:-1]))
            self.ok(self.s3.put(self.object_key,
                                *in_http_chunks(BODY, {"x-amz-content-sha256": sha256(BODY)})))
            self.ok(self.s3.copy(self.object_key, self.bucket + "/copy"))
            self.expect(endpoint_of(self.follower).post(
                "/public", form, {"Content-Type": "multipart/form-data; boundary=B"}), 204)
        self.assert_object(self.bucket + "/small", BODY[:-1])
        for key in self.object_key, self.bucket + "/copy", "/public/form":
            self.assert_object(key, BODY)

    def test_refusals_before_the_body(self):
        def refused(status, code, key=self.object_key, body=BODY, fields=None, s3=self.s3, **query):
            with self.subTest(code), s3.begin("PUT", key, body, fields, **query) as connection:
                self.assert_s3_error(connection.answer(), status, code)

        # Each refusal arrives before the body is sent, and leaves the old object in place.
        self.ok(self.s3.put(self.object_key, b"old"))
        with self.expecting_deposits():
            refused(403, "AccessDenied", s3=endpoint_of(self.follower, account=READER))
            refused(404, "NoSuchBucket", "/missing/k")
            refused(404, "NoSuchUpload", uploadId="0" * 32, partNumber=1)
            refused(400, "EntityTooLarge", body=bytes(MAX_VALUE + 1))
            refused(412, "PreconditionFailed", fields={"If-None-Match": "*"})
            refused(412, "PreconditionFailed", fields={"If-Match": etag(b"other")})
            refused(404, "NoSuchKey", self.bucket + "/absent", fields={"If-Match": etag(b"old")})
            self.set_quota(1000)
            refused(403, "QuotaExceeded")
        self.assert_object(self.object_key, b"old")

    def test_refusals_after_the_body(self):
        def refused(status, code, meanwhile, fields=None, **query):
            with self.subTest(code), self.expecting_deposits(discarded=1):
                connection = self.put_all_but_last_byte(self.object_key, BODY, fields, **query)
                meanwhile()
                self.assert_s3_error(self.finish(connection), status, code)

        upload = self.begin_multipart(self.object_key)
        deny = policy(statement("s3:PutObject", f"arn:aws:s3:::{self.bucket[1:]}/*", "Deny", Principal="*"))

        # Each upload is refused because of a change that is made while its body is being sent.
        refused(412, "PreconditionFailed", lambda: self.s3.put(self.object_key, b"first"),
                {"If-None-Match": "*"})
        refused(404, "NoSuchUpload", lambda: self.s3.delete(self.object_key, uploadId=upload),
                uploadId=upload, partNumber=1)
        refused(403, "AccessDenied", lambda: self.s3.put(self.bucket, deny.encode(), policy=""))
        self.expect(self.s3.delete(self.bucket, policy=""), 204)
        refused(403, "QuotaExceeded", lambda: self.set_quota(1000))
        self.assert_object(self.object_key, b"first")

    def test_bad_bodies(self):
        """They leave nothing behind, and the next upload is deposited too."""
        body = PART[:MIB]
        with self.expecting_deposits(adopted=1):
            # A wrong digest, checksum or signature leaves no temporary file.
            for fields, code in digests(b"other"):
                self.assert_s3_error(self.s3.put(self.object_key, body, fields), 400, code)
            self.assert_s3_error(self.s3.put(self.object_key, *with_trailer(body, crc32(b"other"))), 400, "BadDigest")
            self.assert_s3_error(put_in_signed_chunks(Session.of(self.s3), self.object_key, body, "another secret"),
                                 403, "SignatureDoesNotMatch")
            self.await_no_temporary_files()

            # Neither does an abandoned upload.
            with self.put_all_but_last_byte(self.object_key, body):
                wait_for("the upload has begun", lambda: len(temporary_files(self.cluster.volumes)) >= 3)
            self.await_no_temporary_files()

            self.ok(self.s3.put(self.bucket + "/next", BODY))
        self.assertIsNone(self.cluster.record(self.object_key))
        self.assertEqual(files_of(self.cluster, self.object_key), [])

    def upload_across_expiry(self, seconds):
        """Returns the statuses of uploads whose signature, session or retention expires during the body."""
        end = int(time.time()) + seconds
        # A session's token has its format (1), the time at which it ends, and its parent's access key.
        session = forge(self.s3.port, ROOT[1], f"1 {end} root\n")
        lock = {MODE: "GOVERNANCE", UNTIL: time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(end))}
        connections = [self.s3.begin("PUT", "/locked/url", BODY, expires=seconds),
                       session.begin("PUT", "/locked/session", BODY),
                       # A signature's date may be 900 seconds old, so this one expires at `end` too.
                       S3(self.s3.port, ROOT, skew=seconds - 900).begin("PUT", "/locked/date", BODY),
                       self.s3.begin("PUT", "/locked/retention", BODY, lock)]
        wait_for("all of them have expired", lambda: time.time() > end + 2)
        self.assert_s3_error(session.put("/locked/session", BODY), 400, "ExpiredToken")
        return [self.enterContext(connection).send(BODY).answer().status for connection in connections]

    @no_stalls
    def test_expiry_during_the_upload(self):
        self.patiently(lambda: self.s3.put("/locked", None, WITH_LOCK), 200)
        for seconds in 2, 10, 30:  # On a slow machine, they may expire before they have arrived.
            before = count(self.cluster.volumes, "adopted")
            statuses = self.upload_across_expiry(seconds)
            if statuses == [200] * 4:
                break
        self.assertEqual(statuses, [200] * 4)
        self.assertEqual(count(self.cluster.volumes, "adopted") - before, 4 * 3)  # Each has three replicas.

    def test_receipts_that_no_follower_sent(self):
        def send(receipt, signed=True, method="PUT"):
            """Sends the leader a receipt as a follower would, with "S3-" before each header of the client."""
            path, headers = "/admin/deposited" + self.object_key, {"Larder-Receipt": receipt}
            if signed:
                headers.update(SECRET.sign(method, self.leader.address, path, headers))
            wrapped = self.s3.request_head(method, self.object_key, BODY).decode().split("\r\n")[1:-2]
            lines = [f"{method} {path} HTTP/1.1", "Host: " + self.leader.address, "Content-Length: 0",
                     *map(": ".join, headers.items()), *("S3-" + line for line in wrapped), "", ""]
            with Raw(self.leader.port, 60) as connection:
                return connection.send("\r\n".join(lines).encode()).answer()

        self.ok(self.s3.put(self.object_key, b"old"))
        # This receipt is well-formed, but no volume server has a deposit with its ID.
        unknown = json.dumps({"id": "0" * 32, "age_ms": 0, "length": len(BODY),
                              "locations": self.cluster.record(self.object_key)["volumes"]})

        # Unsigned, malformed, misused and unknown receipts are refused, and the object is unchanged.
        self.assertNotIn("x-amz-request-id", self.expect(send(unknown, signed=False), 401, 403, 404).headers)
        self.assertIn("malformed", text(self.expect(send("{}"), 400), "Message"))
        self.assertIn("only an upload", text(self.expect(send(unknown, method="DELETE"), 400), "Message"))
        self.assertIn("HTTP 404", text(self.expect(send(unknown), 503), "Message"))
        self.assert_object(self.object_key, b"old")


class Versions(DepositTest):
    def describe(self, version):
        """Returns all that a client can learn about a version."""
        response = self.ok(self.s3.get("/locked/k", {"x-amz-checksum-mode": "ENABLED"}, versionId=version))
        tags = texts(self.s3.get("/locked/k", tagging="", versionId=version), "TagSet/Tag/Value")
        return {"md5": md5(response.body), "tags": tags,
                **{name: response.headers.get(name)
                   for name in (*FIELDS, MODE, UNTIL, HOLD, CRC, "etag", "last-modified")}}

    def rebuild(self):
        """Replaces the masters with a single one, whose index comes from the volumes."""
        cluster = self.cluster
        self.follower.stop()
        self.leader.stop()
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas=3", "--subvolumes=1",
                           "--volumes", ",".join(cluster.names()), master=False)

        master = Cluster.new_master(cluster, [*SECRET.options, "--s3", str(free_port())])
        cluster.masters.append(master)
        master.start()
        wait_for("the new master is ready", lambda: fetch("GET", master.url + "/admin/ready").status == 200)
        self.s3 = endpoint_of(master)

    def test_events_locks_and_a_rebuild(self):
        receiver = Receiver(self)
        self.use(self.new_masters(master_options=["--webhooks", targets_file(app=receiver)]))
        self.await_deposits()
        self.patiently(lambda: self.s3.put("/locked", None, WITH_LOCK), 200)
        self.ok(self.s3.put("/locked", document(rule("app")), notification=""))
        fields, versions, events = {**FIELDS, MODE: "COMPLIANCE", UNTIL: EARLY, HOLD: "ON"}, {}, []

        # The second version's tags are too large for a file's attributes.
        for body, tags in (BODY, ["small"]), (PART[:MIB + 1], ["v" * 256] * 10):
            framed, framing = with_trailer(body, crc32(body))
            tagging = "&".join(f"{number:0128}={value}" for number, value in enumerate(tags))
            with self.expecting_deposits(adopted=1):
                response = self.s3.put("/locked/k", framed, {**fields, **framing, "x-amz-tagging": tagging})
            version = self.ok(response).headers["x-amz-version-id"]
            description = versions[version] = self.describe(version)
            self.assertEqual(description,
                             {**description, **fields, "md5": md5(body), "tags": tags, CRC: crc32(body)})
            events.append(("ObjectCreated:Put", version, len(body), md5(body)))

        # Each deposit causes one event.
        self.assertEqual([(event.name, event.version, event.object["size"], event.object["eTag"])
                          for event in receiver.wait(2)], events)

        # A rebuild recovers the metadata and the locks of both versions.
        self.verify()
        self.rebuild()
        for version, description in versions.items():
            self.assertEqual(self.describe(version), description)
            self.assert_s3_error(self.s3.delete("/locked/k", versionId=version), 403, "AccessDenied")
