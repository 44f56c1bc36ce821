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
        port = int(self.cluster.s3_address.split(":")[1])
        self.s3 = S3(port, (KEY, SECRET))  # Unlike boto3, this client can send any request.
        self.empty_bucket = self.bucket + "-empty"
        self.boto3.create_bucket(Bucket=self.bucket)
        self.boto3.create_bucket(Bucket=self.empty_bucket)
        self.boto3.put_object(Bucket=self.bucket, Key="key", Body=b"value")

    def send(self, operation):
        """Sends an operation with its required query parameters, to the object or to the empty bucket.

        If the store mistook the operation for a plain PUT or DELETE, that target would change or disappear.
        """
        template, _, fixed_query = operation.http["requestUri"].partition("?")
        path = template.replace("{Bucket}/{Key+}", self.bucket + "/key")
        path = path.replace("{Bucket}", self.empty_bucket)

        query = dict(urllib.parse.parse_qsl(fixed_query, keep_blank_values=True))
        for name, member in operation.input_shape.members.items():
            # On the path "/", only the parameters distinguish an operation from ListBuckets.
            is_needed = name in operation.input_shape.required_members or path == "/"
            if is_needed and member.serialization.get("location") == "querystring":
                query[member.serialization["name"]] = "1"

        method = operation.http["method"]
        body = b"<Other/>" if method in ("PUT", "POST") else None
        return self.s3.request(method, path, body, **query)

    def assert_nothing_has_changed(self):
        self.assertEqual(self.s3.get(f"/{self.bucket}/key").body, b"value")
        self.expect(self.s3.head("/" + self.empty_bucket), 200)

    def test_every_other_operation_gets_its_status_and_changes_nothing(self):
        model = self.boto3.meta.service_model
        status_if_unset = {name: status for status, names in UNSET.items() for name in names.split()}

        for name in sorted(set(model.operation_names) - IMPLEMENTED):
            with self.subTest(name):
                response = self.send(model.operation_model(name))

                if name in status_if_unset:
                    self.expect(response, status_if_unset[name])
                else:
                    self.expect(response, 501)
                    self.assertEqual(text(response, "Code"), "NotImplemented")
                self.assert_nothing_has_changed()

    def test_a_presigned_upload_stores_its_metadata(self):
        for version in ("s3", "s3v4"):  # These are Signature Versions 2 and 4.
            target = {"Bucket": self.bucket, "Key": version}
            signer = self.cluster.boto3(signature_version=version)
            url = signer.generate_presigned_url("put_object", {**target, "Metadata": {"owner": "ann"}})
            # If boto3 has not put the metadata into the URL, the client must send it as a header.
            header = [] if "x-amz-meta-owner=ann" in url else ["-H", "x-amz-meta-owner: ann"]

            self.expect(self.curl_url(url, "-T", "-", *header, data=b"v"), 200)

            self.assertEqual(self.boto3.head_object(**target)["Metadata"], {"owner": "ann"})
