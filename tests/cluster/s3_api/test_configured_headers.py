"""Some clients send the headers of their configuration, such as an SSE-C key or a lock, with every request.

The store accepts those headers, but they neither gain a permission nor lose a lock.

Each test has a bucket with object lock. sse_c_headers() returns the three headers of an SSE-C key, or with `source`
those for the source of a copy. put() stores b"value" as `object_key`. EARLY and LATE are dates in the future.
With `expires`, a request is presigned.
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

    def send_unsigned(self, unsigned, method, body=None, signed=None, **query):
        """Sends a request whose signature covers the headers `signed`, but not the headers `unsigned`."""
        head = self.s3.request_head(method, self.object_key, body, signed, **query)
        lines = "".join("%s: %s\r\n" % header for header in unsigned.items())
        with Raw(self.s3.port, 60) as connection:
            return connection.send(head[:-2] + lines.encode() + b"\r\n" + (body or b"")).answer(method)

    def test_a_delete_with_a_key_is_no_upload(self):
        s3 = self.s3
        for name in "a", "b":
            self.ok(s3.put(f"{self.bucket}/{name}", b"", sse_c_headers()))
        # From here on, the bucket refuses uploads with an SSE-C key. It still accepts listings and deletes.
        self.ok(s3.put(self.bucket, encryption_that_blocks(b"SSE-C"), sse_c_headers(), encryption=""))
        self.assertEqual(texts(self.ok(s3.get(self.bucket, sse_c_headers())), "Contents/Key"), ["a", "b", "k"])

        self.expect(s3.delete(self.object_key, sse_c_headers(OTHER_KEY)), 204)
        self.expect(s3.delete(self.bucket + "/a", expires=600, **sse_c_headers()), 204)
        self.ok(s3.post(self.bucket, delete_document(["b"]), sse_c_headers(), delete=""))
        self.assertEqual(texts(self.ok(s3.get(self.bucket)), "Contents/Key"), [])

    def test_an_ignored_header_satisfies_no_policy(self):
        only_copies = statement("s3:*", "*", Condition={"StringLike": {"s3:x-amz-copy-source": "*/k"}})
        session = Session.of(self.s3, Policy=policy(only_copies))
        self.ok(session.copy(self.object_key, self.object_key + "2", sse_c_headers(source=True)))
        # These operations ignore x-amz-copy-source, so the header must not satisfy the condition.
        self.assert_denied(session.post(self.object_key, None, {"x-amz-copy-source": self.object_key}, uploads=""))
        self.assert_denied(session.delete(self.object_key, {"x-amz-copy-source": self.object_key}))

    def test_a_lock_may_be_repeated_but_not_added(self):
        s3, key, lock = self.s3, self.object_key, {MODE: "GOVERNANCE", UNTIL: EARLY}
        # This upload began without a lock, so its completion cannot add one.
        self.assert_s3_error(s3.complete(key, self.begin_multipart(key, [b"v"]), [b"v"], lock), 400, "InvalidRequest")

        upload = self.begin_multipart(key, fields=lock)
        self.ok(s3.put(key, b"v", lock, uploadId=upload, partNumber=1))

        # The completion may repeat the upload's lock, but not change it.
        for _ in "first attempt", "retry":
            for more in {MODE: "COMPLIANCE"}, {UNTIL: LATE}, {UNTIL: ""}, {HOLD: "ON"}:
                self.assert_s3_error(s3.complete(key, upload, [b"v"], lock | more), 400, "InvalidRequest")
            self.ok(s3.complete(key, upload, [b"v"], lock))
        self.assertEqual(self.lock_of(key), ("GOVERNANCE", EARLY, None))

    def test_a_url_may_sign_only_the_algorithm(self):
        key = sse_c_headers(OTHER_KEY)
        algorithm = {ALGORITHM: key.pop(ALGORITHM)}
        self.ok(self.send_unsigned(key, "PUT", b"new", algorithm, expires=600))

        # No other mixture of signed and unsigned headers is accepted.
        for unsigned, signed, expires in ((key, {}, 600),  # The algorithm is missing.
                                          (key | algorithm, {}, 600),  # The algorithm is unsigned too.
                                          (key, {ALGORITHM: ""}, 600),  # The signed algorithm is empty.
                                          (key, algorithm, None),  # The request is not presigned.
                                          # In these two, other headers are unsigned too.
                                          (key | {"x-amz-acl": "public-read"}, algorithm, 600),
                                          (key | sse_c_headers(source=True), algorithm, 600)):
            self.assert_denied(self.send_unsigned(unsigned, "PUT", b"other", signed, expires=expires))
        # An unsigned key cannot replace a key in the signed query. The query may have the algorithm alone.
        self.expect(self.send_unsigned(key, "PUT", b"other", expires=600, **sse_c_headers()), 400, 403)
        self.assertEqual(self.ok(self.send_unsigned(key, "GET", expires=600, **algorithm)).body, b"new")

    def test_a_copy_onto_itself(self):
        """Such a copy must change something. These headers count as a change, unless they are empty."""
        metadata = {"content-type": "text/odd", "x-amz-meta-colour": "blue"}
        self.put(metadata)
        for name, value in ("x-amz-storage-class", "STANDARD_IA"), ("x-amz-server-side-encryption", "AES256"):
            self.assert_s3_error(self.s3.copy(self.object_key, self.object_key, {name: ""}), 400, "InvalidRequest")
            self.ok(self.s3.copy(self.object_key, self.object_key, {name: value}))
            self.assert_object(self.object_key, b"value", metadata)

    def test_a_move_onto_itself_fails_before_the_client_deletes_the_source(self):
        self.put()
        as_s3cmd = {"x-amz-storage-class": "STANDARD", "x-amz-metadata-directive": "COPY"}
        self.assert_s3_error(self.s3.copy(self.object_key, self.object_key, as_s3cmd), 400, "InvalidRequest")

    def test_an_object_has_no_annotations(self):
        s3, key, version = self.s3, self.object_key, self.put()
        self.assertEqual(text(self.ok(s3.get(key, annotation="", versionId=version)), "AnnotationCount"), "0")
        self.assert_s3_error(s3.get(key + "2", annotation=""), 404, "NoSuchKey")
        self.assert_denied(endpoint_of(self.cluster.master).get(key, annotation=""))
        # With a value, the parameter is ignored, and the request is an ordinary download.
        self.assertEqual(self.ok(s3.get(key, annotation="7")).body, b"value")
