"""S3 requests with an encryption key (SSE-C), at a single master, through a follower and across shards.

sse_c_headers() returns the three headers that send an encryption key, or with source=True the key of a copy's source.
Objects are encrypted in frames of FRAME_TEXT bytes. A follower deposits a large upload: it sends the body
straight to the volume servers, as temporary files. The leader then has the volume servers adopt those files
as replicas. expecting_deposits() checks how many uploads were adopted.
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
from namespaces import NetworkTest
from receivers import Receiver, document, rule, targets_file
from s3 import PART, S3, S3Test, b64, endpoint_of, etag, files_of, text, texts, with_endpoint
from s3_stores import DEFAULT_ENCRYPTION, ROOT, ShardedS3Test
from waiting import wait_for

SSE, CRC = "x-amz-server-side-encryption", "x-amz-checksum-crc32"
ALGORITHM, KEY_HEADER, KEY_MD5 = sse_c_headers()
ORIGIN = "https://app.example"


def crc32(data):
    return b64(zlib.crc32(data).to_bytes(4, "big"))


def key_headers(key, source=False):
    """Returns the headers that send this encryption key, or none if it is None."""
    return sse_c_headers(key, source) if key else {}


class KeyedTest(S3Test):
    def expect_key(self, response, key=KEY, status=200):
        """Checks that the response confirms the encryption key, without repeating it, and returns it."""
        headers = self.expect(response, status).headers
        self.assertEqual({name: value for name, value in headers.items() if name.startswith(SSE)},
                         {name: value for name, value in key_headers(key).items() if name != KEY_HEADER})
        return response

    def assert_reads(self, path, body, key=KEY, **query):
        self.assertTrue(self.expect_key(self.s3.get(path, key_headers(key), **query), key).body == body)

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
        etags = texts(self.ok(self.s3.get(path, uploadId=upload)), "Part/ETag")
        parts = "".join("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>" % pair
                        for pair in enumerate(etags, 1))
        body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        return self.s3.post(path, body, headers, uploadId=upload)

    def post_form(self, path, fields, headers=None, **query):
        fields = {"key": path[len(self.bucket) + 1:], **fields, "file": "from a form"}
        body = "".join('--B\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n' % field
                       for field in fields.items()) + "--B--\r\n"
        headers = {"Content-Type": "multipart/form-data; boundary=B", **(headers or {})}
        return S3(self.s3.port, tls=self.s3.tls).post(self.bucket, body.encode(), headers, **query)

    def block_encryption(self, kind):
        return self.s3.put(self.bucket, encryption_that_blocks(kind), encryption="")

    def check_writes(self, source, target):
        """Writes with a form, and copies with every combination of old and new encryption keys."""
        self.expect_key(self.post_form(target, sse_c_headers()), status=204)
        self.assert_reads(target, b"from a form")

        for old, new in (None, KEY), (KEY, None), (KEY, KEY), (KEY, OTHER_KEY):
            headers = {**key_headers(old, source=True), **key_headers(new)}
            self.expect_key(self.s3.put(source, BODY, key_headers(old)), old)
            upload = self.create_upload(target, new)
            ranged = {**headers, "x-amz-copy-source-range": "bytes=9-99999"}
            self.expect_key(self.s3.copy(source, target, ranged, uploadId=upload, partNumber=1), new)
            self.expect_key(self.complete(target, upload, key_headers(new)), new)
            self.assert_reads(target, BODY[9:100000], new)
            for path in target, source:
                self.expect_key(self.s3.copy(source, path, headers), new)
                self.assert_reads(path, BODY, new)


class OneMaster(KeyedTest, LifecycleTest):
    @classmethod
    def setUpClass(cls):
        accounts = file_with("%s %s admin\nanonymous - write\n" % ROOT)
        cls.cluster = cluster = Cluster(**with_endpoint("--client-keys", "--credentials", accounts,
                                                        "--cors", ORIGIN, *SHORT_DAY, volumes=1, start=False))
        cluster.master.argv += ["--access-log=all", "--access-log-dir", cluster.path("access")]
        cluster.volumes[0].start()
        cluster.start_master()

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=ROOT)
        self.object_key = self.bucket + "/k"
        self.wait_until_keys_work(self.object_key)

    def test_reads(self):
        s3, key = self.s3, self.object_key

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
        self.assertEqual((head["etag"], int(head["content-length"])), (stored["etag"], len(BODY)))
        self.assertIn(KEY_MD5, head["access-control-expose-headers"].lower())
        self.assertNotIn("larder-encrypted", head)

        # Ranges refer to the plaintext, even across frames.
        for asked, first in (f"{FRAME_TEXT - 1}-", FRAME_TEXT - 1), ("-1", len(BODY) - 1):
            response = self.expect_key(s3.get(key, {**sse_c_headers(), "Range": "bytes=" + asked}), status=206)
            self.assertEqual(response.headers["content-range"], f"bytes {first}-{len(BODY) - 1}/{len(BODY)}")
            self.assertTrue(response.body == BODY[first:])
        beyond = self.expect(s3.get(key, {**sse_c_headers(), "Range": f"bytes={len(BODY)}-"}), 416)
        self.assertEqual(text(beyond, "ActualObjectSize"), str(len(BODY)))

        # Part numbers, conditions and tagging work as they do for other objects.
        self.assertTrue(s3.get(key, sse_c_headers(), partNumber=1).body == BODY)
        self.expect(s3.get(key, {**sse_c_headers(), "If-None-Match": stored["etag"]}), 304)
        self.ok(s3.put(key, b"<Tagging><TagSet/></Tagging>", tagging=""))
        self.assert_reads(key, BODY)

    def test_a_missing_unexpected_or_wrong_key_is_refused(self):
        s3, key = self.s3, self.object_key
        for stored, sent, *error in ((KEY, None, 400, "InvalidRequest"), (None, KEY, 400, "InvalidRequest"),
                                     (KEY, OTHER_KEY, 403, "AccessDenied")):
            # Reads and copies fail if the encryption key is missing, unexpected or wrong.
            self.ok(s3.put(key, b"v", key_headers(stored)))
            self.assert_s3_error(s3.get(key, key_headers(sent)), *error)
            self.expect_key(s3.head(key, {**key_headers(sent), "If-None-Match": "*"}), None, error[0])
            self.assert_s3_error(s3.get(key, {**key_headers(sent), "x-amz-object-attributes": "ETag"}, attributes=""),
                                 *error)
            self.assert_s3_error(s3.copy(key, key + "2", key_headers(sent, source=True)), *error)

            # So do the requests of a multipart upload.
            upload = self.create_upload(key, stored)
            self.assert_s3_error(s3.put(key, b"v", key_headers(sent), uploadId=upload, partNumber=1), 400,
                                 "InvalidRequest")
            self.ok(s3.put(key, b"v", key_headers(stored), uploadId=upload, partNumber=1))
            if sent:
                self.assert_s3_error(s3.get(key, sse_c_headers(sent), uploadId=upload), 400, "InvalidRequest")
                self.assert_s3_error(self.complete(key, upload, sse_c_headers(sent)), 400, "InvalidRequest")

    def test_forms_and_copies(self):
        self.check_writes(self.object_key, self.object_key + "2")

    def test_multipart_uploads(self):
        s3, key, parts = self.s3, self.object_key, [PART, b"end"]
        whole = {"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT"}

        # Parts are listed with their plaintext sizes. Checksums are shown and verified only with the
        # encryption key.
        # `choice` has the headers that create the upload, and `last` those that complete it.
        for choice, last in ({}, {}), (whole, {}), (whole, {**sse_c_headers(), CRC: crc32(PART + b"end")}):
            upload = self.create_upload(key, headers=choice)
            self.send_parts(key, upload, parts)
            for headers, checksums in ({}, []), (sse_c_headers(), [*map(crc32, parts)]):
                listed = self.ok(s3.get(key, headers, uploadId=upload))
                self.assertEqual(texts(listed, "Part/Size"), [str(len(PART)), "3"])
                self.assertEqual(texts(listed, "Part/ChecksumCRC32"), checksums)
            if last:
                self.assert_s3_error(self.complete(key, upload, {CRC: last[CRC]}), 400, "InvalidRequest")
                self.assert_s3_error(self.complete(key, upload, {**last, CRC: crc32(PART)}), 400, "BadDigest")
            self.assertEqual(text(self.ok(self.complete(key, upload, last)), "ChecksumCRC32"), last.get(CRC))
            self.assert_reads(key, PART + b"end")

        # The completed object still knows its parts.
        second = self.expect_key(s3.get(key, sse_c_headers(), partNumber=2), status=206)
        self.assertEqual((second.body, second.headers["x-amz-mp-parts-count"]), (b"end", "2"))
        shown = s3.get(key, {**sse_c_headers(), "x-amz-object-attributes": "ObjectSize,ObjectParts"}, attributes="")
        self.assertEqual([text(shown, "ObjectSize"), text(shown, "ObjectParts/PartsCount")],
                         [str(len(PART) + 3), "2"])

    def test_a_part_without_a_checksum_and_a_repeated_completion(self):
        upload = self.create_upload(self.object_key, headers={"x-amz-checksum-algorithm": "CRC32"})
        part = self.ok(self.s3.put(self.object_key, b"v", sse_c_headers(), uploadId=upload, partNumber=1))
        etag = part.headers["etag"]
        body = (f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
                "</CompleteMultipartUpload>").encode()
        for key, status in (KEY, 200), (KEY, 200), (OTHER_KEY, 403):
            self.expect(self.s3.post(self.object_key, body, sse_c_headers(key), uploadId=upload), status)
        self.assert_reads(self.object_key, b"v")

    def test_each_version_keeps_its_key(self):
        self.versioning()
        old = self.put("k", b"old", sse_c_headers())
        self.put("k", b"newer", sse_c_headers(OTHER_KEY))
        self.assert_reads(self.object_key, b"old", versionId=old)
        self.assert_s3_error(self.s3.get(self.object_key, sse_c_headers()), 403, "AccessDenied")

        # The versions are listed with their plain sizes. The empty one is from setUp().
        self.assertEqual(self.listed("Version/Size"), ["5", "3", "0"])
        self.expect(self.s3.delete(self.object_key), 204)
        self.assert_s3_error(self.s3.get(self.object_key, sse_c_headers()), 404, "NoSuchKey")
        source = {"x-amz-copy-source": f"{self.object_key}?versionId={old}", **sse_c_headers(source=True)}
        self.put("k", None, {**source, **sse_c_headers()})
        self.assert_reads(self.object_key, b"old")

    def test_presigned_urls(self):
        # The first `count` of the three headers move into the query.
        pairs = list(sse_c_headers().items())
        for count in range(4):
            query, headers = dict(pairs[:count]), dict(pairs[count:])
            self.expect_key(self.s3.put(self.object_key, b"%d" % count, headers, expires=60, **query))
            self.assertEqual(self.ok(self.s3.get(self.object_key, headers, expires=60, **query)).body,
                             b"%d" % count)
            self.assert_s3_error(self.s3.get(self.object_key, expires=60), 400, "InvalidRequest")

    def test_a_refusal_stores_nothing_and_quotes_no_key(self):
        s3, key = self.s3, self.bucket + "/refused"
        stranger = endpoint_of(self.cluster.master, account=(ROOT[0], "another-secret"))

        # With `expires`, the request is presigned, and the further keyword arguments are its query.
        cases = [(s3.put(key, b"v", expires=60, **{ALGORITHM: "AES256"}), 400, "InvalidArgument"),  # No key.
                 # Two kinds of encryption are requested at once.
                 (s3.put(key, b"v", {**sse_c_headers(), SSE: "AES256"}), 400, "InvalidArgument"),
                 (s3.put(key, b"v", {**sse_c_headers(), SSE: "aws:kms"}), 501, "NotImplemented"),
                 # The encryption key is in the wrong header, in a misspelled one, and in that of a copy's
                 # source.
                 (s3.put(key, b"v", {**sse_c_headers(), ALGORITHM: b64(KEY)}), 400,
                  "InvalidEncryptionAlgorithmError"),
                 (s3.put(key, b"v", {KEY_HEADER + "s": b64(KEY)}), 501, "NotImplemented"),
                 (s3.put(key, b"v", sse_c_headers(source=True)), 501, "NotImplemented"),
                 # The signature is wrong.
                 (stranger.put(key, b"v", sse_c_headers()), 403, "SignatureDoesNotMatch"),
                 (stranger.put(key, b"v", expires=60, **sse_c_headers()), 403, "SignatureDoesNotMatch"),
                 # A form has the encryption key in its headers or its query, instead of its fields.
                 (self.post_form(key, {}, sse_c_headers()), 400, "InvalidArgument"),
                 (self.post_form(key, {}, **sse_c_headers()), 501, "NotImplemented")]

        # These forms are refused too, and their policies contain the encryption key or its MD5.
        for name in KEY_HEADER, KEY_MD5:
            policy = json.dumps({"expiration": "2100-01-01T00:00:00Z", "conditions": [{name: sse_c_headers()[name]}]})
            cases.append((self.post_form(key, {"policy": b64(policy.encode())}), 403, "AccessDenied"))

        for case in cases:
            self.assert_s3_error(*case)
        last = self.expect(s3.head(key), 404).headers["x-amz-request-id"]

        def access_log():
            files = pathlib.Path(self.cluster.path("access")).rglob("*")
            return "".join(file.read_text() for file in files if file.is_file())
        wait_for("the access log is written", lambda: last in access_log())

        # The search uses the longest run of letters and digits, which no escaping would change.
        seen = access_log() + self.cluster.master.log_text() + str([(response.headers, response.body)
                                                                    for response, *_ in cases])
        for name in KEY_HEADER, KEY_MD5:
            self.assertNotIn(max(re.findall(r"\w+", sse_c_headers()[name]), key=len), seen)

    def test_a_bucket_blocks_only_new_encrypted_objects(self):
        s3, key = self.s3, self.object_key
        upload = self.create_upload(key)
        self.ok(self.block_encryption(b"SSE-C"))
        self.assertIn(b"SSE-C", self.ok(s3.get(self.bucket, encryption="")).body)
        self.ok(s3.copy(key, key + "2", sse_c_headers(source=True)))
        for response in (s3.put(key, b"v", sse_c_headers()), s3.copy(key + "2", key, sse_c_headers()),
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
    def test_without_the_option(self):
        self.start_s3_store(volumes=1)
        for response in self.s3.put(self.bucket + "/k", b"v", sse_c_headers()), self.block_encryption(b"NONE"):
            self.assert_s3_error(response, 501, "NotImplemented")
            self.assertIn("--client-keys", text(response, "Message"))

    def test_a_key_overrides_default_encryption(self):
        self.start_s3_store("--client-keys", volumes=1, volume_options=["--encrypted-disks"])
        self.wait_until_keys_work(self.bucket + "/k")
        self.ok(self.s3.put(self.bucket, DEFAULT_ENCRYPTION, encryption=""))
        self.expect_key(self.s3.put(self.bucket + "/k", b"v", sse_c_headers()))
        self.assert_reads(self.bucket + "/k", b"v")

    def test_shards(self):
        self.sharded(1, "--client-keys").join(["--client-keys"])
        here, there = (next(self.keys_at(shard, [1, 2])) for shard in (1, 2))
        self.wait_until_keys_work(here)
        self.wait_until_keys_work(there)
        self.check_writes(here, there)
        self.check_writes(there, here)


class Follower(KeyedTest, DepositTest):
    def test_deposits_and_forwards(self):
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
        self.assert_s3_error(self.s3.put(self.object_key, BODY, {**sse_c_headers(), "Content-MD5": b64(bytes(16))}), 400,
                             "BadDigest")
        self.assert_reads(self.object_key, BODY)

        # It also deposits encrypted parts.
        upload = self.create_upload(self.object_key + "2")
        with self.expecting_deposits(adopted=2):
            self.send_parts(self.object_key + "2", upload, [PART, BODY])
        self.ok(self.complete(self.object_key + "2", upload))
        self.assert_reads(self.object_key + "2", PART + BODY)

        # No replica contains plaintext, and the events report the sizes of the plaintext.
        for key in self.object_key, self.object_key + "2":
            self.assertEqual({BODY[:32] in pathlib.Path(file).read_bytes()
                              for file in files_of(self.cluster, key)}, {False})
        self.assertEqual([event.object["size"] for event in receiver.wait(2)], [len(BODY), len(PART + BODY)])

        self.check_writes(self.object_key, self.object_key + "2")

    def test_with_tls(self):
        tls = Authority().options()
        self.use(self.new_masters(master_options=["--client-keys", *tls], volume_options=tls), tls=True)
        self.await_deposits()
        self.wait_until_keys_work(self.object_key)
        with self.expecting_deposits(adopted=1):
            self.expect_key(self.s3.put(self.object_key, BODY, sse_c_headers()))
        self.assert_reads(self.object_key, BODY)
        self.check_writes(self.object_key, self.object_key + "2")


class WithoutTls(NetworkTest, KeyedTest, ShardedS3Test):
    HOST = "10.9.0.254"  # The test's own address in its network namespace.

    def test_clients_and_proxies(self):
        # A key is accepted only if the request comes from the trusted proxy, and that proxy reports HTTPS.
        for proxy, scheme, status in (("10.9.0.1", "https", 400), (self.HOST, "http", 400),
                                      (self.HOST, "https", 200)):
            self.start_s3_store("--client-keys", "--listen=0.0.0.0", "--trusted-proxy", proxy, volumes=1)
            self.wait_until_keys_work(self.bucket + "/k")
            head = self.s3.request_head("GET", self.bucket + "/k", None,
                                        {**sse_c_headers(), "X-Forwarded-Proto": scheme})
            with Raw(self.s3.port, host=self.HOST) as connection:
                response = self.expect(connection.send(head).answer(), status)
            self.assertEqual(b"without TLS" in response.body, status == 400)

    def test_a_key_is_not_forwarded(self):
        store = self.sharded(1, "--client-keys")

        # The second shard has no TLS and no loopback address, so a key would cross the network in the clear.
        shard = store.new_shard(["--client-keys", "--listen=0.0.0.0"])
        shard.argv += ["--advertise", f"{self.HOST}:{shard.port}"]
        shard.start()
        store.wait_settled()
        there = next(self.keys_at(2, [1, 2]))
        self.ok(self.s3.put(there, b"v"))
        for response in (self.s3.put(there, b"v", sse_c_headers()), self.s3.copy(there, there, sse_c_headers(source=True)),
                         self.s3.delete(there, sse_c_headers())):
            self.assert_s3_error(response, 400, "InvalidRequest")
            self.assertIn("cannot be forwarded", text(response, "Message"))
