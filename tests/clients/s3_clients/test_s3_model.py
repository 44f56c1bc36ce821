"""Sends each operation in botocore's model of S3 that is not in IMPLEMENTED, and checks that nothing changes.

Such an operation must get 501, unless UNSET has a status for it. A second test covers metadata in presigned
URLs.
"""
import urllib.parse

from client_store import KEY, SECRET, ClientTest
from s3 import S3, text

IMPLEMENTED = set("""
    AbortMultipartUpload CompleteMultipartUpload CopyObject CreateBucket CreateMultipartUpload DeleteBucket
    PutBucketTagging
    DeleteObject DeleteObjects GetObject GetObjectAttributes HeadBucket HeadObject ListBuckets
    PutBucketCors
    PutBucketLifecycle PutBucketLifecycleConfiguration
    GetBucketPolicyStatus PutBucketOwnershipControls PutBucketPolicy PutPublicAccessBlock
    DeleteObjectTagging GetObjectTagging PutObjectTagging GetObjectLegalHold PutObjectLegalHold
    GetObjectRetention PutObjectRetention PutObjectLockConfiguration
    PutBucketVersioning PutBucketNotification PutBucketNotificationConfiguration
    ListMultipartUploads ListObjects ListObjectsV2 ListObjectVersions ListParts PutObject UploadPart
    UploadPartCopy PutBucketAcl PutObjectAcl""".split())
# These report or delete a setting that the test never sets. They are grouped by their expected status.
UNSET = {
    200: """GetBucketAccelerateConfiguration GetBucketAcl GetBucketLocation GetBucketLogging
        GetBucketNotification GetBucketNotificationConfiguration GetBucketRequestPayment GetBucketVersioning
        GetObjectAcl ListObjectAnnotations""",
    204: """DeleteBucketCors DeleteBucketEncryption DeleteBucketLifecycle DeleteBucketOwnershipControls
        DeleteBucketPolicy DeleteBucketReplication DeleteBucketTagging DeleteBucketWebsite
        DeletePublicAccessBlock""",
    404: """GetBucketCors GetBucketEncryption GetBucketLifecycle GetBucketLifecycleConfiguration
        GetBucketOwnershipControls GetBucketPolicy GetBucketReplication GetBucketTagging GetBucketWebsite
        GetObjectLockConfiguration GetPublicAccessBlock"""}


class Model(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.boto3 = self.cluster.boto3()
        self.s3 = S3(int(self.cluster.s3_address.split(":")[1]), (KEY, SECRET))
        self.empty = self.bucket + "-empty"
        for bucket in (self.bucket, self.empty):
            self.boto3.create_bucket(Bucket=bucket)
        self.boto3.put_object(Bucket=self.bucket, Key="key", Body=b"value")

    def send(self, operation):
        """Sends an operation with its required query parameters, to the object or to an empty bucket."""
        path, _, fixed = operation.http["requestUri"].partition("?")
        path = path.replace("{Bucket}/{Key+}", self.bucket + "/key").replace("{Bucket}", self.empty)
        query = dict(urllib.parse.parse_qsl(fixed, keep_blank_values=True))
        for name, member in operation.input_shape.members.items():
            required = name in operation.input_shape.required_members or path == "/"
            if required and member.serialization.get("location") == "querystring":
                query[member.serialization["name"]] = "1"
        method = operation.http["method"]
        return self.s3.request(method, path, b"<Other/>" if method in ("PUT", "POST") else None, **query)

    def test_every_operation(self):
        model = self.boto3.meta.service_model
        statuses = {name: status for status, names in UNSET.items() for name in names.split()}
        for name in model.operation_names:
            if name in IMPLEMENTED:
                continue
            with self.subTest(name):
                response = self.send(model.operation_model(name))
                self.expect(response, statuses.get(name, 501))
                if name not in statuses:
                    self.assertEqual(text(response, "Code"), "NotImplemented")
                self.assertEqual(self.s3.get("/%s/key" % self.bucket).body, b"value")
                self.expect(self.s3.head("/" + self.empty), 200)

    def test_presigned_metadata(self):
        for version in ("s3", "s3v4"):
            url = self.cluster.boto3(signature_version=version).generate_presigned_url(
                "put_object", {"Bucket": self.bucket, "Key": version, "Metadata": {"owner": "ann"}})
            # If boto3 has not put the metadata into the URL, the client must send it as a header.
            header = [] if "x-amz-meta-owner=ann" in url else ["-H", "x-amz-meta-owner: ann"]
            self.expect(self.curl_url(url, "-T", "-", *header, data=b"v"), 200)
            self.assertEqual(self.boto3.head_object(Bucket=self.bucket, Key=version)["Metadata"],
                             {"owner": "ann"})
