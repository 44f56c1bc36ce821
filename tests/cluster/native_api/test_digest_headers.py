"""Content-Digest, Repr-Digest (RFC 9530) and Digest (RFC 3230) are verified or refused.

`self.native` sends the same requests as `self.s3`, but to the native API, which stores an empty object only
with the header Larder-Empty. The tests share a store, and each has its own bucket.
"""
import hashlib
import itertools

from s3 import MIB, S3, S3Test, b64, parts_document, text

BODY = b"123456789"
CHUNKED = {"Transfer-Encoding": "chunked"}
AWS_CHUNKED = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER"}
HASHES = {"sha-256": hashlib.sha256, "sha-512": hashlib.sha512, "sha": hashlib.sha1, "md5": hashlib.md5}


def digest(body, algorithm="sha-256"):
    """Returns ALGORITHM=:BASE64:, as RFC 9530 writes a digest."""
    return f"{algorithm}=:{b64(HASHES[algorithm](body).digest())}:"


WRONG_DIGEST = {"Repr-Digest": digest(b"x")}


def digest_headers_for(body):
    """Returns several ways to state a correct digest of `body`, by name."""
    return {
        "SHA-256": {"Content-Digest": digest(body, "sha-256")},
        "SHA-512": {"Content-Digest": digest(body, "sha-512")},
        "SHA-1": {"Content-Digest": digest(body, "sha")},
        "MD5": {"Content-Digest": digest(body, "md5")},
        "Repr-Digest after an unknown algorithm, and with a parameter":
            {"Repr-Digest": "adler=:AAAAAA==:, " + digest(body, "sha-512") + ";a=b"},
        "Digest after an unknown algorithm":
            {"Digest": "UNIXsum=30637,SHA-256=" + b64(hashlib.sha256(body).digest())},
    }


def chunked(body, trailer=""):
    return b"%x\r\n%s\r\n0\r\n%s\r\n" % (len(body), body, trailer.encode())


class DigestTest(S3Test):
    SHARED = True

    def setUp(self):
        super().setUp()
        self.native = S3(self.cluster.port)
        self.numbers = itertools.count()

    def unused_key(self):
        return f"{self.bucket}/{next(self.numbers)}"

    def assert_both_apis_store(self, body, headers, *, content):
        for client, success in ((self.s3, 200), (self.native, 201)):
            key = self.unused_key()
            self.expect(client.put(key, body, {"Larder-Empty": "1", **headers}), success)
            self.assert_object(key, content)

    def assert_both_apis_refuse(self, body, headers, *, saying):
        for client in (self.s3, self.native):
            key = self.unused_key()
            response = client.put(key, body, {"Larder-Empty": "1", **headers})
            self.expect(response, 400)
            self.assertIn(saying.encode(), response.body)
            self.expect(self.s3.head(key), 404)

    def test_a_correct_digest_is_accepted(self):
        for body in (BODY, b""):
            for case, headers in digest_headers_for(body).items():
                with self.subTest(case, body=body):
                    self.assert_both_apis_store(body, headers, content=body)

    def test_the_digest_of_another_body_is_refused(self):
        for body in (BODY, b""):
            for case, headers in digest_headers_for(b"other").items():
                with self.subTest(case, body=body):
                    self.assert_both_apis_refuse(body, headers, saying="does not match")

    def test_a_large_body_is_verified(self):
        large = bytes(MIB)

        self.assert_both_apis_store(large, {"Content-Digest": digest(large, "sha-512")}, content=large)
        self.assert_both_apis_refuse(large, {"Content-Digest": digest(BODY, "sha-512")}, saying="Digest")

    def test_a_crc32c_is_verified(self):
        # The CRC32C of BODY is E3069283. Content-Digest has it in base64, and Digest in hexadecimal.
        self.assert_both_apis_store(BODY, {"Content-Digest": "crc32c=:4waSgw==:"}, content=BODY)
        self.assert_both_apis_store(BODY, {"Digest": "crc32c=E3069283"}, content=BODY)
        self.assert_both_apis_refuse(BODY, {"Digest": "crc32c=e3069284"}, saying="Digest")

    def test_a_correct_digest_does_not_excuse_a_wrong_one(self):
        in_one_header = {"Content-Digest": digest(BODY) + "," + digest(b"x", "sha-512")}
        self.assert_both_apis_refuse(BODY, in_one_header, saying="Digest")

        in_two_headers = {"Content-Digest": digest(b"x"), "Repr-Digest": digest(BODY)}
        self.assert_both_apis_refuse(BODY, in_two_headers, saying="Digest")

    def test_a_header_with_only_an_unknown_algorithm_is_refused(self):
        headers = {"Content-Digest": digest(BODY), "Digest": "adler32=1"}

        self.assert_both_apis_refuse(BODY, headers, saying="cannot verify")

    def test_a_malformed_digest_is_refused(self):
        cases = {
            "no value": "sha-256",
            "an empty value": "sha-256=",
            "too short": "sha-256=:AAAA:",
            "no last colon": digest(BODY).removesuffix(":"),
            "text after the last colon": digest(BODY) + "x",
        }
        for case, value in cases.items():
            with self.subTest(case):
                self.assert_both_apis_refuse(BODY, {"Content-Digest": value}, saying="malformed")

    def test_a_trailer_without_a_digest_is_harmless(self):
        body = chunked(BODY, trailer="Other: 1\r\n")

        self.assert_both_apis_store(body, {**CHUNKED, "Content-Digest": digest(BODY)}, content=BODY)

    def test_a_digest_in_a_trailer_is_refused(self):
        for name in ("Content-Digest", "repr-digest", "Digest"):
            with self.subTest(name):
                body = chunked(BODY, trailer=f"{name}: {digest(b'x')}\r\n")
                self.assert_both_apis_refuse(body, CHUNKED, saying="trailer")

    def test_an_aws_chunked_body_may_have_its_digest_in_a_header_but_not_in_its_trailer(self):
        key = self.bucket + "/framed"

        body = chunked(BODY, trailer=f"content-digest:{digest(b'x')}\r\n")
        self.assert_s3_error(self.s3.put(key, body, AWS_CHUNKED), 400, "BadDigest")
        self.expect(self.s3.head(key), 404)

        self.ok(self.s3.put(key, chunked(BODY), {**AWS_CHUNKED, "Repr-Digest": digest(BODY)}))

    def test_a_multipart_upload_cannot_begin_with_a_wrong_digest(self):
        response = self.s3.post(self.bucket + "/joined", fields=WRONG_DIGEST, uploads="")

        self.assert_s3_error(response, 400, "BadDigest")

    def test_the_digest_of_a_part_is_verified(self):
        key = self.bucket + "/joined"
        upload = self.begin_multipart(key)

        response = self.s3.put(key, BODY, WRONG_DIGEST, uploadId=upload, partNumber=1)
        self.assert_s3_error(response, 400, "BadDigest")
        listing = self.ok(self.s3.get(key, uploadId=upload))
        self.assertIsNone(text(listing, "Part"))

        self.ok(self.s3.put(key, BODY, {"Repr-Digest": digest(BODY)}, uploadId=upload, partNumber=1))

    def test_a_completion_accepts_only_the_digest_of_its_own_document(self):
        key = self.bucket + "/joined"
        upload = self.begin_multipart(key, parts=[BODY])

        self.assert_s3_error(self.s3.complete(key, upload, [BODY], WRONG_DIGEST), 400, "BadDigest")
        self.expect(self.s3.head(key), 404)

        document = parts_document([(1, BODY)])
        self.ok(self.s3.complete(key, upload, [BODY], {"Content-Digest": digest(document)}))
        self.assert_object(key, BODY)

    def test_a_copy_refuses_a_wrong_digest(self):
        source = self.bucket + "/source"
        copy = self.bucket + "/copy"
        self.ok(self.s3.put(source, BODY))
        upload = self.begin_multipart(copy)

        self.assert_s3_error(self.s3.copy(source, copy, WRONG_DIGEST), 400, "BadDigest")
        part_copy = self.s3.copy(source, copy, WRONG_DIGEST, uploadId=upload, partNumber=1)
        self.assert_s3_error(part_copy, 400, "BadDigest")
        self.expect(self.native.put(copy, b"", WRONG_DIGEST, **{"from": source}), 400)

        self.expect(self.s3.head(copy), 404)

    def test_a_copy_accepts_the_digest_of_its_own_empty_body(self):
        source = self.bucket + "/source"
        copy = self.bucket + "/copy"
        self.ok(self.s3.put(source, BODY))
        headers = {"Content-Digest": digest(b"")}

        self.expect(self.native.put(copy, b"", headers, **{"from": source}), 201)
        self.ok(self.s3.copy(source, copy, headers))
