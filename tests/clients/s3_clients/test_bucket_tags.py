"""Bucket tags with boto3 and the aws command."""
import json

from client_store import ClientTest

from botocore.exceptions import ClientError  # `store` puts it on the path.


class BucketTags(ClientTest):
    VOLUMES = 1

    def test_set_read_and_delete(self):
        s3, at = self.cluster.boto3(), {"Bucket": self.bucket}
        tags = [{"Key": "team", "Value": "größe + 1"}, {"Key": "empty", "Value": ""}]
        s3.create_bucket(**at)
        s3.put_bucket_tagging(**at, Tagging={"TagSet": tags})
        self.assertEqual(s3.get_bucket_tagging(**at)["TagSet"], tags)

        # The aws command replaces the whole set.
        self.program("aws", "--endpoint-url", self.cluster.s3_url, "s3api", "put-bucket-tagging", "--bucket",
                     self.bucket, "--tagging", json.dumps({"TagSet": tags[:1]}))
        self.assertEqual(s3.get_bucket_tagging(**at)["TagSet"], tags[:1])

        # Both a delete and an empty set remove the tags.
        s3.delete_bucket_tagging(**at)
        with self.assertRaisesRegex(ClientError, "NoSuchTagSet"):
            s3.get_bucket_tagging(**at)
        for tag_set in (tags, []):
            s3.put_bucket_tagging(**at, Tagging={"TagSet": tag_set})
        with self.assertRaisesRegex(ClientError, "NoSuchTagSet"):
            s3.get_bucket_tagging(**at)
