"""Responses have the members that clients read, harmless input is accepted, and extensions are refused.

The extensions are those of MinIO. Each test has an empty bucket, and `self.target` and `self.path` name the
key "key" in it. `self.s3` is boto3, and `self.raw` is the tests' own S3 client, which can send any request.
Its keywords become query parameters, except that `expires` makes it presign the URL.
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
        port = int(self.cluster.s3_address.split(":")[1])
        self.raw = S3(port, (KEY, SECRET))
        self.s3.create_bucket(Bucket=self.bucket)
        self.target = {"Bucket": self.bucket, "Key": "key"}
        self.path = f"/{self.bucket}/key"

    def error_details(self, call, **arguments):
        """Calls a method of boto3 on `self.target`. Returns its error, without the message and resource."""
        with self.assertRaises(self.s3.exceptions.ClientError) as caught:
            call(**self.target, **arguments)
        return {name: content for name, content in caught.exception.response["Error"].items()
                if name not in ("Message", "Resource")}

    def test_the_aws_common_runtime_client_uploads_and_downloads(self):
        crt_copy = [os.path.dirname(VENV) + "/crt/bin/python", os.path.dirname(__file__) + "/crt_copy.py"]
        files = {str(size): random_bytes(size) for size in (0, 5 * MIB + 1)}
        self.write_files("up", files)
        (self.home / "down").mkdir()

        for name in files:
            self.run_client(*crt_copy, "PUT", self.cluster.s3_address, self.path + name, "up/" + name)
            self.run_client(*crt_copy, "GET", self.cluster.s3_address, self.path + name, "down/" + name)

        self.expect_files("down", files)

    def test_an_invalid_range_is_reported_with_the_size_of_the_object(self):
        self.s3.put_object(**self.target, Body=b"value")
        upload_id = self.s3.create_multipart_upload(**self.target)["UploadId"]

        read_error = self.error_details(self.s3.get_object, Range="bytes=7-9")
        copy_error = self.error_details(self.s3.upload_part_copy, UploadId=upload_id, PartNumber=1,
                                        CopySource=self.target, CopySourceRange="bytes=7-9")

        expected = {"Code": "InvalidRange", "RangeRequested": "bytes=7-9", "ActualObjectSize": "5"}
        self.assertEqual(read_error, expected)
        self.assertEqual(copy_error, expected)

    def test_a_failed_completion_names_the_upload_or_the_part_that_caused_it(self):
        upload_id = self.s3.create_multipart_upload(**self.target)["UploadId"]
        self.s3.upload_part(**self.target, UploadId=upload_id, PartNumber=1, Body=b"abc")
        part = self.s3.upload_part(**self.target, UploadId=upload_id, PartNumber=2, Body=b"abc")
        etag = part["ETag"].strip('"')  # Both parts have the same content, and so the same ETag.

        def completion_error(part_numbers):
            parts = [{"PartNumber": number, "ETag": etag} for number in part_numbers]
            return self.error_details(self.s3.complete_multipart_upload, UploadId=upload_id,
                                      MultipartUpload={"Parts": parts})

        self.assertEqual(completion_error([2, 1]), {"Code": "InvalidPartOrder", "UploadId": upload_id})
        self.assertEqual(completion_error([1, 3]),
                         {"Code": "InvalidPart", "UploadId": upload_id, "PartNumber": "3", "ETag": etag})
        self.assertEqual(completion_error([1, 2]),
                         {"Code": "EntityTooSmall", "PartNumber": "1", "ETag": etag, "ProposedSize": "3",
                          "MinSizeAllowed": str(5 * MIB)})

    def test_a_client_with_a_wrong_clock_learns_the_time(self):
        two_hours = 7200
        tolerance = 900
        self.raw.skew = two_hours  # The client's clock is ahead.

        for name, query in {"signed in a header": {}, "presigned": {"expires": 60}}.items():
            with self.subTest(name):
                response = self.expect(self.raw.get("/", **query), 403)

                server_time = seconds_of(text(response, "ServerTime"))
                request_time = seconds_of(text(response, "RequestTime"))
                self.assertAlmostEqual(server_time, time.time(), delta=tolerance)
                self.assertAlmostEqual(request_time, time.time() + two_hours, delta=tolerance)

    def test_writes_ignore_response_parameters(self):
        query = {"expires": 600, "response_content_type": "a/b", "response_content_disposition": "inline"}

        self.expect(self.raw.put(self.path, b"value", {"Content-Type": "c/d"}, **query), 200)
        self.assertEqual(self.s3.head_object(**self.target)["ContentType"], "c/d")

        self.expect(self.raw.request("DELETE", self.path, **query), 204)

    def post_form_with(self, field):
        form = self.s3.generate_presigned_post(**self.target, Fields=dict(field), Conditions=[field])
        options = []
        for name, value in form["fields"].items():
            options += ["--form-string", f"{name}={value}"]
        return self.curl_url(form["url"], *options, "-F", "file=@-", data=b"form")

    def assert_bucket_is_empty(self):
        self.assertNotIn("Contents", self.s3.list_objects_v2(Bucket=self.bucket))

    def test_a_snowball_archive_is_refused_in_every_kind_of_upload(self):
        """MinIO would unpack such an archive into several objects."""
        client = minio.Minio(self.cluster.s3_address, access_key=KEY, secret_key=SECRET, secure=False)
        files = [SnowballObject("a", data=io.BytesIO(b"a"), length=1)]
        with self.assertRaisesRegex(minio.S3Error, "NotImplemented.*does not unpack"):
            client.upload_snowball_objects(self.bucket, files)

        error = self.error_details(self.s3.create_multipart_upload,
                                   Metadata={"snowball-auto-extract": "true"})
        self.assertEqual(error, {"Code": "NotImplemented"})

        self.expect(self.post_form_with({"x-amz-meta-snowball-auto-extract": "true"}), 501)
        self.assert_bucket_is_empty()

    def test_an_upload_that_declines_unpacking_is_accepted(self):
        self.s3.put_object(**self.target, Metadata={"snowball-auto-extract": "false"})

    def test_a_fanout_upload_is_refused(self):
        """MinIO would store such an upload under several keys."""
        self.expect(self.post_form_with({"x-minio-fanout-list": '{"key":"a"}'}), 501)
        self.assert_bucket_is_empty()

    def test_listing_a_zip_archive_is_refused(self):
        self.s3.put_object(Bucket=self.bucket, Key="dir/a.zip", Body=b"value")

        refusal = self.run_client(*self.mc_command(), "ls", "--zip", f"store/{self.bucket}/dir/a.zip/",
                                  exit_status=FAILURE)

        self.assertIn("ZIP archive", refusal.stderr)

    def test_the_header_for_zip_archives_is_harmless_on_an_ordinary_object(self):
        self.s3.put_object(**self.target, Body=b"value")

        self.expect(self.raw.get(self.path, {"x-minio-extract": "true"}), 200)

    def test_mc_can_neither_exclude_prefixes_from_versioning_nor_expire_all_versions(self):
        mc = self.mc_command()
        bucket = "store/" + self.bucket

        self.run_client(*mc, "version", "enable", "--excluded-prefixes", "dir/", bucket, exit_status=FAILURE)
        self.run_client(*mc, "ilm", "rule", "add", "--expire-days", "1", "--expire-all-object-versions",
                        bucket, exit_status=FAILURE)

    def test_mc_purges_only_a_single_object_without_versioning(self):
        mc = self.mc_command()
        bucket = "store/" + self.bucket
        for name in ("key", "dir/a.zip", "other"):
            self.s3.put_object(Bucket=self.bucket, Key=name, Body=b"value")

        refusal = self.run_client(*mc, "rm", "--force", "--purge", bucket + "/dir", exit_status=FAILURE)
        self.assertIn("Nothing was deleted", refusal.stderr)

        self.run_client(*mc, "rm", "--force", "--purge", bucket + "/key")
        self.expect(self.raw.get(self.path), 404)

        self.run_client(*mc, "version", "enable", bucket)
        self.run_client(*mc, "rm", "--force", "--purge", bucket + "/other", exit_status=FAILURE)

        # The ordinary ways to delete still work.
        self.run_client(*mc, "rm", "--force", bucket + "/other")
        self.run_client(*mc, "rm", "--force", "--recursive", "--versions", bucket + "/dir")
        self.run_client(*mc, "rb", "--force", bucket)

    def test_assume_role_reports_the_user_and_the_size_of_the_policy(self):
        sts = self.cluster.boto3(service="sts")
        padded_policy = policy(statement("s3:*", "*")).ljust(1024)

        response = sts.assume_role(RoleArn="arn:aws:iam::000000000000:role/any", RoleSessionName="job",
                                   PolicyArns=[], Tags=[], Policy=padded_policy)

        self.assertRegex(response["AssumedRoleUser"]["Arn"], r"^arn:aws:sts::\d{12}:assumed-role/\w+/[\w-]+$")
        self.assertRegex(response["AssumedRoleUser"]["AssumedRoleId"], r"^\w+:[\w-]+$")
        self.assertEqual(response["PackedPolicySize"], 50)  # This is a percentage of the allowed 2,048 bytes.

    def test_a_refused_assume_role_gets_the_error_document_of_sts(self):
        refusal = self.expect(assume_role(self.raw, PolicyArns="x"), 400)

        root = ElementTree.fromstring(refusal.body)
        self.assertEqual(root.tag, "{https://sts.amazonaws.com/doc/2011-06-15/}ErrorResponse")
        self.assertEqual(text(refusal, "Error/Type"), "Sender")

    def test_escapes_in_a_policy_match_only_the_literal_characters(self):
        arn = "arn:aws:s3:::" + self.bucket
        escaped = "${$}${*}${?}"
        status_by_folder = {"$*?": 200, "$a?": 403, "$*a": 403, escaped: 403}

        for operator in ("StringEquals", "StringLike"):
            session = Session.of(self.raw, Policy=policy(
                statement("s3:PutObject", f"{arn}/{escaped}/*"),
                statement("s3:ListBucket", arn, Condition={operator: {"s3:prefix": escaped}})))
            for folder, status in status_by_folder.items():
                with self.subTest(operator=operator, folder=folder):
                    self.expect(session.put(f"/{self.bucket}/{folder}/a", b"value"), status)
                    self.expect(session.get("/" + self.bucket, prefix=folder), status)
