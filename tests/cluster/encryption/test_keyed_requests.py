"""S3 requests with an encryption key (SSE-C), at a single master, through a follower and across shards.

A request sends its encryption key in three headers, which for the source of a copy have other names. Objects
are encrypted in frames of FRAME_TEXT bytes. A follower deposits a large upload: it sends the body straight to
the volume servers, as temporary files. The leader then has the volume servers adopt those files as replicas.
"""
import hashlib
import json
import pathlib
import re
import zlib

from access import file_with
from certificates import Authority
from client_keys import FRAME_TEXT, KEY, OTHER_KEY, encryption_that_blocks, sse_c_headers
from depositing import BODY, DepositTest
from harness import Cluster, Raw
from lifecycles import PAST, SHORT_DAY, LifecycleTest, rule as lifecycle_rule
from namespaces import SWITCH_HOST, NetworkTest
from receivers import Receiver, document, rule, targets_file
from s3 import PART, S3, S3Test, b64, endpoint_of, etag, files_of, text, texts, with_endpoint
from s3_stores import DEFAULT_ENCRYPTION, ROOT, ShardedS3Test
from waiting import wait_for

SSE = "x-amz-server-side-encryption"
ALGORITHM = SSE + "-customer-algorithm"
KEY_HEADER = SSE + "-customer-key"
KEY_MD5 = SSE + "-customer-key-md5"
CRC = "x-amz-checksum-crc32"
ORIGIN = "https://app.example"


def crc32(data):
    return b64(zlib.crc32(data).to_bytes(4, "big"))


def key_headers(key, source=False):
    """Returns the headers that send this encryption key, or none if it is None."""
    return sse_c_headers(key, source) if key else {}


class KeyedTest(S3Test):
    def expect_key(self, response, key=KEY, status=200):
        """Checks that the response confirms the encryption key without repeating it, and returns the
        response. If `key` is None, the response must not mention any encryption."""
        self.expect(response, status)
        expected = key_headers(key)
        expected.pop(KEY_HEADER, None)
        found = {name: value for name, value in response.headers.items() if name.startswith(SSE)}
        self.assertEqual(found, expected)
        return response

    def assert_reads(self, path, body, key=KEY, **query):
        response = self.s3.get(path, key_headers(key), **query)
        self.expect_key(response, key)
        self.assertTrue(response.body == body)

    def wait_until_keys_work(self, path):
        """Waits until encrypted uploads are accepted. This leaves an empty encrypted object at `path`."""
        wait_for("the store accepts keys", lambda: self.s3.put(path, b"", sse_c_headers()).status == 200)

    def create_upload(self, path, key=KEY, headers=None):
        response = self.s3.post(path, None, {**key_headers(key), **(headers or {})}, uploads="")
        return text(self.expect_key(response, key), "UploadId")

    def send_parts(self, path, upload, parts):
        for number, part in enumerate(parts, 1):
            self.expect_key(self.s3.put(path, part, {**sse_c_headers(), CRC: crc32(part)}, uploadId=upload,
                                        partNumber=number))

    def complete(self, path, upload, headers=None):
        """Completes the upload with all parts that the store lists, and returns the response."""
        etags = texts(self.ok(self.s3.get(path, uploadId=upload)), "Part/ETag")
        parts = "".join("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>" % pair
                        for pair in enumerate(etags, 1))
        body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        return self.s3.post(path, body, headers, uploadId=upload)

    def post_form(self, path, fields, headers=None, **query):
        """Uploads the text "from a form" as a browser would, without a signature."""
        fields = {"key": path[len(self.bucket) + 1:], **fields, "file": "from a form"}
        body = "".join('--B\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n' % field
                       for field in fields.items()) + "--B--\r\n"
        headers = {"Content-Type": "multipart/form-data; boundary=B", **(headers or {})}
        return S3(self.s3.port, tls=self.s3.tls).post(self.bucket, body.encode(), headers, **query)

    def block_encryption(self, kind):
        return self.s3.put(self.bucket, encryption_that_blocks(kind), encryption="")

    def check_copies(self, source, target, *, old_key, new_key):
        """Stores BODY at `source`, and copies it in every way. A key of None means no encryption."""
        self.expect_key(self.s3.put(source, BODY, key_headers(old_key)), old_key)
        headers = {**key_headers(old_key, source=True), **key_headers(new_key)}

        # A range that spans two frames is copied to a part.
        upload = self.create_upload(target, new_key)
        ranged = {**headers, "x-amz-copy-source-range": "bytes=9-99999"}
        self.expect_key(self.s3.copy(source, target, ranged, uploadId=upload, partNumber=1), new_key)
        self.expect_key(self.complete(target, upload, key_headers(new_key)), new_key)
        self.assert_reads(target, BODY[9:100000], new_key)

        # The object is copied to another name, and then onto itself.
        for path in target, source:
            self.expect_key(self.s3.copy(source, path, headers), new_key)
            self.assert_reads(path, BODY, new_key)

    def check_form_and_copies(self, source, target):
        self.expect_key(self.post_form(target, sse_c_headers()), status=204)
        self.assert_reads(target, b"from a form")

        self.check_copies(source, target, old_key=None, new_key=KEY)
        self.check_copies(source, target, old_key=KEY, new_key=None)
        self.check_copies(source, target, old_key=KEY, new_key=KEY)
        self.check_copies(source, target, old_key=KEY, new_key=OTHER_KEY)


class OneMaster(KeyedTest, LifecycleTest):
    """Each test has a new bucket, in which `self.object_key` is an empty encrypted object named "k"."""

    @classmethod
    def setUpClass(cls):
        accounts = file_with("%s %s admin\nanonymous - write\n" % ROOT)
        cluster = Cluster(**with_endpoint("--client-keys", "--credentials", accounts, "--cors", ORIGIN,
                                          *SHORT_DAY, volumes=1, start=False))
        cls.cluster = cluster
        cluster.master.argv += ["--access-log=all", "--access-log-dir", cluster.path("access")]
        cluster.volumes[0].start()
        cluster.start_master()

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=ROOT)
        self.object_key = self.bucket + "/k"
        self.wait_until_keys_work(self.object_key)

    def test_reads(self):
        s3 = self.s3
        key = self.object_key

        # setUp() has stored an empty object.
        self.assert_s3_error(s3.get(key, {**sse_c_headers(), "Range": "bytes=0-"}), 416, "InvalidRange")

        # Digests are verified against the plaintext, but the ETag does not reveal its MD5.
        digests = {"Content-MD5": b64(hashlib.md5(BODY).digest()), CRC: crc32(BODY)}
        stored = self.expect_key(s3.put(key, BODY, {**sse_c_headers(), **digests})).headers
        self.assertEqual(stored[CRC], crc32(BODY))
        self.assertNotEqual(stored["etag"], etag(BODY))
        for name, value in digests.items():
            self.assert_s3_error(s3.put(key, b"other", {**sse_c_headers(), name: value}), 400, "BadDigest")

        # HEAD reports the size of the plaintext, and no internal header.
        head = self.expect_key(s3.head(key, {**sse_c_headers(), "Origin": ORIGIN})).headers
        self.assertEqual(head["etag"], stored["etag"])
        self.assertEqual(int(head["content-length"]), len(BODY))
        self.assertIn(KEY_MD5, head["access-control-expose-headers"].lower())
        self.assertNotIn("larder-encrypted", head)

        # Ranges refer to the plaintext, even across frames.
        first_bytes = {f"bytes={FRAME_TEXT - 1}-": FRAME_TEXT - 1, "bytes=-1": len(BODY) - 1}
        for byte_range, first in first_bytes.items():
            response = s3.get(key, {**sse_c_headers(), "Range": byte_range})
            self.expect_key(response, status=206)
            self.assertEqual(response.headers["content-range"], f"bytes {first}-{len(BODY) - 1}/{len(BODY)}")
            self.assertTrue(response.body == BODY[first:])
        beyond = self.expect(s3.get(key, {**sse_c_headers(), "Range": f"bytes={len(BODY)}-"}), 416)
        self.assertEqual(text(beyond, "ActualObjectSize"), str(len(BODY)))

        # Part numbers, conditions and tagging work as they do for other objects.
        self.assertTrue(s3.get(key, sse_c_headers(), partNumber=1).body == BODY)
        self.expect(s3.get(key, {**sse_c_headers(), "If-None-Match": stored["etag"]}), 304)
        self.ok(s3.put(key, b"<Tagging><TagSet/></Tagging>", tagging=""))
        self.assert_reads(key, BODY)

    def assert_reads_refused(self, *, stored_key, sent_key, status, code):
        """Stores an object with one key. GET, HEAD, GetObjectAttributes and a copy must refuse the other."""
        path = self.object_key
        self.ok(self.s3.put(path, b"v", key_headers(stored_key)))
        headers = key_headers(sent_key)

        self.assert_s3_error(self.s3.get(path, headers), status, code)
        head = self.s3.head(path, {**headers, "If-None-Match": "*"})
        self.expect_key(head, key=None, status=status)
        attributes = self.s3.get(path, {**headers, "x-amz-object-attributes": "ETag"}, attributes="")
        self.assert_s3_error(attributes, status, code)
        copy = self.s3.copy(path, path + "2", key_headers(sent_key, source=True))
        self.assert_s3_error(copy, status, code)

    def test_a_read_without_the_key_is_refused(self):
        self.assert_reads_refused(stored_key=KEY, sent_key=None, status=400, code="InvalidRequest")

    def test_a_read_of_a_plain_object_with_a_key_is_refused(self):
        self.assert_reads_refused(stored_key=None, sent_key=KEY, status=400, code="InvalidRequest")

    def test_a_read_with_a_wrong_key_is_refused(self):
        self.assert_reads_refused(stored_key=KEY, sent_key=OTHER_KEY, status=403, code="AccessDenied")

    def test_a_part_needs_the_key_of_its_upload(self):
        path = self.object_key
        for upload_key, sent_key in (KEY, None), (None, KEY), (KEY, OTHER_KEY):
            with self.subTest(upload_key=upload_key, sent_key=sent_key):
                upload = self.create_upload(path, upload_key)

                response = self.s3.put(path, b"v", key_headers(sent_key), uploadId=upload, partNumber=1)

                self.assert_s3_error(response, 400, "InvalidRequest")
                self.ok(self.s3.put(path, b"v", key_headers(upload_key), uploadId=upload, partNumber=1))

    def test_an_upload_is_neither_listed_nor_completed_with_another_key(self):
        path = self.object_key
        for upload_key, sent_key in (None, KEY), (KEY, OTHER_KEY):
            with self.subTest(upload_key=upload_key, sent_key=sent_key):
                upload = self.create_upload(path, upload_key)
                self.ok(self.s3.put(path, b"v", key_headers(upload_key), uploadId=upload, partNumber=1))

                listing = self.s3.get(path, sse_c_headers(sent_key), uploadId=upload)
                self.assert_s3_error(listing, 400, "InvalidRequest")
                completion = self.complete(path, upload, sse_c_headers(sent_key))
                self.assert_s3_error(completion, 400, "InvalidRequest")

    def test_forms_and_copies(self):
        self.check_form_and_copies(self.object_key, self.object_key + "2")

    def upload_and_list_parts(self, parts, headers=None):
        """Begins an upload with these headers and parts, checks its listing, and returns its ID."""
        upload = self.create_upload(self.object_key, headers=headers)
        self.send_parts(self.object_key, upload, parts)

        # Parts are listed with their plaintext sizes, but with their checksums only for the encryption key.
        without_key = self.ok(self.s3.get(self.object_key, uploadId=upload))
        with_key = self.ok(self.s3.get(self.object_key, sse_c_headers(), uploadId=upload))
        for listing in without_key, with_key:
            self.assertEqual(texts(listing, "Part/Size"), [str(len(part)) for part in parts])
        self.assertEqual(texts(without_key, "Part/ChecksumCRC32"), [])
        self.assertEqual(texts(with_key, "Part/ChecksumCRC32"), [crc32(part) for part in parts])
        return upload

    def test_multipart_uploads(self):
        key = self.object_key
        parts = [PART, b"end"]
        body = PART + b"end"
        full_checksum = {"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT"}

        # A completion needs no encryption key, but then reports no checksum, even if the upload has one.
        for headers in {}, full_checksum:
            upload = self.upload_and_list_parts(parts, headers)
            completion = self.ok(self.complete(key, upload))
            self.assertIsNone(text(completion, "ChecksumCRC32"))
            self.assert_reads(key, body)

        # A checksum in the completion needs the encryption key, and is then verified and reported.
        upload = self.upload_and_list_parts(parts, full_checksum)
        without_key = self.complete(key, upload, {CRC: crc32(body)})
        self.assert_s3_error(without_key, 400, "InvalidRequest")
        with_wrong_checksum = self.complete(key, upload, {**sse_c_headers(), CRC: crc32(PART)})
        self.assert_s3_error(with_wrong_checksum, 400, "BadDigest")
        completion = self.ok(self.complete(key, upload, {**sse_c_headers(), CRC: crc32(body)}))
        self.assertEqual(text(completion, "ChecksumCRC32"), crc32(body))
        self.assert_reads(key, body)

        # The completed object still knows its parts.
        second = self.expect_key(self.s3.get(key, sse_c_headers(), partNumber=2), status=206)
        self.assertEqual(second.body, b"end")
        self.assertEqual(second.headers["x-amz-mp-parts-count"], "2")
        headers = {**sse_c_headers(), "x-amz-object-attributes": "ObjectSize,ObjectParts"}
        attributes = self.s3.get(key, headers, attributes="")
        self.assertEqual(text(attributes, "ObjectSize"), str(len(body)))
        self.assertEqual(text(attributes, "ObjectParts/PartsCount"), "2")

    def test_a_completion_can_be_repeated_but_only_with_the_right_key(self):
        # The upload asks for checksums, but the client sends none for its part.
        upload = self.create_upload(self.object_key, headers={"x-amz-checksum-algorithm": "CRC32"})
        part = self.ok(self.s3.put(self.object_key, b"v", sse_c_headers(), uploadId=upload, partNumber=1))
        etag = part.headers["etag"]
        body = (f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
                "</CompleteMultipartUpload>").encode()

        self.ok(self.s3.post(self.object_key, body, sse_c_headers(KEY), uploadId=upload))
        self.ok(self.s3.post(self.object_key, body, sse_c_headers(KEY), uploadId=upload))
        self.expect(self.s3.post(self.object_key, body, sse_c_headers(OTHER_KEY), uploadId=upload), 403)

        self.assert_reads(self.object_key, b"v")

    def test_each_version_keeps_its_key(self):
        self.versioning()
        old = self.put("k", b"old", sse_c_headers())  # put() returns the version's ID.
        self.put("k", b"newer", sse_c_headers(OTHER_KEY))
        self.assert_reads(self.object_key, b"old", versionId=old)
        self.assert_s3_error(self.s3.get(self.object_key, sse_c_headers()), 403, "AccessDenied")

        # The versions are listed with their plain sizes. The empty one is from setUp().
        self.assertEqual(self.listed("Version/Size"), ["5", "3", "0"])

        # After a delete, a copy of the old version brings the object back.
        self.expect(self.s3.delete(self.object_key), 204)
        self.assert_s3_error(self.s3.get(self.object_key, sse_c_headers()), 404, "NoSuchKey")
        source = {"x-amz-copy-source": f"{self.object_key}?versionId={old}", **sse_c_headers(source=True)}
        self.put("k", None, {**source, **sse_c_headers()})
        self.assert_reads(self.object_key, b"old")

    def test_a_presigned_url_may_have_the_key_in_its_query(self):
        cases = {
            "only headers": [],
            "algorithm in the query": [ALGORITHM],
            "algorithm and key in the query": [ALGORITHM, KEY_HEADER],
            "only the query": [ALGORITHM, KEY_HEADER, KEY_MD5],
        }
        for case, names_in_query in cases.items():
            with self.subTest(case):
                headers = sse_c_headers()
                query = {}
                for name in names_in_query:
                    query[name] = headers.pop(name)
                body = case.encode()

                # With `expires`, the client presigns the request.
                self.expect_key(self.s3.put(self.object_key, body, headers, expires=60, **query))

                response = self.ok(self.s3.get(self.object_key, headers, expires=60, **query))
                self.assertEqual(response.body, body)
                self.assert_s3_error(self.s3.get(self.object_key, expires=60), 400, "InvalidRequest")

    def access_log(self):
        files = pathlib.Path(self.cluster.path("access")).rglob("*")
        return "".join(file.read_text() for file in files if file.is_file())

    def test_a_refusal_stores_nothing_and_quotes_no_key(self):
        s3 = self.s3
        key = self.bucket + "/refused"
        stranger = endpoint_of(self.cluster.master, account=(ROOT[0], "another-secret"))
        responses = []

        def refused(response, status, code):
            self.assert_s3_error(response, status, code)
            responses.append(response)

        # A presigned request has an algorithm in its query, but no encryption key.
        refused(s3.put(key, b"v", expires=60, **{ALGORITHM: "AES256"}), 400, "InvalidArgument")

        # Two kinds of encryption are requested at once.
        refused(s3.put(key, b"v", {**sse_c_headers(), SSE: "AES256"}), 400, "InvalidArgument")
        refused(s3.put(key, b"v", {**sse_c_headers(), SSE: "aws:kms"}), 501, "NotImplemented")

        # The encryption key is in the wrong header, in a misspelled header, and in that of a copy's source.
        refused(s3.put(key, b"v", {**sse_c_headers(), ALGORITHM: b64(KEY)}),
                400, "InvalidEncryptionAlgorithmError")
        refused(s3.put(key, b"v", {KEY_HEADER + "s": b64(KEY)}), 501, "NotImplemented")
        refused(s3.put(key, b"v", sse_c_headers(source=True)), 501, "NotImplemented")

        # The signature is wrong. The encryption key is in the headers, and then in a presigned query.
        refused(stranger.put(key, b"v", sse_c_headers()), 403, "SignatureDoesNotMatch")
        refused(stranger.put(key, b"v", expires=60, **sse_c_headers()), 403, "SignatureDoesNotMatch")

        # A form has the encryption key in its headers or its query, instead of its fields.
        refused(self.post_form(key, fields={}, headers=sse_c_headers()), 400, "InvalidArgument")
        refused(self.post_form(key, fields={}, **sse_c_headers()), 501, "NotImplemented")

        # A form violates its policy, which contains the encryption key or its MD5.
        secrets = {name: sse_c_headers()[name] for name in (KEY_HEADER, KEY_MD5)}
        for name, secret in secrets.items():
            policy = json.dumps({"expiration": "2100-01-01T00:00:00Z", "conditions": [{name: secret}]})
            refused(self.post_form(key, fields={"policy": b64(policy.encode())}), 403, "AccessDenied")

        # Nothing was stored.
        last_request_id = self.expect(s3.head(key), 404).headers["x-amz-request-id"]

        # Neither the logs nor the responses have a secret. The search uses its longest run of letters and
        # digits, which no escaping would change.
        wait_for("the access log is written", lambda: last_request_id in self.access_log())
        seen = self.access_log() + self.cluster.master.log_text()
        seen += str([(response.headers, response.body) for response in responses])
        for secret in secrets.values():
            longest_run = max(re.findall(r"\w+", secret), key=len)
            self.assertNotIn(longest_run, seen)

    def test_a_bucket_blocks_only_new_encrypted_objects(self):
        s3 = self.s3
        key = self.object_key
        upload = self.create_upload(key)
        self.ok(self.block_encryption(b"SSE-C"))
        self.assertIn(b"SSE-C", self.ok(s3.get(self.bucket, encryption="")).body)

        # The existing encrypted object can be copied to a plain object.
        self.ok(s3.copy(key, key + "2", sse_c_headers(source=True)))

        # Every kind of encrypted write is refused, even a part of the upload that began earlier.
        for response in (s3.put(key, b"v", sse_c_headers()),
                         s3.copy(key + "2", key, sse_c_headers()),
                         self.post_form(key, sse_c_headers()),
                         s3.post(key, None, sse_c_headers(), uploads=""),
                         s3.put(key, b"v", sse_c_headers(), uploadId=upload, partNumber=1)):
            self.assert_s3_error(response, 403, "AccessDenied")
        self.assert_reads(key, b"")  # The object from setUp() is still readable.

        self.ok(self.block_encryption(b"NONE"))
        self.expect_key(s3.put(key, b"v", sse_c_headers()))

    def test_a_policy_demands_a_key(self):
        denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
                  "Resource": f"arn:aws:s3:::{self.bucket[1:]}/*",
                  "Condition": {"Null": {"s3:" + ALGORITHM: True}}}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": denial}).encode(), policy=""), 204)

        self.assert_s3_error(self.s3.put(self.object_key, b"v"), 403, "AccessDenied")
        self.assert_s3_error(self.s3.post(self.object_key, uploads=""), 403, "AccessDenied")

        # An encrypted upload is allowed, although its completion has no encryption key.
        upload = self.create_upload(self.object_key)
        self.send_parts(self.object_key, upload, [b"v"])
        self.ok(self.complete(self.object_key, upload))
        self.assert_reads(self.object_key, b"v")

    def test_lifecycle_rules_see_the_plain_size(self):
        self.put("four", b"1234", sse_c_headers())
        self.put("three", b"123", sse_c_headers())
        self.set_rules(lifecycle_rule(PAST, terms="<ObjectSizeLessThan>4</ObjectSizeLessThan>"))
        self.wait_listed(["four"])  # The rule has expired only the smaller object.


class OtherStores(KeyedTest, ShardedS3Test):
    def test_a_store_without_the_option_refuses_keys_and_names_the_option(self):
        self.start_s3_store(volumes=1)

        upload = self.s3.put(self.bucket + "/k", b"v", sse_c_headers())
        unblocking = self.block_encryption(b"NONE")

        for response in upload, unblocking:
            self.assert_s3_error(response, 501, "NotImplemented")
            self.assertIn("--client-keys", text(response, "Message"))

    def test_a_key_overrides_default_encryption(self):
        self.start_s3_store("--client-keys", volumes=1, volume_options=["--encrypted-disks"])
        self.wait_until_keys_work(self.bucket + "/k")
        self.ok(self.s3.put(self.bucket, DEFAULT_ENCRYPTION, encryption=""))
        self.expect_key(self.s3.put(self.bucket + "/k", b"v", sse_c_headers()))
        self.assert_reads(self.bucket + "/k", b"v")

    def test_forms_and_copies_work_across_shards(self):
        store = self.sharded(1, "--client-keys")
        store.join(["--client-keys"])
        here = next(self.keys_at(1, names=[1, 2]))  # The client is connected to shard 1.
        there = next(self.keys_at(2, names=[1, 2]))
        self.wait_until_keys_work(here)
        self.wait_until_keys_work(there)
        self.check_form_and_copies(here, there)
        self.check_form_and_copies(there, here)


class Follower(KeyedTest, DepositTest):
    def test_a_follower_deposits_and_forwards_encrypted_writes(self):
        receiver = Receiver(self)
        options = ["--client-keys", "--webhooks", targets_file(app=receiver)]
        self.use(self.new_masters(master_options=options, subvolumes=2))
        self.await_deposits()
        self.wait_until_keys_work(self.object_key)
        self.ok(self.s3.put(self.bucket, document(rule("app")), notification=""))

        # The follower deposits an encrypted object, and verifies its digests.
        with self.expecting_deposits(adopted=1):
            digests = {"Content-MD5": b64(hashlib.md5(BODY).digest()), CRC: crc32(BODY)}
            self.expect_key(self.s3.put(self.object_key, BODY, {**sse_c_headers(), **digests}))
        wrong_md5 = {**sse_c_headers(), "Content-MD5": b64(bytes(16))}
        self.assert_s3_error(self.s3.put(self.object_key, BODY, wrong_md5), 400, "BadDigest")
        self.assert_reads(self.object_key, BODY)

        # It also deposits encrypted parts.
        upload = self.create_upload(self.object_key + "2")
        with self.expecting_deposits(adopted=2):
            self.send_parts(self.object_key + "2", upload, [PART, BODY])
        self.ok(self.complete(self.object_key + "2", upload))
        self.assert_reads(self.object_key + "2", PART + BODY)

        # No replica contains plaintext, and the events report the sizes of the plaintext.
        for key in self.object_key, self.object_key + "2":
            replicas = files_of(self.cluster, key)
            self.assertTrue(replicas)
            for replica in replicas:
                self.assertFalse(BODY[:32] in pathlib.Path(replica).read_bytes(), replica)
        self.assertEqual([event.object["size"] for event in receiver.wait(2)], [len(BODY), len(PART + BODY)])

        self.check_form_and_copies(self.object_key, self.object_key + "2")

    def test_a_follower_does_the_same_with_tls(self):
        tls = Authority().options()
        self.use(self.new_masters(master_options=["--client-keys", *tls], volume_options=tls), tls=True)
        self.await_deposits()
        self.wait_until_keys_work(self.object_key)
        with self.expecting_deposits(adopted=1):
            self.expect_key(self.s3.put(self.object_key, BODY, sse_c_headers()))
        self.assert_reads(self.object_key, BODY)
        self.check_form_and_copies(self.object_key, self.object_key + "2")


class WithoutTls(NetworkTest, KeyedTest, ShardedS3Test):
    HOST = SWITCH_HOST

    def get_over_network(self, *, trusted_proxy, forwarded_proto):
        """Starts a store, and returns its response to a GET with an encryption key that comes from HOST."""
        self.start_s3_store("--client-keys", "--listen=0.0.0.0", "--trusted-proxy", trusted_proxy, volumes=1)
        self.wait_until_keys_work(self.bucket + "/k")
        headers = {**sse_c_headers(), "X-Forwarded-Proto": forwarded_proto}
        request = self.s3.request_head("GET", self.bucket + "/k", fields=headers)
        with Raw(self.s3.port, host=self.HOST) as connection:
            return connection.send(request).answer()

    def test_a_key_is_refused_if_an_untrusted_client_claims_https(self):
        response = self.get_over_network(trusted_proxy="10.9.0.1", forwarded_proto="https")

        self.expect(response, 400)
        self.assertIn(b"without TLS", response.body)

    def test_a_key_is_refused_if_the_trusted_proxy_reports_http(self):
        response = self.get_over_network(trusted_proxy=self.HOST, forwarded_proto="http")

        self.expect(response, 400)
        self.assertIn(b"without TLS", response.body)

    def test_a_key_is_accepted_if_the_trusted_proxy_reports_https(self):
        response = self.get_over_network(trusted_proxy=self.HOST, forwarded_proto="https")

        self.expect(response, 200)
        self.assertNotIn(b"without TLS", response.body)

    def test_a_key_is_not_forwarded(self):
        store = self.sharded(1, "--client-keys")

        # The second shard has no TLS and no loopback address, so a key would cross the network in the clear.
        shard = store.new_shard(["--client-keys", "--listen=0.0.0.0"])
        shard.argv += ["--advertise", f"{self.HOST}:{shard.port}"]
        shard.start()
        store.wait_settled()
        there = next(self.keys_at(2, names=[1, 2]))
        self.ok(self.s3.put(there, b"v"))  # A request without an encryption key is forwarded.

        for response in (self.s3.put(there, b"v", sse_c_headers()),
                         self.s3.copy(there, there, sse_c_headers(source=True)),
                         self.s3.delete(there, sse_c_headers())):
            self.assert_s3_error(response, 400, "InvalidRequest")
            self.assertIn("cannot be forwarded", text(response, "Message"))
