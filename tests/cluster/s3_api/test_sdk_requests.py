"""The requests that AWS's SDKs send with their default settings succeed. This file replays them without the
SDKs; clients/s3_clients/test_sdks.py runs the real ones.

The tables were recorded from Java 2.61.7, Iceberg 1.12.0, Go's service/s3 1.119.3, JavaScript 3.1200.0 and
boto3 1.45.11. They list what each SDK adds to an operation, except for User-Agent and Connection. A name that
begins with "?" is a query parameter, and "*" stands for every request that is not presigned. A table
whose name ends in _TLS has the requests that the SDK sends to an https endpoint, if these differ.
"""
import hmac
import re
import time
import zlib
from urllib.parse import quote

from harness import Raw
from s3 import PART, V4, S3Test, b64, delete_document, etag, sha256, text, texts
from s3_stores import ROOT, credentials

# In these values, additions() replaces {crc}, {size} and {sha256} with those of the request's body.
SIGNED_CHUNKS = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
ATTEMPT = {"amz-sdk-invocation-id": "00000000-0000-4000-8000-000000000000",
           "amz-sdk-request": "attempt=1; max=3"}
IDENTITY = {"accept-encoding": "identity"}
UNSIGNED = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
HASHED = {"x-amz-content-sha256": "{sha256}"}
XML = {"content-type": "application/xml"}
BINARY = {"content-type": "application/octet-stream"}
EXPECT = {"expect": "100-continue"}
CHUNKED = {"transfer-encoding": "chunked"}
CRC = {"x-amz-checksum-crc32": "{crc}"}
ALGORITHM = {"x-amz-sdk-checksum-algorithm": "CRC32"}
TRAILER = {"content-encoding": "aws-chunked", "x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
           "x-amz-decoded-content-length": "{size}", "x-amz-trailer": "x-amz-checksum-crc32"}
SIGNED_TRAILER = TRAILER | {"x-amz-content-sha256": SIGNED_CHUNKS}
PART_CRCS = {"x-amz-checksum-algorithm": "CRC32"}
TOTAL = {"x-amz-mp-object-size": str(len(PART + b"end"))}
MODE = {"x-amz-checksum-mode": "ENABLED"}
# With these headers, a client offers to switch to HTTP/2 without TLS.
H2C = {"connection": "Upgrade, HTTP2-Settings", "upgrade": "h2c",
       "http2-settings": "AAEAAEAAAAIAAAAAAAMAAAAAAAQBAAAAAAUAAEAAAAYABgAA"}


def merge(*tables):
    """Combines the entries of each operation, whereas | replaces them."""
    merged = {}
    for table in tables:
        for operation, entries in table.items():
            merged[operation] = merged.get(operation, {}) | entries
    return merged


IDS = {name: {"?x-id": name}
       for name in ("PutObject", "GetObject", "CopyObject", "DeleteObject", "UploadPart")}
JAVA = {
    "*": ATTEMPT | UNSIGNED,
    "PutObject": ALGORITHM | SIGNED_TRAILER,
    "GetObject": {"x-amz-checksum-crc32": "AAAAAA==", "x-amz-te": "append-md5"},  # the CRC of an empty body
    "DeleteObjects": XML | CRC | ALGORITHM | HASHED,
    "CreateMultipartUpload": BINARY | PART_CRCS | HASHED,
    "UploadPart": BINARY | EXPECT | ALGORITHM | TRAILER,
    "CompleteMultipartUpload": XML | TOTAL | HASHED,
    "presigned PUT": H2C,
    "presigned GET": H2C | {"content-length": "0"},
}
# The asynchronous client uses this framing without TLS too.
JAVA_TLS = merge(JAVA, {"PutObject": TRAILER, "DeleteObjects": UNSIGNED, "CreateMultipartUpload": UNSIGNED,
                        "CompleteMultipartUpload": UNSIGNED}) | {"presigned PUT": {}, "presigned GET": {}}
# Iceberg's parts have checksums, although it names none when it creates or completes the upload.
ICEBERG = JAVA | {
    "CreateMultipartUpload": {"content-type": "binary/octet-stream"} | HASHED,
    "UploadPart": BINARY | EXPECT | ALGORITHM | SIGNED_TRAILER,
    "CompleteMultipartUpload": XML | HASHED,
}
GO = merge(IDS, {
    "*": ATTEMPT | IDENTITY,
    "PutObject": CRC,
    "GetObject": MODE,
    "DeleteObjects": XML | CRC,
    "CreateMultipartUpload": PART_CRCS,
    "UploadPart": BINARY | EXPECT | ALGORITHM | CRC,
    "CompleteMultipartUpload": XML | TOTAL,
    "presigned PUT": {"?x-id": "PutObject"},
    "presigned GET": {"?x-id": "GetObject", "?X-Amz-Checksum-Mode": "ENABLED"},
})
GO_TLS = GO | merge(IDS, {"PutObject": TRAILER, "GetObject": MODE,
                          "UploadPart": BINARY | EXPECT | ALGORITHM | TRAILER})
JAVASCRIPT = merge(IDS, {
    "*": ATTEMPT | {"x-amz-user-agent": "aws-sdk-js/3.1199.0"},
    "CreateBucket": XML,
    "PutObject": ALGORITHM | TRAILER | CHUNKED,
    "GetObject": MODE,
    "DeleteObjects": XML | CRC | ALGORITHM,
    "CreateMultipartUpload": PART_CRCS,
    "UploadPart": BINARY | EXPECT | ALGORITHM | CRC,
    "CompleteMultipartUpload": XML,
    # The URL has the CRC of an empty body, whatever is uploaded with it later.
    "presigned PUT": {"?x-id": "PutObject", "?X-Amz-Content-Sha256": "UNSIGNED-PAYLOAD",
                      "?x-amz-checksum-crc32": "AAAAAA==", "?x-amz-sdk-checksum-algorithm": "CRC32"},
    "presigned GET": {"?x-id": "GetObject", "?X-Amz-Content-Sha256": "UNSIGNED-PAYLOAD",
                      "?x-amz-checksum-mode": "ENABLED"},
})
BOTO3 = {
    "*": ATTEMPT | IDENTITY,
    "PutObject": EXPECT | ALGORITHM | CRC,
    "GetObject": MODE,
    "ListObjectsV2": {"?encoding-type": "url"},
    "DeleteObjects": CRC | ALGORITHM,
    "CreateMultipartUpload": PART_CRCS,
    "UploadPart": EXPECT | ALGORITHM | CRC,
}
BOTO3_TLS = BOTO3 | dict.fromkeys(("PutObject", "UploadPart"), EXPECT | ALGORITHM | TRAILER | CHUNKED)

SDKS = {"java": JAVA, "java-tls": JAVA_TLS, "iceberg": ICEBERG, "go-plain": GO, "go-tls": GO_TLS,
        "javascript": JAVASCRIPT, "boto3": BOTO3, "boto3-tls": BOTO3_TLS}

VALUE = PART[:200_000]
METADATA = {"content-type": "text/x-test", "x-amz-meta-colour": "blue"}


def crc(data):
    return b64(zlib.crc32(data).to_bytes(4, "big"))


def chunks_of(data):
    """Splits the data into chunks of 128 KiB, followed by an empty chunk."""
    size = 128 * 1024
    return [data[start:start + size] for start in range(0, len(data), size)] + [b""]


def chunked(data, trailer=b""):
    """Returns the framing that both HTTP's chunks and unsigned aws-chunked bodies have."""
    *chunks, _ = chunks_of(data)
    return b"".join(b"%x\r\n%s\r\n" % (len(chunk), chunk) for chunk in chunks) + b"0\r\n%s\r\n" % trailer


def signed_chunks(data, trailer, sign):
    """Returns an aws-chunked body in which sign() has signed each chunk and the trailer."""
    body = b""
    for chunk in chunks_of(data):
        signature = sign("PAYLOAD", sha256(b""), sha256(chunk))
        body += b"%x;chunk-signature=%s\r\n%s\r\n" % (len(chunk), signature, chunk)
    body = body.removesuffix(b"\r\n")  # The trailer directly follows the head of the last, empty chunk.

    signature = sign("TRAILER", sha256(trailer + b"\n"))
    return body + b"%s\r\nx-amz-trailer-signature:%s\r\n\r\n" % (trailer, signature)


def signer_after(head):
    """Returns a function that continues the chain of signatures that begins in a request's head."""
    date = re.search(r"x-amz-date: (\w+)", head.decode())[1]
    scope = re.search(r"Credential=\w+/([^,]+)", head.decode())[1]
    previous = re.search(r"Signature=(\w+)", head.decode())[1]
    signing_key = b"AWS4" + ROOT[1].encode()
    for step in scope.split("/"):
        signing_key = hmac.digest(signing_key, step.encode(), "sha256")

    def sign(kind, *hashes):
        nonlocal previous
        string_to_sign = "\n".join([f"{V4}-{kind}", date, scope, previous, *hashes])
        previous = hmac.digest(signing_key, string_to_sign.encode(), "sha256").hex()
        return previous.encode()

    return sign


class SdkRequests(S3Test):
    """The test sets `self.sdk` to the table of the SDK that the methods imitate."""

    def additions(self, operation, data=b""):
        """Returns the SDK's headers and query parameters."""
        headers = {}
        parameters = {}
        for name, template in self.sdk.get(operation, {}).items():
            value = template.format(crc=crc(data), size=len(data), sha256=sha256(data))
            if name.startswith("?"):
                parameters[name.removeprefix("?")] = value
            else:
                headers[name] = value
        return headers, parameters

    def exchange(self, method, head, body, status):
        with Raw(self.s3.port, timeout=60) as connection:
            connection.send(head)
            if b"\r\nexpect: " in head:
                self.expect(connection.answer(), 100)
            connection.send(body or b"")
            return self.expect(connection.answer(method), status)

    def send(self, operation, method, path, data=None, headers=None, status=200, **query):
        """Sends the request as `self.sdk` would, checks its status, and returns the response."""
        added, parameters = self.additions(operation, data or b"")
        headers = self.sdk["*"] | added | (headers or {})
        has_signed_chunks = headers.get("x-amz-content-sha256") == SIGNED_CHUNKS
        trailer = b"x-amz-checksum-crc32:" + crc(data or b"").encode()

        if has_signed_chunks:  # The head needs only the length, so placeholders stand for the signatures.
            body = signed_chunks(data, trailer, sign=lambda *_: bytes(64))
        elif "x-amz-trailer" in headers:
            body = chunked(data, trailer + b"\r\n")
        else:
            body = data
        head = self.s3.request_head(method, path, body, headers, **query, **parameters)

        if has_signed_chunks:
            body = signed_chunks(data, trailer, sign=signer_after(head))
        if "transfer-encoding" in headers:
            body = chunked(body)
        return self.exchange(method, head, body, status)

    def presigned_v4(self, method, path, data=None):
        headers, parameters = self.additions("presigned " + method)
        head = self.s3.request_head(method, path, data, expires=900, **parameters)
        unsigned = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return self.exchange(method, head[:-2] + unsigned.encode() + b"\r\n", data, 200)

    def presigned_v2(self, method, path, data=None):
        expires = int(time.time()) + 3600
        signature = b64(hmac.digest(ROOT[1].encode(), f"{method}\n\n\n{expires}\n{path}".encode(), "sha1"))
        head = (f"{method} {path}?AWSAccessKeyId={ROOT[0]}&Signature={quote(signature, safe='')}"
                f"&Expires={expires} HTTP/1.1\r\nhost: {self.s3.host}\r\n"
                f"content-length: {len(data or b'')}\r\n\r\n")
        return self.exchange(method, head.encode(), data, 200)

    def expect_download(self, key, data, headers=None, status=200, **query):
        response = self.send("GetObject", "GET", key, headers=headers, status=status, **query)
        self.assertTrue(response.body == data, key + " differs")
        self.assertNotIn("content-encoding", response.headers)
        # An SDK verifies any checksum that is not composite, so a range must not have that of the object.
        checksum = response.headers.get("x-amz-checksum-crc32")
        if checksum is not None and "-" not in checksum:
            self.assertEqual(checksum, crc(data))

    def check_objects(self, key):
        for data in b"", VALUE:
            self.send("PutObject", "PUT", key, data, METADATA)
            self.expect_download(key, data)
        headers = self.send("HeadObject", "HEAD", key).headers
        for name, value in METADATA.items():
            self.assertEqual(headers.get(name), value)
        self.assertEqual(headers.get("content-length"), str(len(VALUE)))

        self.expect_download(key, VALUE[10:20], {"range": "bytes=10-19"}, status=206)
        self.expect_download(key, VALUE, status=206, partNumber=1)

        self.send("CopyObject", "PUT", key + "-copy", b"", {"x-amz-copy-source": key[1:]})
        self.assert_object(key + "-copy", VALUE, METADATA)

    def check_listings_and_deletes(self, bucket):
        query = {"list_type": 2, "delimiter": "/", "max_keys": 1}
        first = self.send("ListObjectsV2", "GET", bucket, **query)
        second = self.send("ListObjectsV2", "GET", bucket, **query,
                           continuation_token=text(first, "NextContinuationToken"))
        self.assertEqual(texts(first, "Contents/Key"), ["k"])
        self.assertEqual(texts(second, "Contents/Key"), ["k-copy"])

        self.send("DeleteObject", "DELETE", self.bucket + "/k", status=204)
        self.send("DeleteObjects", "POST", bucket, delete_document(["k-copy"]), delete="")
        for key in "/k", "/k-copy":
            response = self.send("GetObject", "GET", self.bucket + key, status=404)
            self.assert_s3_error(response, 404, "NoSuchKey")

    def check_multipart_transfers(self, key):
        parts = {1: PART, 2: b"end"}
        created = self.send("CreateMultipartUpload", "POST", key, b"", uploads="")
        upload = text(created, "UploadId")

        listed = ""
        for number, part in parts.items():
            response = self.send("UploadPart", "PUT", key, part, uploadId=upload, partNumber=number)
            listed += f"<Part><ETag>{response.headers['etag']}</ETag><PartNumber>{number}</PartNumber>"
            if "x-amz-checksum-algorithm" in self.sdk["CreateMultipartUpload"]:
                listed += f"<ChecksumCRC32>{response.headers['x-amz-checksum-crc32']}</ChecksumCRC32>"
            listed += "</Part>"

        document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        completed = self.send("CompleteMultipartUpload", "POST", key, document, uploadId=upload)
        tag = text(completed, "ETag")
        for number, part in parts.items():
            self.expect_download(key, part, {"if-match": tag}, 206, partNumber=number)
        self.expect_download(key, b"end", {"if-match": tag, "range": f"bytes={len(PART)}-"}, 206)

        source = {"x-amz-copy-source": key[1:], "x-amz-copy-source-if-match": tag,
                  "x-amz-copy-source-range": "bytes=10-19"}
        response = self.send("UploadPartCopy", "PUT", key + "-copy", b"", source,
                             uploadId=self.begin_multipart(key + "-copy"), partNumber=1)
        self.assertEqual(text(response, "ETag"), etag(PART[10:20]))

    def test_the_requests_of_every_sdk_succeed(self):
        self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        for name, sdk in SDKS.items():
            with self.subTest(name):
                self.sdk = sdk
                self.bucket = "/" + name
                # The JavaScript SDK ends the path of a bucket with a slash.
                bucket = self.bucket + "/" if self.sdk is JAVASCRIPT else self.bucket

                self.send("CreateBucket", "PUT", bucket, b"")
                self.check_objects(self.bucket + "/k")
                self.check_listings_and_deletes(bucket)
                self.check_multipart_transfers(self.bucket + "/large")

                presigned = self.presigned_v2 if name.startswith("boto3") else self.presigned_v4
                presigned("PUT", self.bucket + "/presigned", VALUE)
                download = presigned("GET", self.bucket + "/presigned")
                self.assertTrue(download.body == VALUE)
