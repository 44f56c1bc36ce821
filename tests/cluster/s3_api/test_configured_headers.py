"""Some clients send the headers of their configuration, such as an SSE-C key or a lock, with every request.

The store accepts those headers, but they neither gain a permission nor lose a lock.

Each test has a bucket with object lock, in which `object_key` is encrypted with an SSE-C key. put() replaces
that object with an unencrypted b"value". EARLY and LATE are dates in the future. With `expires`, a request is
presigned.
"""
from access import file_with
from client_keys import OTHER_KEY, encryption_that_blocks, sse_c_headers
from harness import Cluster, Raw
from locks import EARLY, HOLD, LATE, MODE, UNTIL, LockTest
from s3 import delete_document, endpoint_of, text, texts, with_endpoint
from s3_stores import ROOT
from sessions import Session, policy, statement
from waiting import wait_for

ALGORITHM = "x-amz-server-side-encryption-customer-algorithm"


class ConfiguredHeaders(LockTest):
    @classmethod
    def setUpClass(cls):
        accounts = file_with("%s %s admin\n" % ROOT)
        cls.cluster = Cluster(**with_endpoint("--client-keys", "--credentials", accounts, volumes=1))

    def setUp(self):
        self.use_new_bucket(self.cluster.master, account=ROOT)
        wait_for("the store accepts SSE-C keys",
                 lambda: self.s3.put(self.object_key, b"old", sse_c_headers()).status == 200)

    def send_partly_signed(self, method, body=None, *, unsigned, signed=None, **query):
        """Sends a request whose signature covers the headers `signed`, but not the headers `unsigned`."""
        head = self.s3.request_head(method, self.object_key, body, signed, **query)
        unsigned_lines = "".join("%s: %s\r\n" % header for header in unsigned.items())
        head = head.removesuffix(b"\r\n") + unsigned_lines.encode() + b"\r\n"

        with Raw(self.s3.port, timeout=60) as connection:
            connection.send(head + (body or b""))
            return connection.answer(method)

    def assert_invalid(self, response):
        self.assert_s3_error(response, 400, "InvalidRequest")

    def test_listings_and_deletes_ignore_an_sse_c_key(self):
        s3 = self.s3
        for name in "a", "b":
            self.ok(s3.put(f"{self.bucket}/{name}", b"", sse_c_headers()))
        # From here on, the bucket refuses uploads with an SSE-C key.
        self.ok(s3.put(self.bucket, encryption_that_blocks(b"SSE-C"), sse_c_headers(), encryption=""))

        listing = self.ok(s3.get(self.bucket, sse_c_headers()))
        self.assertEqual(texts(listing, "Contents/Key"), ["a", "b", "k"])

        # The deletes have a wrong SSE-C key, one in a presigned query, and one in DeleteObjects.
        self.expect(s3.delete(self.object_key, sse_c_headers(OTHER_KEY)), 204)
        self.expect(s3.delete(self.bucket + "/a", expires=600, **sse_c_headers()), 204)
        self.ok(s3.post(self.bucket, delete_document(["b"]), sse_c_headers(), delete=""))

        listing = self.ok(s3.get(self.bucket))
        self.assertEqual(texts(listing, "Contents/Key"), [])

    def test_an_ignored_header_satisfies_no_policy(self):
        only_copies = statement("s3:*", "*", Condition={"StringLike": {"s3:x-amz-copy-source": "*/k"}})
        session = Session.of(self.s3, Policy=policy(only_copies))
        self.ok(session.copy(self.object_key, self.object_key + "2", sse_c_headers(source=True)))

        # These operations ignore x-amz-copy-source, so the header must not satisfy the condition.
        copy_source = {"x-amz-copy-source": self.object_key}
        self.assert_denied(session.post(self.object_key, fields=copy_source, uploads=""))
        self.assert_denied(session.delete(self.object_key, copy_source))

    def test_a_completion_cannot_add_a_lock(self):
        upload = self.begin_multipart(self.object_key, [b"v"])

        response = self.s3.complete(self.object_key, upload, [b"v"], {MODE: "GOVERNANCE", UNTIL: EARLY})

        self.assert_invalid(response)

    def test_a_completion_may_repeat_the_lock_but_not_change_it(self):
        key = self.object_key
        lock = {MODE: "GOVERNANCE", UNTIL: EARLY}
        changes = {
            "another mode": {MODE: "COMPLIANCE"},
            "a later date": {UNTIL: LATE},
            "an empty date": {UNTIL: ""},
            "a legal hold": {HOLD: "ON"},
        }
        upload = self.begin_multipart(key, fields=lock)
        self.ok(self.s3.put(key, b"v", lock, uploadId=upload, partNumber=1))

        for attempt in "first attempt", "retry":
            for case, change in changes.items():
                with self.subTest(case, attempt=attempt):
                    self.assert_invalid(self.s3.complete(key, upload, [b"v"], lock | change))
            self.ok(self.s3.complete(key, upload, [b"v"], lock))

        mode, until, legal_hold = self.lock_of(key)
        self.assertEqual(mode, "GOVERNANCE")
        self.assertEqual(until, EARLY)
        self.assertIsNone(legal_hold)

    def test_a_presigned_url_accepts_an_unsigned_sse_c_key_only_if_it_signs_the_algorithm(self):
        key_and_md5 = sse_c_headers(OTHER_KEY)
        del key_and_md5[ALGORITHM]
        algorithm = {ALGORITHM: "AES256"}
        self.ok(self.send_partly_signed("PUT", b"new", unsigned=key_and_md5, signed=algorithm, expires=600))

        refused = {
            "no algorithm": dict(unsigned=key_and_md5, signed={}, expires=600),
            "an unsigned algorithm": dict(unsigned=key_and_md5 | algorithm, signed={}, expires=600),
            "an empty algorithm": dict(unsigned=key_and_md5, signed={ALGORITHM: ""}, expires=600),
            "not presigned": dict(unsigned=key_and_md5, signed=algorithm, expires=None),
            "an unsigned ACL too":
                dict(unsigned=key_and_md5 | {"x-amz-acl": "public-read"}, signed=algorithm, expires=600),
            "an unsigned SSE-C key for a source too":
                dict(unsigned=key_and_md5 | sse_c_headers(source=True), signed=algorithm, expires=600),
        }
        for case, request in refused.items():
            with self.subTest(case):
                self.assert_denied(self.send_partly_signed("PUT", b"other", **request))

        # An unsigned SSE-C key cannot replace one in the signed query.
        signed_query = sse_c_headers()
        response = self.send_partly_signed("PUT", b"other", unsigned=key_and_md5, expires=600, **signed_query)
        self.expect(response, 400, 403)

        # The query may have the algorithm alone. No refused upload has replaced the object.
        response = self.ok(self.send_partly_signed("GET", unsigned=key_and_md5, expires=600, **algorithm))
        self.assertEqual(response.body, b"new")

    def test_a_move_onto_itself_fails_before_the_client_deletes_the_source(self):
        self.put()
        headers_of_s3cmd = {"x-amz-storage-class": "STANDARD", "x-amz-metadata-directive": "COPY"}

        for more in {}, {"x-amz-storage-class": "STANDARD_IA"}:
            with self.subTest(more):
                self.assert_invalid(self.s3.copy(self.object_key, self.object_key, headers_of_s3cmd | more))

    def test_a_plus_in_a_copys_source_is_a_space_only_if_every_slash_is_escaped(self):
        self.ok(self.s3.put(self.bucket + "/a b", b"space"))
        self.ok(self.s3.put(self.bucket + "/a+b", b"plus"))

        for name, content in ("%2Fa+b", b"space"), ("%2Fa%2Bb", b"plus"), ("/a+b", b"plus"):
            with self.subTest(name):
                self.ok(self.s3.put(self.object_key, None, {"x-amz-copy-source": self.bucket[1:] + name}))
                self.assertEqual(self.ok(self.s3.get(self.object_key)).body, content)

    def test_an_object_has_no_annotations(self):
        version = self.put()

        response = self.ok(self.s3.get(self.object_key, annotation="", versionId=version))

        self.assertEqual(text(response, "AnnotationCount"), "0")

    def test_a_request_for_annotations_needs_an_object_and_a_permission(self):
        self.put()
        anonymous = endpoint_of(self.cluster.master)

        self.assert_s3_error(self.s3.get(self.object_key + "2", annotation=""), 404, "NoSuchKey")
        self.assert_denied(anonymous.get(self.object_key, annotation=""))

    def test_a_download_ignores_an_annotation_parameter_with_a_value(self):
        self.put()

        response = self.ok(self.s3.get(self.object_key, annotation="7"))

        self.assertEqual(response.body, b"value")
