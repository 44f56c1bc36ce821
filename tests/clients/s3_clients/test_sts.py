"""Real clients ask the STS API for temporary access keys, and use them.

A session is a temporary access key with its secret key and token. A policy in the request limits what the
session may do. Each test has an empty bucket, and `self.root` is the administrator's client.
"""
import io
import itertools
import pathlib
import re
import urllib.parse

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
    """Returns the access key, the secret key and the session token."""
    return [response["Credentials"][name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]


class Sts(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.root = self.cluster.boto3()
        self.sts = self.cluster.boto3(service="sts")
        self.root.create_bucket(Bucket=self.bucket)

    def policy_for_folder_in(self):
        """Returns a policy that allows everything below in/, and asking for the bucket's region."""
        return policy(statement("s3:*", f"arn:aws:s3:::{self.bucket}/in/*"),
                      statement("s3:GetBucketLocation", "arn:aws:s3:::" + self.bucket))

    def assume_role(self, session_policy):
        response = self.sts.assume_role(**ROLE, Policy=session_policy, Tags=[{"Key": "a", "Value": "b"}])
        return credentials_in(response)

    def assert_role_refused(self, code, **arguments):
        with self.assertRaises(botocore.exceptions.ClientError) as caught:
            self.sts.assume_role(**ROLE, **arguments)
        self.assertEqual(caught.exception.response["Error"]["Code"], code)

    def test_the_session_in_the_manual_reads_only_its_folder(self):
        page = pathlib.Path(ROOT, "tools/manual/larder-security.7.md").read_text()
        example = re.search(r"## Temporary access keys\n.*?```sh\n(.*?)```", page, re.S)[1]
        self.root.create_bucket(Bucket="lake")
        for name in ("orders/a", "staff/a"):
            self.root.put_object(Bucket="lake", Key=name, Body=b"value")

        # The example asks for a session that is limited to lake/orders/.
        finished = self.run_client("sh", "-c", example.replace("https://store1:9000", self.cluster.s3_url))
        key, secret, token = credentials_in(finished.json())
        session = {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, "AWS_SESSION_TOKEN": token}

        download = self.run_client("aws", "s3", "cp", "s3://lake/orders/a", "-", variables=session)
        self.assertEqual(download.stdout, "value")
        refusal = self.run_client("aws", "s3", "cp", "s3://lake/staff/a", "-", variables=session,
                                  exit_status=FAILURE)
        self.assertIn("403", refusal.stderr)

    def test_a_session_without_a_policy_may_write(self):
        key, secret, token = credentials_in(self.sts.get_session_token())
        s3 = self.cluster.boto3(key=key, secret=secret, token=token)

        s3.put_object(Bucket=self.bucket, Key="out", Body=b"value")

        self.expect_stored({"out": b"value"})

    def test_an_invalid_policy_is_refused(self):
        self.assert_role_refused("MalformedPolicyDocument", Policy="{}")

    def test_managed_policies_are_refused(self):
        self.assert_role_refused("InvalidArgument", PolicyArns=[{"arn": ROLE["RoleArn"]}])

    def presigned_put(self, s3, key):
        url = s3.generate_presigned_url("put_object", {"Bucket": self.bucket, "Key": key})
        return self.curl_url(url, "-T", "-", data=b"v")

    def presigned_get(self, s3, key):
        return self.curl_url(s3.generate_presigned_url("get_object", {"Bucket": self.bucket, "Key": key}))

    def post_form(self, s3, key, content):
        form = s3.generate_presigned_post(Bucket=self.bucket, Key=key)
        fields = []
        for name, value in form["fields"].items():
            fields += ["--form-string", f"{name}={value}"]
        return self.curl_url(form["url"], *fields, "-F", "file=@-", data=content)

    def test_presigned_urls_and_forms_obey_the_policy_of_the_session(self):
        self.root.put_object(Bucket=self.bucket, Key="out", Body=b"value")
        longest_policy = self.policy_for_folder_in().ljust(SESSION_POLICY_MAX)
        key, secret, token = self.assume_role(longest_policy)

        for version in ("s3", "s3v4"):  # These are Signature Versions 2 and 4.
            with self.subTest(version):
                s3 = self.cluster.boto3(key=key, secret=secret, token=token, signature_version=version)
                allowed = "in/" + version

                self.expect(self.presigned_put(s3, allowed), 200)
                self.expect(self.presigned_get(s3, allowed), 200)
                self.expect(self.post_form(s3, allowed, b"form"), 204)
                self.assertEqual(s3.get_object(Bucket=self.bucket, Key=allowed)["Body"].read(), b"form")

                self.expect(self.presigned_put(s3, "out"), 403)
                self.expect(self.presigned_get(s3, "out"), 403)
                self.expect(self.post_form(s3, "out", b"form"), 403)
                self.expect_stored({"out": b"value"})

    def test_minio_py_gets_a_session_and_is_limited_by_its_policy(self):
        provider = AssumeRoleProvider(sts_endpoint=self.cluster.s3_url, access_key=KEY, secret_key=SECRET,
                                      policy=self.policy_for_folder_in(), region=REGION)
        client = minio.Minio(endpoint=self.cluster.s3_address, credentials=provider, secure=False)

        client.put_object(bucket_name=self.bucket, object_name="in/a", data=io.BytesIO(b"value"), length=5)
        self.expect_stored({"in/a": b"value"})

        with self.assertRaisesRegex(minio.S3Error, "AccessDenied"):
            client.put_object(bucket_name=self.bucket, object_name="out", data=io.BytesIO(b"x"), length=1)

    def test_pyarrow_uses_a_session_and_is_limited_by_its_policy(self):
        key, secret, token = self.assume_role(self.policy_for_folder_in())
        s3 = fs.S3FileSystem(
            endpoint_override=self.cluster.s3_url, access_key=key, secret_key=secret, session_token=token,
            region=REGION, tls_ca_file_path=CA.cert, connect_timeout=60, request_timeout=60,
            retry_strategy=fs.AwsStandardS3RetryStrategy(max_attempts=1))
        table = pyarrow.table({"n": range(1000)})

        parquet.write_table(table, self.bucket + "/in/table", filesystem=s3)
        self.assertEqual(parquet.read_table(self.bucket + "/in/table", filesystem=s3), table)

        with self.assertRaisesRegex(OSError, "ACCESS_DENIED"):
            parquet.write_table(table, self.bucket + "/out", filesystem=s3)

    def send(self, s3, operation, bucket, upload_id):
        """Sends an operation of botocore's model to the bucket, or to its object "key"."""
        template, _, fixed_query = operation.http["requestUri"].partition("?")
        path = template.replace("{Key+}", "key").replace("{Bucket}", bucket)
        query = dict(urllib.parse.parse_qsl(fixed_query, keep_blank_values=True))

        # Each required parameter and header gets the value "1", unless it needs a meaningful value.
        meaningful = {"uploadId": upload_id, "x-amz-copy-source": self.bucket + "/key",
                      "x-amz-object-attributes": "ETag"}
        headers = {}
        for member in operation.input_shape.required_members:
            serialization = operation.input_shape.members[member].serialization
            name = serialization.get("name")
            if serialization.get("location") == "querystring":
                query[name] = meaningful.get(name, "1")
            elif serialization.get("location") == "header":
                headers[name] = meaningful.get(name, "1")

        method = operation.http["method"]
        body = None
        if "delete" in query:
            body = b"<Delete><Object><Key>key</Key></Object></Delete>"
        elif method in ("PUT", "POST"):
            body = b""
        return s3.request(method, path, body, headers, **query)

    def assert_achieved_nothing(self, operation, bucket, response):
        if operation.name in ("ListBuckets", "ListDirectoryBuckets") and response.status == 200:
            self.assertEqual(texts(response, "Buckets/Bucket"), [])
        elif operation.name == "DeleteObjects" and bucket == "missing":
            # Permissions are checked for each key, which happens after the bucket is looked up.
            self.expect(response, 404)
        elif operation.name == "DeleteObjects":
            self.assertEqual(texts(response, "Error/Code"), ["AccessDenied"])
        else:
            self.expect(response, 403, 501)

    def test_a_session_that_is_allowed_nothing_fails_in_every_operation(self):
        port = int(self.cluster.s3_address.split(":")[1])
        raw_root = S3(port, (KEY, SECRET))  # Unlike boto3, this client can send any request.
        empty_bucket = self.bucket + "-empty"
        self.root.create_bucket(Bucket=empty_bucket)
        self.root.put_object(Bucket=self.bucket, Key="key", Body=b"value", Tagging="a=b", ACL="public-read")
        upload_id = self.root.create_multipart_upload(Bucket=self.bucket, Key="key")["UploadId"]

        # The bucket's policy allows everything to everyone, which must not help the session.
        arn = "arn:aws:s3:::" + self.bucket
        open_policy = policy(statement("s3:*", [arn, arn + "/*"], Principal="*"))
        self.root.put_bucket_policy(Bucket=self.bucket, Policy=open_policy)

        # Load a fresh model, because a boto3 client removes the bucket from the paths in its own model.
        model = botocore.session.get_session().get_service_model("s3")
        operations = [model.operation_model(name) for name in model.operation_names]
        reads = [operation for operation in operations if operation.http["method"] == "GET"]

        def read_everything():
            """Leaves out the bodies of errors, because each has its own request ID."""
            results = {}
            for operation, bucket in itertools.product(reads, (self.bucket, empty_bucket)):
                response = self.send(raw_root, operation, bucket, upload_id)
                results[operation.name, bucket] = response.body if response.status == 200 else response.status
            return results

        before = read_everything()
        self.expect(raw_root.get(f"/{self.bucket}/key"), 200)

        policies = {"allows no action of S3": policy(statement("kms:Decrypt", "*")),
                    "denies what it allows": policy(statement("s3:*", "*"), statement("s3:*", "*", "Deny"))}
        for name, session_policy in policies.items():
            session = Session(port, *self.assume_role(session_policy))
            for operation, bucket in itertools.product(operations, (self.bucket, empty_bucket, "missing")):
                with self.subTest(policy=name, operation=operation.name, bucket=bucket):
                    response = self.send(session, operation, bucket, upload_id)
                    self.assert_achieved_nothing(operation, bucket, response)

        self.assertEqual(read_everything(), before)
