"""Object tags and object lock, with boto3 and aws."""
import datetime

from client_store import ClientTest

from botocore.exceptions import ClientError  # `client_store` puts it on the path.


def year(number):
    return datetime.datetime(number, 1, 1, tzinfo=datetime.timezone.utc)


class TagsAndLocks(ClientTest):
    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3()
        self.s3.create_bucket(Bucket=self.bucket, ObjectLockEnabledForBucket=True)
        self.key = {"Bucket": self.bucket, "Key": "key"}

    def test_tags(self):
        first = self.s3.put_object(**self.key, Body=b"1", Tagging="b=x+y&a")["VersionId"]
        self.s3.put_object(**self.key, Body=b"2")
        self.assertEqual(self.s3.get_object_tagging(**self.key, VersionId=first)["TagSet"],
                         [{"Key": "a", "Value": ""}, {"Key": "b", "Value": "x y"}])

        # The tags of an old version can be replaced and deleted, without affecting the current one.
        tags = [{"Key": "größe", "Value": "1+1=2"}]
        changed = self.s3.put_object_tagging(**self.key, VersionId=first, Tagging={"TagSet": tags})
        self.assertEqual(changed["VersionId"], first)
        self.assertEqual(self.s3.get_object_tagging(**self.key, VersionId=first)["TagSet"], tags)
        self.assertEqual(self.s3.get_object(**self.key, VersionId=first)["TagCount"], 1)
        self.assertEqual(self.s3.get_object_tagging(**self.key)["TagSet"], [])
        self.s3.delete_object_tagging(**self.key, VersionId=first)
        self.assertNotIn("TagCount", self.s3.get_object(**self.key, VersionId=first))

    def test_locks(self):
        configuration = {"ObjectLockEnabled": "Enabled",
                         "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Years": 1}}}
        self.s3.put_object_lock_configuration(Bucket=self.bucket, ObjectLockConfiguration=configuration)
        self.assertEqual(self.s3.get_object_lock_configuration(Bucket=self.bucket)["ObjectLockConfiguration"],
                         configuration)

        # An upload sets a lock, and the retention can be extended.
        version = self.s3.put_object(**self.key, Body=b"1", ObjectLockMode="GOVERNANCE",
                                     ObjectLockRetainUntilDate=year(2140),
                                     ObjectLockLegalHoldStatus="ON")["VersionId"]
        head = self.s3.head_object(**self.key)
        lock = [head["ObjectLock" + name] for name in ("Mode", "RetainUntilDate", "LegalHoldStatus")]
        self.assertEqual(lock, ["GOVERNANCE", year(2140), "ON"])
        retention = {"Mode": "GOVERNANCE", "RetainUntilDate": year(2141)}
        self.s3.put_object_retention(**self.key, Retention=retention)
        self.assertEqual(self.s3.get_object_retention(**self.key)["Retention"], retention)

        # A legal hold cannot be bypassed.
        with self.assertRaisesRegex(ClientError, "AccessDenied.*legal hold"):
            self.s3.delete_object(**self.key, VersionId=version, BypassGovernanceRetention=True)
        self.s3.put_object_legal_hold(**self.key, LegalHold={"Status": "OFF"})
        self.assertEqual(self.s3.get_object_legal_hold(**self.key)["LegalHold"], {"Status": "OFF"})

        # Without the hold, the version can be deleted, but only by bypassing the retention.
        batch = {"Bucket": self.bucket, "Delete": {"Objects": [{"Key": "key", "VersionId": version}]}}
        (error,) = self.s3.delete_objects(**batch)["Errors"]
        self.assertEqual((error["Code"], error["VersionId"]), ("AccessDenied", version))
        self.assertNotIn("Errors", self.s3.delete_objects(**batch, BypassGovernanceRetention=True))
        self.assertNotIn("Versions", self.s3.list_object_versions(Bucket=self.bucket))

    def test_aws(self):
        def s3api(command, *options):
            return self.run_client("aws", "s3api", command, "--bucket", self.bucket, "--key", "key", *options)

        self.s3.put_object(**self.key, Body=b"1")
        s3api("put-object-tagging", "--tagging", "TagSet=[{Key=kind,Value=daily}]")
        s3api("put-object-retention", "--retention", "Mode=COMPLIANCE,RetainUntilDate=2140-01-01")
        got = s3api("get-object", "file").json()
        self.assertEqual((got["TagCount"], got["ObjectLockMode"]), (1, "COMPLIANCE"))
