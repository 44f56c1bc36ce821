"""Responses have the members that clients read, harmless input is accepted, and extensions are refused.

The extensions are those of MinIO. `self.s3` is boto3, and `self.raw` is the tests' own S3 client, which can
send any request. Its keywords become query parameters, except that `expires` makes it presign the URL.
"""
import io
import os
import time
from xml.etree import ElementTree

from client_store import KEY, MIB, SECRET, VENV, ClientTest, random_bytes
from command_runner import FAILURE
from prerequisites import seconds_of
from s3 import S3, text
from sessions import Session, assume_role, policy, statement

import minio  # `client_store` puts it on the path.
from minio.commonconfig import SnowballObject


class Dialects(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3()
        self.raw = S3(int(self.cluster.s3_address.split(":")[1]), (KEY, SECRET))
        self.s3.create_bucket(Bucket=self.bucket)
        self.target, self.path = {"Bucket": self.bucket, "Key": "key"}, f"/{self.bucket}/key"

    def error_details(self, call, **arguments):
        with self.assertRaises(self.s3.exceptions.ClientError) as caught:
            call(**self.target, **arguments)
        return {name: content for name, content in caught.exception.response["Error"].items()
                if name not in ("Message", "Resource")}

    def test_the_aws_common_runtime_client_uploads_and_downloads(self):
        crt = [os.path.dirname(VENV) + "/crt/bin/python", os.path.dirname(__file__) + "/crt_copy.py"]
        files = {str(size): random_bytes(size) for size in (0, 5 * MIB + 1)}
        self.write_files("up", files)
        (self.home / "down").mkdir()
        for name in files:
            for method, folder in (("PUT", "up/"), ("GET", "down/")):
                self.run_client(*crt, method, self.cluster.s3_address, self.path + name, folder + name)
        self.expect_files("down", files)

    def test_errors_about_ranges_and_parts(self):
        s3 = self.s3
        s3.put_object(**self.target, Body=b"value")
        upload = {"UploadId": s3.create_multipart_upload(**self.target)["UploadId"]}

        # An invalid range is reported with the object's size, for a read and for a copied part.
        outside = {"Code": "InvalidRange", "RangeRequested": "bytes=7-9", "ActualObjectSize": "5"}
        self.assertEqual(self.error_details(s3.get_object, Range="bytes=7-9"), outside)
        self.assertEqual(self.error_details(s3.upload_part_copy, **upload, PartNumber=1,
                                            CopySource=self.target,
                                            CopySourceRange="bytes=7-9"), outside)

        # A failed completion names the upload or the part that caused it.
        for number in (1, 2):
            etag = s3.upload_part(**self.target, **upload, PartNumber=number, Body=b"abc")["ETag"].strip('"')
        # The parts are out of order, part 3 does not exist, and part 1 is too small.
        for numbers, expected in (
                ((2, 1), {"Code": "InvalidPartOrder", **upload}),
                ((1, 3), {"Code": "InvalidPart", **upload, "PartNumber": "3", "ETag": etag}),
                ((1, 2), {"Code": "EntityTooSmall", "PartNumber": "1", "ETag": etag, "ProposedSize": "3",
                          "MinSizeAllowed": str(5 * MIB)})):
            parts = {"Parts": [{"PartNumber": number, "ETag": etag} for number in numbers]}
            found = self.error_details(s3.complete_multipart_upload, **upload, MultipartUpload=parts)
            self.assertEqual(found, expected)

    def test_a_client_with_a_wrong_clock_learns_the_time(self):
        self.raw.skew = 7200  # The client's clock is two hours ahead.
        for query in ({}, {"expires": 60}):
            response = self.expect(self.raw.get("/", **query), 403)
            for name, ahead in (("ServerTime", 0), ("RequestTime", 7200)):
                found = seconds_of(text(response, name))
                self.assertAlmostEqual(found, time.time() + ahead, delta=900)

    def test_writes_ignore_response_parameters(self):
        query = {"expires": 600, "response_content_type": "a/b", "response_content_disposition": "inline"}
        self.expect(self.raw.put(self.path, b"value", {"Content-Type": "c/d"}, **query), 200)
        self.assertEqual(self.s3.head_object(**self.target)["ContentType"], "c/d")
        self.expect(self.raw.request("DELETE", self.path, **query), 204)

    def test_uploads_that_minio_would_turn_into_several_objects(self):
        """MinIO unpacks a "snowball" archive, and stores a "fanout" upload under several keys."""
        client = minio.Minio(self.cluster.s3_address, access_key=KEY, secret_key=SECRET, secure=False)
        files = [SnowballObject("a", data=io.BytesIO(b"a"), length=1)]
        with self.assertRaisesRegex(minio.S3Error, "NotImplemented.*does not unpack"):
            client.upload_snowball_objects(self.bucket, files)
        found = self.error_details(self.s3.create_multipart_upload,
                                   Metadata={"snowball-auto-extract": "true"})
        self.assertEqual(found, {"Code": "NotImplemented"})
        for extra in ({"x-minio-fanout-list": '{"key":"a"}'}, {"x-amz-meta-snowball-auto-extract": "true"}):
            form = self.s3.generate_presigned_post(**self.target, Fields=dict(extra), Conditions=[extra])
            fields = [word for field in form["fields"].items() for word in ("--form-string", "=".join(field))]
            self.expect(self.curl_url(form["url"], *fields, "-F", "file=@-", data=b"form"), 501)
        self.assertNotIn("Contents", self.s3.list_objects_v2(Bucket=self.bucket))
        self.s3.put_object(**self.target, Metadata={"snowball-auto-extract": "false"})

    def test_extensions_of_mc(self):
        mc, bucket = self.mc_command(), "store/" + self.bucket
        for name in ("key", "dir/a.zip", "other"):
            self.s3.put_object(Bucket=self.bucket, Key=name, Body=b"value")

        # Listing a ZIP archive is refused, but the header is harmless on an ordinary object.
        self.assertIn("ZIP archive",
                      self.run_client(*mc, "ls", "--zip", bucket + "/dir/a.zip/", exit_status=FAILURE).stderr)
        self.expect(self.raw.get(self.path, {"x-minio-extract": "true"}), 200)

        # Purging a folder, excluding prefixes from versioning and expiring all versions are refused.
        self.assertIn("Nothing was deleted",
                      self.run_client(*mc, "rm", "--force", "--purge", bucket + "/dir",
                                      exit_status=FAILURE).stderr)
        self.run_client(*mc, "version", "enable", "--excluded-prefixes", "dir/", bucket, exit_status=FAILURE)
        self.run_client(*mc, "ilm", "rule", "add", "--expire-days", "1", "--expire-all-object-versions",
                        bucket, exit_status=FAILURE)

        # --purge deletes a single object, but only without versioning.
        self.run_client(*mc, "rm", "--force", "--purge", bucket + "/key")
        self.expect(self.raw.get(self.path), 404)
        self.run_client(*mc, "version", "enable", bucket)
        self.run_client(*mc, "rm", "--force", "--purge", bucket + "/other", exit_status=FAILURE)

        # The ordinary ways to delete still work.
        self.run_client(*mc, "rm", "--force", bucket + "/other")
        self.run_client(*mc, "rm", "--force", "--recursive", "--versions", bucket + "/dir")
        self.run_client(*mc, "rb", "--force", bucket)

    def test_sts_documents(self):
        response = self.cluster.boto3(service="sts").assume_role(
            RoleArn="arn:aws:iam::000000000000:role/any", RoleSessionName="job", PolicyArns=[], Tags=[],
            Policy=policy(statement("s3:*", "*")).ljust(1024))
        self.assertRegex(response["AssumedRoleUser"]["Arn"], r"^arn:aws:sts::\d{12}:assumed-role/\w+/[\w-]+$")
        self.assertRegex(response["AssumedRoleUser"]["AssumedRoleId"], r"^\w+:[\w-]+$")
        self.assertEqual(response["PackedPolicySize"], 50)  # The policy has 1,024 of the allowed 2,048 bytes.

        # A refused AssumeRole gets the error document of STS, and not that of S3.
        refusal = self.expect(assume_role(self.raw, PolicyArns="x"), 400)
        self.assertEqual(ElementTree.fromstring(refusal.body).tag,
                         "{https://sts.amazonaws.com/doc/2011-06-15/}ErrorResponse")
        self.assertEqual(text(refusal, "Error/Type"), "Sender")

    def test_escapes_in_a_policy(self):
        """In a policy, ${$}, ${*} and ${?} stand for the literal characters, and are not wildcards."""
        arn, escaped = "arn:aws:s3:::" + self.bucket, "${$}${*}${?}"
        for operator in ("StringEquals", "StringLike"):
            session = Session.of(self.raw, Policy=policy(
                statement("s3:PutObject", f"{arn}/{escaped}/*"),
                statement("s3:ListBucket", arn, Condition={operator: {"s3:prefix": escaped}})))
            for name, status in (("$*?", 200), ("$a?", 403), ("$*a", 403), (escaped, 403)):
                self.expect(session.put(f"/{self.bucket}/{name}/a", b"value"), status)
                self.expect(session.get("/" + self.bucket, prefix=name), status)
