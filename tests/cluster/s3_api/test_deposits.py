"""A follower sends a large upload straight to the volume servers, and clients notice no difference.

Such an upload is a deposit. The follower sends the leader a receipt, and the leader then has the deposit
adopted as the object, or discarded. expecting_deposits() checks how many uploads had each outcome.

`self.s3` is a client of the follower, and BODY has the smallest size that is deposited. finish() completes an
upload from put_all_but_last_byte(). await_deposits() uploads until an upload is deposited.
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

CRC = "x-amz-checksum-crc32"
SHA = "x-amz-checksum-sha256"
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
    body = b"%x\r\n%s\r\n0\r\n%s:%s\r\n\r\n" % (len(data), data, CRC.encode(), checksum.encode())
    headers = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "x-amz-trailer": CRC,
               "content-encoding": "aws-chunked", "x-amz-decoded-content-length": len(data)}
    return body, headers


def in_http_chunks(data, headers):
    """Returns a body with HTTP's chunked encoding, and its headers."""
    body = b"%x\r\n%s\r\n0\r\n\r\n" % (len(data), data)
    return body, {**headers, "transfer-encoding": "chunked"}


class Uploads(DepositTest):
    """The tests share a store with three volumes of ten disks. Each has a new bucket, with an unused
    `object_key`."""

    @classmethod
    def setUpClass(cls):
        accounts = file_with("%s %s admin\n%s %s read\nanonymous - write /public/\n" % (*ROOT, *READER))
        options = ["--credentials", accounts, f"--max-value={MAX_VALUE}", "--s3-domain=s3.example"]
        cluster = SecretMasters(options, start=False)
        cls.cluster = cluster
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
                response = self.ok(self.s3.put(self.object_key, body, FIELDS))

                self.assertEqual(response.headers["etag"], etag(body))
                self.assert_object(self.object_key, body, {**FIELDS, "etag": etag(body)})
                self.assertEqual(len(self.cluster.record(self.object_key)["volumes"]), 3)

    def test_unusual_and_long_keys_are_deposited(self):
        for key in self.bucket + "/a b?%+é//", self.bucket + "/" + "long" * 250:
            with self.expecting_deposits(adopted=1):
                self.ok(self.s3.put(key, BODY))
            self.assert_object(key, BODY)

    def test_an_upload_with_the_bucket_in_the_host_is_deposited(self):
        hosted = S3(self.s3.port, ROOT, host=self.bucket[1:] + ".s3.example")

        with self.expecting_deposits(adopted=1):
            self.ok(hosted.put("/k", BODY))

        self.assert_object(self.bucket + "/k", BODY)

    def test_parts_are_deposited_with_their_checksums(self):
        key = self.object_key
        headers = {**FIELDS, "x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT"}
        upload = self.begin_multipart(key, fields=headers)

        # The first part has its checksum in a header, and the second in a trailer.
        with self.expecting_deposits(adopted=2):
            first = self.ok(self.s3.put(key, PART, {CRC: crc32(PART)}, uploadId=upload, partNumber=1))
            self.assertEqual(first.headers[CRC], crc32(PART))
            second = self.ok(self.s3.put(key, *with_trailer(BODY, crc32(BODY)), uploadId=upload,
                                         partNumber=2))
            self.assertEqual(second.headers[CRC], crc32(BODY))
            self.ok(self.s3.complete(key, upload, [PART, BODY]))

        self.assert_object(key, PART + BODY, FIELDS)
        self.assertEqual(self.checksum_of(key), crc32(PART + BODY))

    def test_the_response_is_the_same_as_the_leaders(self):
        def digests_in(response):
            return {name: value for name, value in response.headers.items()
                    if name.startswith(("etag", "x-amz-checksum"))}

        for headers, _ in digests(BODY):
            with self.subTest(headers), self.expecting_deposits(adopted=1):
                from_follower = self.ok(self.s3.put(self.object_key, BODY, headers))
                from_leader = self.ok(self.at_leader().put(self.object_key, BODY, headers))
                self.assertEqual(digests_in(from_follower), digests_in(from_leader))

    def assert_deposited_without_framing(self, framed_body, headers):
        with self.expecting_deposits(adopted=1):
            response = self.ok(self.s3.put(self.object_key, framed_body, headers))

        self.assertEqual(response.headers[CRC], crc32(BODY))
        self.assert_object(self.object_key, BODY, {"content-encoding": None})
        self.assertEqual(self.checksum_of(self.object_key), crc32(BODY))

    def test_an_aws_chunked_body_is_deposited(self):
        self.assert_deposited_without_framing(*with_trailer(BODY, crc32(BODY)))

    def test_an_aws_chunked_body_in_http_chunks_is_deposited(self):
        body, headers = with_trailer(BODY, crc32(BODY))
        self.assert_deposited_without_framing(*in_http_chunks(body, headers))

    def test_a_body_in_signed_chunks_is_deposited(self):
        with self.expecting_deposits(adopted=1):
            self.ok(put_in_signed_chunks(Session.of(self.s3), self.object_key, BODY))
        self.assert_object(self.object_key, BODY)

    def test_uploads_whose_conditions_hold_are_deposited(self):
        with self.expecting_deposits(adopted=2):
            self.ok(self.s3.put(self.object_key, BODY, {"If-None-Match": "*"}))
            self.ok(self.s3.put(self.object_key, BODY + b"2", {"If-Match": etag(BODY)}))
        self.assert_object(self.object_key, BODY + b"2")

    def test_uploads_are_deposited_under_a_quota_with_space(self):
        self.set_quota(100 * MIB)
        self.await_deposits()

    def test_a_deposit_replaces_an_unlinked_object(self):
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
            directory = master.option("--access-log-dir")
            line = await_line(directory, name="", bucket=self.bucket[1:], object="k")  # in any file
            self.assertEqual(line["operation"], "PutObject")
            self.assertEqual(line["access_key"], "root")
            self.assertEqual(line["status"], 200)
            self.assertEqual(line["bytes"], len(BODY))

    def test_a_small_body_is_forwarded(self):
        with self.expecting_deposits(adopted=0):
            self.ok(self.s3.put(self.object_key, BODY[:-1]))
        self.assert_object(self.object_key, BODY[:-1])

    def test_a_body_of_unknown_length_and_a_copy_are_forwarded(self):
        body, headers = in_http_chunks(BODY, {"x-amz-content-sha256": sha256(BODY)})

        with self.expecting_deposits(adopted=0):
            self.ok(self.s3.put(self.object_key, body, headers))
            self.ok(self.s3.copy(self.object_key, self.bucket + "/copy"))

        self.assert_object(self.object_key, BODY)
        self.assert_object(self.bucket + "/copy", BODY)

    def test_a_form_is_forwarded(self):
        form = (b'--B\r\nContent-Disposition: form-data; name="key"\r\n\r\nform\r\n--B\r\n'
                b'Content-Disposition: form-data; name="file"; filename="f"\r\n\r\n%s\r\n--B--\r\n' % BODY)
        anonymous = endpoint_of(self.follower)
        self.ok(self.s3.put("/public"))  # The credentials file lets anybody write here.

        with self.expecting_deposits(adopted=0):
            response = anonymous.post("/public", form, {"Content-Type": "multipart/form-data; boundary=B"})
            self.expect(response, 204)

        self.assert_object("/public/form", BODY)

    def test_a_refusal_arrives_before_the_body_and_keeps_the_old_object(self):
        def assert_refused(status, code, key=self.object_key, body=BODY, headers=None, s3=self.s3, **query):
            """Sends only the head of a PUT."""
            with self.subTest(code), s3.begin("PUT", key, body, headers, **query) as connection:
                self.assert_s3_error(connection.answer(), status, code)

        self.ok(self.s3.put(self.object_key, b"old"))

        with self.expecting_deposits(adopted=0, discarded=0):
            assert_refused(403, "AccessDenied", s3=endpoint_of(self.follower, account=READER))
            assert_refused(404, "NoSuchBucket", key="/missing/k")
            assert_refused(404, "NoSuchUpload", uploadId="0" * 32, partNumber=1)
            assert_refused(400, "EntityTooLarge", body=bytes(MAX_VALUE + 1))
            assert_refused(412, "PreconditionFailed", headers={"If-None-Match": "*"})
            assert_refused(412, "PreconditionFailed", headers={"If-Match": etag(b"other")})
            assert_refused(404, "NoSuchKey", key=self.bucket + "/absent", headers={"If-Match": etag(b"old")})
            self.set_quota(1000)
            assert_refused(403, "QuotaExceeded")

        self.assert_object(self.object_key, b"old")

    def test_a_change_during_the_body_discards_the_deposit(self):
        key = self.object_key
        upload = self.begin_multipart(key)
        deny = policy(statement("s3:PutObject", f"arn:aws:s3:::{self.bucket[1:]}/*", "Deny", Principal="*"))

        with self.subTest("another client creates the object"), self.expecting_deposits(discarded=1):
            connection = self.put_all_but_last_byte(key, BODY, {"If-None-Match": "*"})
            self.ok(self.s3.put(key, b"first"))
            self.assert_s3_error(self.finish(connection), 412, "PreconditionFailed")

        with self.subTest("the multipart upload is aborted"), self.expecting_deposits(discarded=1):
            connection = self.put_all_but_last_byte(key, BODY, uploadId=upload, partNumber=1)
            self.expect(self.s3.delete(key, uploadId=upload), 204)
            self.assert_s3_error(self.finish(connection), 404, "NoSuchUpload")

        with self.subTest("a policy denies uploads"), self.expecting_deposits(discarded=1):
            connection = self.put_all_but_last_byte(key, BODY)
            self.expect(self.s3.put(self.bucket, deny.encode(), policy=""), 204)
            self.assert_s3_error(self.finish(connection), 403, "AccessDenied")
        self.expect(self.s3.delete(self.bucket, policy=""), 204)

        with self.subTest("the bucket gets a small quota"), self.expecting_deposits(discarded=1):
            connection = self.put_all_but_last_byte(key, BODY)
            self.set_quota(1000)
            self.assert_s3_error(self.finish(connection), 403, "QuotaExceeded")

        self.assert_object(key, b"first")

    def test_a_bad_body_leaves_nothing_and_the_next_upload_is_deposited(self):
        key = self.object_key
        body = PART[:MIB]

        with self.expecting_deposits(adopted=1):
            # A wrong digest, checksum or signature leaves no temporary file.
            for headers, code in digests(b"other"):
                self.assert_s3_error(self.s3.put(key, body, headers), 400, code)
            response = self.s3.put(key, *with_trailer(body, crc32(b"other")))
            self.assert_s3_error(response, 400, "BadDigest")
            response = put_in_signed_chunks(Session.of(self.s3), key, body, "another secret")
            self.assert_s3_error(response, 403, "SignatureDoesNotMatch")
            self.await_no_temporary_files()

            # Neither does an abandoned upload.
            with self.put_all_but_last_byte(key, body):
                wait_for("the upload has begun", lambda: len(temporary_files(self.cluster.volumes)) >= 3)
            self.await_no_temporary_files()

            self.ok(self.s3.put(self.bucket + "/next", BODY))

        self.assertIsNone(self.cluster.record(key))
        self.assertEqual(files_of(self.cluster, key), [])

    def upload_across_expiry(self, seconds):
        """Returns the statuses of four uploads whose URL, session, signature or retention expires after
        `seconds`, which is between the head and the body."""
        end = int(time.time()) + seconds
        # A session's token has its format (1), the time at which it ends, and its parent's access key.
        session = forge(self.s3.port, ROOT[1], f"1 {end} root\n")
        # A signature's date may be 900 seconds old, so this client's signature expires at `end` too.
        late_client = S3(self.s3.port, ROOT, skew=seconds - 900)
        lock = {MODE: "GOVERNANCE", UNTIL: time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(end))}
        connections = [self.s3.begin("PUT", "/locked/url", BODY, expires=seconds),
                       session.begin("PUT", "/locked/session", BODY),
                       late_client.begin("PUT", "/locked/date", BODY),
                       self.s3.begin("PUT", "/locked/retention", BODY, lock)]

        wait_for("all of them have expired", lambda: time.time() > end + 2)
        self.assert_s3_error(session.put("/locked/session", BODY), 400, "ExpiredToken")

        statuses = []
        for connection in connections:
            self.addCleanup(connection.close)
            connection.send(BODY)
            statuses.append(connection.answer().status)
        return statuses

    @no_stalls
    def test_an_expiry_during_the_body_does_not_fail_the_deposit(self):
        self.patiently(lambda: self.s3.put("/locked", None, WITH_LOCK), 200)
        uploads = 4

        for seconds in 2, 10, 30:  # On a slow machine, they may expire before they have arrived.
            before = count(self.cluster.volumes, "adopted")
            statuses = self.upload_across_expiry(seconds)
            if statuses == [200] * uploads:
                break

        self.assertEqual(statuses, [200] * uploads)
        self.assertEqual(count(self.cluster.volumes, "adopted") - before, uploads * self.cluster.replicas)

    def send_receipt(self, receipt, signed=True, method="PUT"):
        """Sends the leader a receipt as a follower would, with "S3-" before each header of the client."""
        path = "/admin/deposited" + self.object_key
        headers = {"Larder-Receipt": receipt}
        if signed:
            headers.update(SECRET.sign(method, self.leader.address, path, headers))
        client_head = self.s3.request_head(method, self.object_key, BODY).decode()
        _request_line, *client_headers = client_head.removesuffix("\r\n\r\n").split("\r\n")

        lines = [f"{method} {path} HTTP/1.1", "Host: " + self.leader.address, "Content-Length: 0"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        lines += ["S3-" + line for line in client_headers]
        with Raw(self.leader.port, timeout=60) as connection:
            connection.send("\r\n".join(lines).encode() + b"\r\n\r\n")
            return connection.answer()

    def test_a_receipt_that_no_follower_sent_is_refused(self):
        self.ok(self.s3.put(self.object_key, b"old"))
        # This receipt is well-formed, but no volume server has a deposit with its ID.
        unknown = json.dumps({"id": "0" * 32, "age_ms": 0, "length": len(BODY),
                              "locations": self.cluster.record(self.object_key)["volumes"]})

        unsigned = self.expect(self.send_receipt(unknown, signed=False), 401, 403, 404)
        self.assertNotIn("x-amz-request-id", unsigned.headers)  # It has not reached the S3 endpoint.

        malformed = self.expect(self.send_receipt("{}"), 400)
        self.assertIn("malformed", text(malformed, "Message"))

        for_a_delete = self.expect(self.send_receipt(unknown, method="DELETE"), 400)
        self.assertIn("only an upload", text(for_a_delete, "Message"))

        without_a_deposit = self.expect(self.send_receipt(unknown), 503)
        self.assertIn("HTTP 404", text(without_a_deposit, "Message"))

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

    def test_a_deposited_version_causes_an_event_and_keeps_its_lock_after_a_rebuild(self):
        receiver = Receiver(self)
        self.use(self.new_masters(master_options=["--webhooks", targets_file(app=receiver)]))
        self.await_deposits()
        self.patiently(lambda: self.s3.put("/locked", None, WITH_LOCK), 200)
        self.ok(self.s3.put("/locked", document(rule("app")), notification=""))
        headers = {**FIELDS, MODE: "COMPLIANCE", UNTIL: EARLY, HOLD: "ON"}
        versions = {}
        expected_events = []

        # The second version's tags are too large for a file's attributes.
        for body, tags in (BODY, ["small"]), (PART[:MIB + 1], ["v" * 256] * 10):
            framed, framing = with_trailer(body, crc32(body))
            tagging = "&".join(f"{number:0128}={value}" for number, value in enumerate(tags))
            with self.expecting_deposits(adopted=1):
                response = self.s3.put("/locked/k", framed, {**headers, **framing, "x-amz-tagging": tagging})

            version = self.ok(response).headers["x-amz-version-id"]
            versions[version] = self.describe(version)
            expected = {**headers, "md5": md5(body), "tags": tags, CRC: crc32(body)}
            for name, value in expected.items():
                self.assertEqual(versions[version][name], value, name)
            expected_events.append({"name": "ObjectCreated:Put", "version": version,
                                    "size": len(body), "etag": md5(body)})

        # Each deposit causes one event.
        events = [{"name": event.name, "version": event.version,
                   "size": event.object["size"], "etag": event.object["eTag"]} for event in receiver.wait(2)]
        self.assertEqual(events, expected_events)

        # A rebuild recovers the metadata and the locks of both versions.
        self.verify()
        self.rebuild()
        for version, description in versions.items():
            self.assertEqual(self.describe(version), description)
            self.assert_s3_error(self.s3.delete("/locked/k", versionId=version), 403, "AccessDenied")
