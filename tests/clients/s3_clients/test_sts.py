"""Real clients ask for temporary access keys and use them. One that is allowed nothing can do nothing."""
import io
import json
import pathlib
import re

from client_store import CA, KEY, REGION, SECRET, ClientTest
from command_runner import FAILURE
from harness import ROOT
from s3 import S3, texts
from sessions import Session, policy, statement

import botocore.exceptions  # `client_store` puts it on the path.
import botocore.session
import minio
import pyarrow
from minio.credentials import AssumeRoleProvider
from pyarrow import fs, parquet

ROLE = {"RoleArn": "arn:aws:iam::000000000000:role/any", "RoleSessionName": "job"}
SESSION_POLICY_MAX = 2048  # This is the store's limit for a session's policy, in bytes.


def credentials_in(response):
    return [response["Credentials"][name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]


class Sts(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.root, self.sts = self.cluster.boto3(), self.cluster.boto3(service="sts")
        self.root.create_bucket(Bucket=self.bucket)
        self.policy = policy(statement("s3:*", f"arn:aws:s3:::{self.bucket}/in/*"),
                             statement("s3:GetBucketLocation", "arn:aws:s3:::" + self.bucket))

    def assume(self, text):
        return credentials_in(self.sts.assume_role(**ROLE, Policy=text, Tags=[{"Key": "a", "Value": "b"}]))

    def error_of(self, call, **arguments):
        with self.assertRaises(botocore.exceptions.ClientError) as caught:
            call(**arguments)
        return caught.exception.response["Error"]["Code"]

    def test_the_example_in_the_manual(self):
        page = pathlib.Path(ROOT, "tools/manual/larder-security.7.md").read_text()
        example = re.search(r"## Temporary access keys\n.*?```sh\n(.*?)```", page, re.S)[1]
        self.root.create_bucket(Bucket="lake")
        for name in ("orders/a", "staff/a"):
            self.root.put_object(Bucket="lake", Key=name, Body=b"value")
        output = self.run_client("sh", "-c",
                                 example.replace("https://store1:9000", self.cluster.s3_url)).stdout
        key, secret, token = credentials_in(json.loads(output))
        copy = ["env", "AWS_ACCESS_KEY_ID=" + key, "AWS_SECRET_ACCESS_KEY=" + secret,
                "AWS_SESSION_TOKEN=" + token, "aws", "s3", "cp"]
        self.assertEqual(self.run_client(*copy, "s3://lake/orders/a", "-").stdout, "value")
        self.assertIn("403", self.run_client(*copy, "s3://lake/staff/a", "-", exit_status=FAILURE).stderr)

    def test_boto3(self):
        # A session without a policy may write outside in/.
        key, secret, token = credentials_in(self.sts.get_session_token())
        self.cluster.boto3(secret, key, token).put_object(Bucket=self.bucket, Key="out", Body=b"value")

        # An invalid policy and managed policies are refused.
        self.assertEqual(self.error_of(self.sts.assume_role, **ROLE, Policy="{}"), "MalformedPolicyDocument")
        self.assertEqual(self.error_of(self.sts.assume_role, **ROLE, PolicyArns=[{"arn": ROLE["RoleArn"]}]),
                         "InvalidArgument")

        # Presigned URLs and forms of both signature versions obey the session's policy.
        key, secret, token = self.assume(self.policy.ljust(SESSION_POLICY_MAX))
        for version in ("s3", "s3v4"):
            s3 = self.cluster.boto3(secret, key, token, signature_version=version)
            for name, allowed in (("in/" + version, True), ("out", False)):
                target = {"Bucket": self.bucket, "Key": name}
                form = s3.generate_presigned_post(**target)
                fields = [word for field in form["fields"].items()
                          for word in ("--form-string", "=".join(field))]
                responses = [self.curl_url(s3.generate_presigned_url("put_object", target), "-T", "-",
                                           data=b"v"),
                             self.curl_url(s3.generate_presigned_url("get_object", target)),
                             self.curl_url(form["url"], *fields, "-F", "file=@-", data=b"form")]
                self.assertEqual([response.status for response in responses],
                                 [200, 200, 204] if allowed else [403] * 3, responses)
            self.assertEqual(s3.get_object(Bucket=self.bucket, Key="in/" + version)["Body"].read(), b"form")

        # The refused requests have not changed the object.
        self.expect_stored({"out": b"value"})

    def test_minio_py(self):
        provider = AssumeRoleProvider(sts_endpoint=self.cluster.s3_url, access_key=KEY, secret_key=SECRET,
                                      policy=self.policy, region=REGION)
        client = minio.Minio(endpoint=self.cluster.s3_address, credentials=provider, secure=False)
        client.put_object(bucket_name=self.bucket, object_name="in/a", data=io.BytesIO(b"value"), length=5)
        self.expect_stored({"in/a": b"value"})
        with self.assertRaisesRegex(minio.S3Error, "AccessDenied"):
            client.put_object(bucket_name=self.bucket, object_name="out", data=io.BytesIO(b"x"), length=1)

    def test_pyarrow(self):
        key, secret, token = self.assume(self.policy)
        s3 = fs.S3FileSystem(
            endpoint_override=self.cluster.s3_url, access_key=key, secret_key=secret, session_token=token,
            region=REGION, tls_ca_file_path=CA.cert, connect_timeout=60, request_timeout=60,
            retry_strategy=fs.AwsStandardS3RetryStrategy(1))
        table = pyarrow.table({"n": range(1000)})
        parquet.write_table(table, self.bucket + "/in/table", filesystem=s3)
        self.assertEqual(parquet.read_table(self.bucket + "/in/table", filesystem=s3), table)
        with self.assertRaisesRegex(OSError, "ACCESS_DENIED"):
            parquet.write_table(table, self.bucket + "/out", filesystem=s3)

    def send(self, s3, operation, bucket, upload):
        """Sends an operation with its required parameters and headers."""
        path, _, fixed = operation.http["requestUri"].partition("?")
        path = path.replace("{Key+}", "key").replace("{Bucket}", bucket)
        query = dict(parameter.partition("=")[::2] for parameter in fixed.split("&") if parameter)
        values = {"uploadId": upload, "x-amz-copy-source": self.bucket + "/key",
                  "x-amz-object-attributes": "ETag"}
        headers = {}
        for name in operation.input_shape.required_members:
            serialization = operation.input_shape.members[name].serialization
            if serialization.get("location") in ("querystring", "header"):
                place = headers if serialization["location"] == "header" else query
                place[serialization["name"]] = values.get(serialization["name"], "1")
        method, body = operation.http["method"], None
        if "delete" in query:
            body = b"<Delete><Object><Key>key</Key></Object></Delete>"
        elif method in ("PUT", "POST"):
            body = b""
        return s3.request(method, path, body, headers, **query)

    def test_a_session_that_is_allowed_nothing(self):
        """Every operation in botocore's model of S3 fails, although the bucket's policy allows everything."""
        port, empty = int(self.cluster.s3_address.split(":")[1]), self.bucket + "-empty"
        root = S3(port, (KEY, SECRET))
        self.root.create_bucket(Bucket=empty)
        self.root.put_object(Bucket=self.bucket, Key="key", Body=b"value", Tagging="a=b", ACL="public-read")
        self.root.put_bucket_policy(Bucket=self.bucket, Policy=policy(statement(
            "s3:*", ["arn:aws:s3:::" + self.bucket, f"arn:aws:s3:::{self.bucket}/*"], Principal="*")))
        upload = self.root.create_multipart_upload(Bucket=self.bucket, Key="key")["UploadId"]
        # Load a fresh model, because a boto3 client removes the bucket from the paths in its own model.
        model = botocore.session.get_session().get_service_model("s3")
        operations = [model.operation_model(name) for name in model.operation_names]

        def state():
            responses = [self.send(root, operation, bucket, upload) for operation in operations
                         if operation.http["method"] == "GET" for bucket in (self.bucket, empty)]
            return [(response.status, response.body if response.status == 200 else None)
                    for response in responses]

        before = state()
        self.expect(root.get(f"/{self.bucket}/key"), 200)
        # The first policy allows no action of S3, and the second denies all that it allows.
        for nothing in (policy(statement("kms:Decrypt", "*")),
                        policy(statement("s3:*", "*"), statement("s3:*", "*", "Deny"))):
            session = Session(port, *self.assume(nothing))
            for operation in operations:
                for bucket in (self.bucket, empty, "missing"):
                    with self.subTest(operation=operation.name, bucket=bucket):
                        response = self.send(session, operation, bucket, upload)
                        lists_buckets = operation.name in ("ListBuckets", "ListDirectoryBuckets")
                        if lists_buckets and response.status == 200:
                            self.assertEqual(texts(response, "Buckets/Bucket"), [])
                        elif operation.name == "DeleteObjects" and bucket == "missing":
                            self.expect(response, 404)  # Only its keys are checked, and after its bucket.
                        elif operation.name == "DeleteObjects":
                            self.assertEqual(texts(response, "Error/Code"), ["AccessDenied"])
                        else:
                            self.expect(response, 403, 501)
        self.assertEqual(state(), before)
