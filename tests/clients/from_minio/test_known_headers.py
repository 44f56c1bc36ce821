"""Sends every header that larder knows with every S3 operation, to larder and to a real MinIO.

If only larder refuses a request, ONLY_LARDER_REFUSES must give the reason. The operations come from
botocore's model of S3, and the list of headers is checked against larder's source.
"""
import hashlib
import itertools
import pathlib
import re
import zlib
from typing import NamedTuple
from urllib.parse import parse_qsl

from client_keys import encryption_that_blocks, sse_c_headers
from client_store import CA, KEY, REGION, SECRET, ClientTest, KeyedStore
from harness import ROOT, Raw
from locks import EARLY, HOLD, MODE, UNTIL, configuration, versioning
from real_minio import Minio
from s3 import S3, b64, delete_document, text
from sessions import policy, statement
from waiting import wait_for

PAST = "Mon, 01 Jan 2001 00:00:00 GMT"
FUTURE = "Fri, 01 Jan 2100 00:00:00 GMT"
SSE = "x-amz-server-side-encryption"

# Each of these names follows "x-amz-". In all values, {bucket} and {crc} depend on the request.
SINGLE = {
    "acl": "private",
    "api-version": "2006-03-01",
    "bucket-namespace": "global",
    "bucket-object-lock-enabled": "true",
    "bucket-object-lock-token": "token",
    "bypass-governance-retention": "true",
    "cf-id": "1",
    "checksum-algorithm": "CRC32",
    "checksum-crc32": "{crc}",
    "checksum-mode": "ENABLED",
    "confirm-remove-self-bucket-access": "true",
    "copy-source": "{bucket}/source",
    "copy-source-if-match": "*",
    "copy-source-if-modified-since": PAST,
    "copy-source-if-none-match": '"0"',
    "copy-source-if-unmodified-since": FUTURE,
    "copy-source-range": "bytes=0-1",
    "expected-bucket-owner": "1",
    "id-2": "1",
    "larder-import": "1",
    "larder-import-after": "none",
    "max-parts": "1",
    "meta-colour": "blue",
    "metadata-directive": "REPLACE",
    "mfa": "1 2",
    "mp-object-size": "5",
    "object-annotation-directive": "COPY",
    "object-attributes": "ETag",
    "object-lock-event-hold": "OFF",
    "object-ownership": "ObjectWriter",
    "optional-object-attributes": "RestoreStatus",
    "part-number-marker": "0",
    "request-id": "1",
    "request-payer": "requester",
    "sdk-checksum-algorithm": "CRC32",
    "sdk-invocation-id": "1",
    "sdk-request": "attempt=1",
    "sdk-retry": "0/0",
    "server-side-encryption": "AES256",
    "server-side-encryption-bucket-key-enabled": "true",
    "skip-destination-validation": "true",
    "source-expected-bucket-owner": "1",
    "storage-class": "STANDARD",
    "tagging": "a=b",
    "tagging-directive": "REPLACE",
    "te": "append-md5",
    "transition-default-minimum-object-size": "varies_by_storage_class",
    "user-agent": "sdk",
}
# Each entry is a set of headers that are sent together, under a label.
HEADERS = {name: {"x-amz-" + name: value} for name, value in SINGLE.items()} | {
    "key": sse_c_headers(),
    "copy-source-key": sse_c_headers(source=True),
    "both-keys": sse_c_headers() | sse_c_headers(source=True),
    "kms": {SSE: "aws:kms", SSE + "-aws-kms-key-id": "id", SSE + "-context": b64(b"{}")},
    "retention": {MODE: "GOVERNANCE", UNTIL: EARLY},
    "hold": {HOLD: "ON"},
    "grants": {"x-amz-grant-" + name: "id=" + KEY
               for name in ("read", "write", "read-acp", "write-acp", "full-control")},
    "checksum-type": {"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT"},
    "if-match": {"if-match": "*"},
    "if-none-match": {"if-none-match": '"0"'},
    "if-modified-since": {"if-modified-since": PAST},
    "if-unmodified-since": {"if-unmodified-since": FUTURE},
    "range": {"range": "bytes=0-1"},
    "content-range": {"content-range": "bytes 0-4/10"},
    "stored": {"cache-control": "no-store", "content-disposition": "inline", "content-encoding": "identity",
               "content-language": "en", "content-type": "text/plain", "expires": FUTURE}}
# These belong to the signature or to the framing of one body, so no client can be configured to send them.
PER_REQUEST = {"x-amz-date", "x-amz-content-sha256", "x-amz-decoded-content-length", "x-amz-security-token",
               "x-amz-trailer"}

UPLOADS = "PutObject|CopyObject|UploadPart(Copy)?|(Create|Complete)MultipartUpload"


class Refusal(NamedTuple):
    labels: str  # a pattern for labels in HEADERS
    operations: str  # a pattern for the names of S3 operations
    reason: str

    def covers(self, label, operation_name):
        return re.fullmatch(self.labels, label) and re.fullmatch(self.operations, operation_name)


ONLY_LARDER_REFUSES = [
    Refusal(labels="if-(match|none-match|unmodified-since)",
            operations="CreateBucket|(Put|Delete)(?!Object$).+",
            reason="larder cannot check a condition for this change, and would make it unconditionally."),
    Refusal(labels="larder-import(-after)?", operations="(Put|Delete|Copy|Create|Complete).+",
            reason="Only `larder import` sends this header, which is a condition too. MinIO ignores it."),
    Refusal(labels="(content-)?range", operations=f"{UPLOADS}|DeleteObjects?",
            reason="The client would expect a partial change, and would lose the whole object."),
    Refusal(labels="kms", operations=UPLOADS,
            reason="larder has no KMS, and success would seem to confirm the encryption."),
    Refusal(labels="retention|hold", operations="PutObject(Retention|LegalHold)",
            reason="The lock comes from the body, so the header's protection would be missing."),
    Refusal(labels="retention|hold", operations="CreateBucket",
            reason="The client would expect a bucket that protects its objects."),
    Refusal(labels="acl|grants", operations="Put(Bucket|Object)Acl",
            reason="The header and the body are two different ACLs."),
    Refusal(labels="checksum-crc32", operations="CreateMultipartUpload",
            reason="The checksum would never be verified."),
    Refusal(labels="copy-source", operations="PutObject|UploadPart",
            reason="The request would be a copy, and its body would be lost."),
    Refusal(labels="copy-source", operations="CreateBucket",
            reason="A copy whose target lacks the object's name would seem to succeed."),
    Refusal(labels="copy-source-(if-.+|range)", operations="PutObject|UploadPart",
            reason="A copy that has lost its source would replace the object, unconditionally."),
    Refusal(labels="copy-source-range", operations="CopyObject",
            reason="The copy would contain more than the client has asked for."),
    Refusal(labels="copy-source-key", operations="PutObject|UploadPart",
            reason="The only encryption key is in the wrong headers, so the data would be stored as plain "
                   "text."),
    Refusal(labels="copy-source-key|both-keys", operations="UploadPartCopy",
            reason="The source is not encrypted, and success would seem to confirm that it is."),
]

TAGS = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
ACL = b"""<AccessControlPolicy><Owner><ID>%s</ID></Owner><AccessControlList><Grant><Grantee
    xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser"><ID>%s</ID></Grantee>
    <Permission>FULL_CONTROL</Permission></Grant></AccessControlList></AccessControlPolicy>
    """ % (KEY.encode(), KEY.encode())
BODIES = {
    "PutObject": b"value", "UploadPart": b"value", "DeleteObjects": delete_document(["object"]),
    "PutObjectTagging": TAGS, "PutBucketTagging": TAGS, "PutObjectAcl": ACL, "PutBucketAcl": ACL,
    "PutObjectLegalHold": b"<LegalHold><Status>ON</Status></LegalHold>",
    "PutObjectRetention": b"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>%s</RetainUntilDate>"
                          b"</Retention>" % EARLY.encode(),
    "PutObjectLockConfiguration": configuration(), "PutBucketVersioning": versioning("Enabled"),
    "PutBucketEncryption": encryption_that_blocks(b"NONE"), "PutBucketLogging": b"<BucketLoggingStatus/>",
    "PutBucketNotificationConfiguration": b"<NotificationConfiguration/>",
    "PutBucketPolicy": policy(statement("s3:GetObject", "arn:aws:s3:::{bucket}/a", Principal="*")).encode(),
    "PutBucketCors": b"<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin>"
                     b"<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>",
    "PutBucketLifecycleConfiguration": b"<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>"
                                       b"<Expiration><Days>9</Days></Expiration></Rule>"
                                       b"</LifecycleConfiguration>",
    "PutBucketOwnershipControls": b"<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership>"
                                  b"</Rule></OwnershipControls>",
    "PutPublicAccessBlock": b"<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls>"
                            b"</PublicAccessBlockConfiguration>"}


def is_served(response):
    """A 404 says that a setting is not set."""
    return response.status < 400 or response.status == 404


class Client(S3):
    """Keeps its connection, because thousands of TLS handshakes would be most of the test's cost."""

    region = REGION
    connection = None
    bucket_numbers = itertools.count()

    def close(self):
        if self.connection:
            self.connection.close()
        self.connection = None

    def request(self, method, path, body=None, fields=None, **query):
        if body:
            fields = {"content-md5": b64(hashlib.md5(body).digest()), **(fields or {})}
        if not self.connection:
            self.connection = Raw(self.port, 120, tls=True)  # The timeout is in seconds.
        self.connection.send(self.request_head(method, path, body, fields, **query) + (body or b""))
        response = self.connection.answer(method)
        if response.headers.get("connection") == "close":
            self.close()
        return response

    def prepare(self, *request, **query):
        """Sends a request that only sets the scene, and must succeed."""
        response = self.request(*request, **query)
        assert response.status == 200, (request, response)
        return response

    def name_bucket(self):
        """Chooses an unused name for the bucket of the next requests."""
        self.bucket = f"bucket-{next(self.bucket_numbers)}"

    def fill_new_bucket(self):
        self.name_bucket()
        self.prepare("PUT", "/" + self.bucket, b"", {"x-amz-bucket-object-lock-enabled": "true"})
        for name in "object", "source":
            self.prepare("PUT", f"/{self.bucket}/{name}", b"value", HEADERS["retention"] | HEADERS["hold"])

    def prepare_upload(self, name, path, headers):
        """Returns the query and the body. The upload gets the key and the lock that the request repeats."""
        repeated = {header: headers[header] for header in (*sse_c_headers(), MODE, UNTIL, HOLD)
                    if header in headers}
        created = self.prepare("POST", path, b"", repeated, uploads="")
        query = {"uploadId": text(created, "UploadId")}
        if name.startswith("UploadPart"):
            query["partNumber"] = 1
        if name != "CompleteMultipartUpload":
            return query, BODIES.get(name, b"")

        etag = self.prepare("PUT", path, b"value", repeated, partNumber=1, **query).headers["etag"]
        return query, f"<{name}><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></{name}>".encode()

    def call(self, operation, headers):
        """Sends a valid request for one of botocore's operations, with these further headers."""
        name = operation.name
        required = operation.input_shape.required_members
        if name in ("CreateBucket", "DeleteBucket"):
            self.name_bucket()
        path, _, fixed = operation.http["requestUri"].partition("?")
        path = path.replace("{Bucket}", self.bucket).replace("{Key+}", "object")
        query = dict(parse_qsl(fixed, keep_blank_values=True))
        body = BODIES.get(name, b"").replace(b"{bucket}", self.bucket.encode())

        if name in ("DeleteBucket", "DeleteObject"):
            self.prepare("PUT", path, b"")
        if "UploadId" in required:
            query, body = self.prepare_upload(name, path, headers)
        if "CopySource" in required:
            headers = headers | HEADERS["copy-source"]
        if "ObjectAttributes" in required:
            headers = headers | HEADERS["object-attributes"]

        # The checksum of a copy or of a completed upload covers the object, and not the request's body.
        checked = b"value" if "CopySource" in required or name == "CompleteMultipartUpload" else body
        crc = b64(zlib.crc32(checked).to_bytes(4, "big"))
        headers = {header: value.format(bucket=self.bucket, crc=crc) for header, value in headers.items()}
        return self.request(operation.http["method"], path, body, headers, **query)


class KnownHeaders(ClientTest):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = KeyedStore(tls=True, volumes=1)

    def connect(self, port, account):
        client = Client(port, account)
        self.addCleanup(client.close)
        return client

    def connect_to_larder(self):
        _, _, port = self.cluster.s3_address.rpartition(":")
        client = self.connect(int(port), (KEY, SECRET))
        # Wait until the store accepts objects with a client's encryption key.
        client.prepare("PUT", "/probe")
        wait_for("the store accepts keys", lambda: client.put("/probe/k", b"", sse_c_headers()).status == 200)
        return client

    def connect_to_minio(self):
        minio = Minio(self)
        minio.restart_with_tls(CA)
        return self.connect(minio.port, minio.s3.account)

    def refusals_only_by_larder(self, operation, larder, minio):
        """Returns larder's response for each entry of HEADERS that only larder refuses."""
        larder.fill_new_bucket()
        plain = larder.call(operation, {})
        if plain.status == 501 and operation.name not in BODIES:
            return {}  # test_s3_model.py checks which operations are implemented.
        self.assertTrue(is_served(plain), (operation.name, plain))
        self.assertNotRegex(plain.body, b"<Code>NoSuch(Bucket|Key|Upload)<", operation.name)

        # If MinIO lacks the operation, every refusal needs a reason.
        minio.fill_new_bucket()
        minio_has_it = is_served(minio.call(operation, {}))
        found = {}
        for label, headers in HEADERS.items():
            on_larder = larder.call(operation, headers)
            on_minio = minio.call(operation, headers)
            is_refused = on_larder.status >= 400 and on_larder.status != plain.status
            if is_refused and (is_served(on_minio) or not minio_has_it):
                found[label] = on_larder
        return found

    def test_every_refusal_that_minio_lacks_has_a_reason(self):
        minio = self.connect_to_minio()
        larder = self.connect_to_larder()
        model = self.cluster.boto3().meta.service_model

        unexplained = []
        unused = set(ONLY_LARDER_REFUSES)
        for operation in map(model.operation_model, model.operation_names):
            if operation.deprecated:
                continue
            for label, response in self.refusals_only_by_larder(operation, larder, minio).items():
                rows = {row for row in ONLY_LARDER_REFUSES if row.covers(label, operation.name)}
                unused -= rows
                if not rows:
                    message = text(response, "Message") if response.body else ""
                    unexplained.append(f"{operation.name} with {label}: {response.status} {message}")

        # Every refusal has a reason in the table, and every row of the table is still needed.
        self.assertEqual(unexplained, [])
        self.assertEqual(unused, set())

    def test_no_known_header_is_missing(self):
        files = ("common/http/server/allow_list.c", "master/s3/acls.h", "master/s3/dispatch.c",
                 "master/s3/header_rules.c", "master/s3/header_rules.h", "master/s3/objects/properties.h")
        source = "".join(pathlib.Path(ROOT, file).read_text() for file in files)
        known = set(re.findall(r'x-amz-[\w-]*\w(?=[ ="])', source))
        self.assertGreater(len(known), 50)  # The pattern still finds the names.

        never_sent = known.difference(PER_REQUEST, *HEADERS.values())
        # larder has no appends, and only checks that their header is not empty.
        self.assertEqual(never_sent, {"x-amz-write-offset-bytes"})
