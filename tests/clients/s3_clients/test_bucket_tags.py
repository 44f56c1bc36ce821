"""Bucket tags with boto3 and the aws command."""
import json

from client_store import ClientTest

from botocore.exceptions import ClientError  # `client_store` puts it on the path.


class BucketTags(ClientTest):
    VOLUMES = 1

    def test_set_read_and_delete(self):
        s3, in_bucket = self.cluster.boto3(), {"Bucket": self.bucket}
        tags = [{"Key": "team", "Value": "größe + 1"}, {"Key": "empty", "Value": ""}]
        s3.create_bucket(**in_bucket)
        s3.put_bucket_tagging(**in_bucket, Tagging={"TagSet": tags})
        self.assertEqual(s3.get_bucket_tagging(**in_bucket)["TagSet"], tags)

        # The aws command replaces the whole set.
        self.run_client("aws", "--endpoint-url", self.cluster.s3_url, "s3api", "put-bucket-tagging",
                        "--bucket", self.bucket, "--tagging", json.dumps({"TagSet": tags[:1]}))
        self.assertEqual(s3.get_bucket_tagging(**in_bucket)["TagSet"], tags[:1])

        # Both a delete and an empty set remove the tags.
        s3.delete_bucket_tagging(**in_bucket)
        with self.assertRaisesRegex(ClientError, "NoSuchTagSet"):
            s3.get_bucket_tagging(**in_bucket)
        for tag_set in (tags, []):
            s3.put_bucket_tagging(**in_bucket, Tagging={"TagSet": tag_set})
        with self.assertRaisesRegex(ClientError, "NoSuchTagSet"):
            s3.get_bucket_tagging(**in_bucket)
