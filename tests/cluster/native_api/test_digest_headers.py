"""Content-Digest, Repr-Digest (RFC 9530) and Digest (RFC 3230) are verified or refused.

`self.native` sends the same requests as `self.s3`, but to the native API, which stores an empty object only
with the header Larder-Empty. assert_object() checks an object's content.
"""
import hashlib
import itertools

from s3 import S3, S3Test, b64, parts_document, text

BODY = b"123456789"
CHUNKED = {"Transfer-Encoding": "chunked"}
AWS_CHUNKED = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER"}


def digest(body, name="sha-256"):
    algorithm = "sha1" if name == "sha" else name.replace("-", "")
    return "%s=:%s:" % (name, b64(hashlib.new(algorithm, body).digest()))


def digest_headers_for(body):
    """Yields the headers of several uploads, each of which has a correct digest of `body`."""
    for name in ("sha-256", "sha-512", "sha", "md5"):
        yield {"Content-Digest": digest(body, name)}
    # These two also name an algorithm that larder does not know. Digest has no colons around its value.
    yield {"Repr-Digest": "adler=:AAAAAA==:, " + digest(body, "sha-512") + ";a=b"}
    yield {"Digest": "UNIXsum=30637," + digest(body).replace(":", "").replace("sha", "SHA", 1)}


def chunks(body, trailer=""):
    return b"%x\r\n%s\r\n0\r\n%s\r\n" % (len(body), body, trailer.encode())


class DigestTest(S3Test):
    SHARED = True

    def setUp(self):
        super().setUp()
        self.native = S3(self.cluster.port)
        self.numbers = itertools.count()

    def check_both_apis(self, body, headers, stored=None, says="Digest"):
        """Uploads through S3 and the native API. Each must store the content `stored`. Without that
        argument, each must store nothing, and respond with a 400 that contains `says`."""
        for client, success in ((self.s3, 200), (self.native, 201)):
            key = "%s/%d" % (self.bucket, next(self.numbers))
            with self.subTest(headers=headers, port=client.port):
                answer = client.put(key, body, {"Larder-Empty": "1", **headers})
                if stored is None:
                    self.assertIn(says.encode(), self.expect(answer, 400).body)
                    self.expect(self.s3.head(key), 404)
                else:
                    self.expect(answer, success)
                    self.assert_object(key, stored)

    def test_right_and_wrong(self):
        for body in (BODY, b""):
            for right, wrong in zip(digest_headers_for(body), digest_headers_for(b"other")):
                self.check_both_apis(body, right, body)
                self.check_both_apis(body, wrong, says="does not match")
        large = bytes(1 << 20)
        self.check_both_apis(large, {"Content-Digest": digest(large, "sha-512")}, large)
        self.check_both_apis(large, {"Content-Digest": digest(BODY, "sha-512")})

    def test_crc32c(self):
        # The CRC32C of BODY is E3069283. Content-Digest has it in base64, and Digest in hexadecimal.
        self.check_both_apis(BODY, {"Content-Digest": "crc32c=:4waSgw==:"}, BODY)
        self.check_both_apis(BODY, {"Digest": "crc32c=E3069283"}, BODY)
        self.check_both_apis(BODY, {"Digest": "crc32c=e3069284"})

    def test_every_digest_counts(self):
        self.check_both_apis(BODY, {"Content-Digest": digest(BODY) + "," + digest(b"x", "sha-512")})
        self.check_both_apis(BODY, {"Content-Digest": digest(b"x"), "Repr-Digest": digest(BODY)})
        self.check_both_apis(BODY, {"Content-Digest": digest(BODY), "Digest": "adler32=1"},
                             says="cannot verify")

    def test_malformed(self):
        # The value is missing, empty or too short, lacks its last colon, or has text after that colon.
        for value in ("sha-256", "sha-256=", "sha-256=:AAAA:", digest(BODY)[:-1], digest(BODY) + "x"):
            self.check_both_apis(BODY, {"Content-Digest": value}, says="malformed")

    def test_trailers(self):
        # A digest in a trailer is refused, but any other trailer is harmless.
        self.check_both_apis(chunks(BODY, "Other: 1\r\n"), {**CHUNKED, "Content-Digest": digest(BODY)}, BODY)
        for name in ("Content-Digest", "repr-digest", "Digest"):
            self.check_both_apis(chunks(BODY, "%s: %s\r\n" % (name, digest(b"x"))), CHUNKED, says="trailer")

        # The same applies to the trailer of an aws-chunked body.
        key = self.bucket + "/framed"
        self.assert_s3_error(self.s3.put(key, chunks(BODY, "content-digest:%s\r\n" % digest(b"x")), AWS_CHUNKED),
                             400, "BadDigest")
        self.expect(self.s3.head(key), 404)
        self.ok(self.s3.put(key, chunks(BODY), {**AWS_CHUNKED, "Repr-Digest": digest(BODY)}))

    def test_multipart(self):
        key, wrong = self.bucket + "/joined", {"Repr-Digest": digest(b"x")}
        self.assert_s3_error(self.s3.post(key, None, wrong, uploads=""), 400, "BadDigest")

        # A part's digest is verified.
        upload = self.begin_multipart(key)
        self.assert_s3_error(self.s3.put(key, BODY, wrong, uploadId=upload, partNumber=1), 400, "BadDigest")
        self.assertIsNone(text(self.s3.get(key, uploadId=upload), "Part"))
        self.ok(self.s3.put(key, BODY, {"Repr-Digest": digest(BODY)}, uploadId=upload, partNumber=1))

        # The completion accepts only a digest of its own document.
        self.assert_s3_error(self.s3.complete(key, upload, [BODY], wrong), 400, "BadDigest")
        self.expect(self.s3.head(key), 404)
        self.ok(self.s3.complete(key, upload, [BODY],
                                 {"Content-Digest": digest(parts_document([(1, BODY)]))}))
        self.assert_object(key, BODY)

    def test_copies(self):
        source, key, wrong = self.bucket + "/source", self.bucket + "/copy", {"Repr-Digest": digest(b"x")}
        self.ok(self.s3.put(source, BODY))

        # A copy cannot verify a digest of the object.
        self.assert_s3_error(self.s3.copy(source, key, wrong), 400, "BadDigest")
        self.assert_s3_error(self.s3.copy(source, key, wrong, uploadId=self.begin_multipart(key), partNumber=1),
                             400, "BadDigest")
        self.expect(self.native.put(key, b"", wrong, **{"from": source}), 400)
        self.expect(self.s3.head(key), 404)

        # It accepts the digest of its own empty body.
        self.expect(self.native.put(key, b"", {"Content-Digest": digest(b"")}, **{"from": source}), 201)
        self.ok(self.s3.copy(source, key, {"Content-Digest": digest(b"")}))
