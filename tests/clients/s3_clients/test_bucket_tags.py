"""Bucket tags with boto3 and the aws command."""
import json

from client_store import ClientTest

from botocore.exceptions import ClientError  # `client_store` puts it on the path.

TEAM_TAG = {"Key": "team", "Value": "größe + 1"}
EMPTY_TAG = {"Key": "empty", "Value": ""}


class BucketTags(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3()
        self.s3.create_bucket(Bucket=self.bucket)

    def put_tags(self, tags):
        self.s3.put_bucket_tagging(Bucket=self.bucket, Tagging={"TagSet": tags})

    def get_tags(self):
        return self.s3.get_bucket_tagging(Bucket=self.bucket)["TagSet"]

    def assert_no_tags(self):
        with self.assertRaisesRegex(ClientError, "NoSuchTagSet"):
            self.get_tags()

    def test_tags_are_returned_as_they_were_set(self):
        self.put_tags([TEAM_TAG, EMPTY_TAG])

        self.assertEqual(self.get_tags(), [TEAM_TAG, EMPTY_TAG])

    def test_the_aws_command_replaces_all_tags(self):
        self.put_tags([TEAM_TAG, EMPTY_TAG])

        self.run_client("aws", "--endpoint-url", self.cluster.s3_url, "s3api", "put-bucket-tagging",
                        "--bucket", self.bucket, "--tagging", json.dumps({"TagSet": [TEAM_TAG]}))

        self.assertEqual(self.get_tags(), [TEAM_TAG])

    def test_a_delete_removes_the_tags(self):
        self.put_tags([TEAM_TAG])

        self.s3.delete_bucket_tagging(Bucket=self.bucket)

        self.assert_no_tags()

    def test_an_empty_set_removes_the_tags(self):
        self.put_tags([TEAM_TAG, EMPTY_TAG])

        self.put_tags([])

        self.assert_no_tags()
