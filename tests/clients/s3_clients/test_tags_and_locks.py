"""Object tags and object lock, with boto3 and aws.

Each test has an empty bucket with object lock, and so with versioning. `self.target` names a key in it.
"""
import datetime

from client_store import ClientTest

from botocore.exceptions import ClientError  # `client_store` puts it on the path.


def start_of(year):
    return datetime.datetime(year, 1, 1, tzinfo=datetime.timezone.utc)


class TagsAndLocks(ClientTest):
    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3()
        self.s3.create_bucket(Bucket=self.bucket, ObjectLockEnabledForBucket=True)
        self.target = {"Bucket": self.bucket, "Key": "key"}

    def tags(self, **version):
        return self.s3.get_object_tagging(**self.target, **version)["TagSet"]

    def test_the_tags_of_an_old_version_are_read_replaced_and_deleted(self):
        old = self.s3.put_object(**self.target, Body=b"1", Tagging="b=x+y&a")["VersionId"]
        self.s3.put_object(**self.target, Body=b"2")
        self.assertEqual(self.tags(VersionId=old), [{"Key": "a", "Value": ""}, {"Key": "b", "Value": "x y"}])

        new_tags = [{"Key": "größe", "Value": "1+1=2"}]
        response = self.s3.put_object_tagging(**self.target, VersionId=old, Tagging={"TagSet": new_tags})
        self.assertEqual(response["VersionId"], old)
        self.assertEqual(self.tags(VersionId=old), new_tags)
        self.assertEqual(self.s3.get_object(**self.target, VersionId=old)["TagCount"], 1)
        self.assertEqual(self.tags(), [], "the current version must not get the tags")

        self.s3.delete_object_tagging(**self.target, VersionId=old)
        self.assertNotIn("TagCount", self.s3.get_object(**self.target, VersionId=old))

    def set_default_retention_of_a_year(self):
        configuration = {"ObjectLockEnabled": "Enabled",
                         "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Years": 1}}}
        self.s3.put_object_lock_configuration(Bucket=self.bucket, ObjectLockConfiguration=configuration)
        return configuration

    def put_with_legal_hold(self, retain_until):
        """Uploads with a legal hold and a retention in governance mode, and returns the version ID."""
        response = self.s3.put_object(**self.target, Body=b"1", ObjectLockMode="GOVERNANCE",
                                      ObjectLockRetainUntilDate=retain_until, ObjectLockLegalHoldStatus="ON")
        return response["VersionId"]

    def test_a_default_retention_is_stored(self):
        configuration = self.set_default_retention_of_a_year()

        response = self.s3.get_object_lock_configuration(Bucket=self.bucket)
        self.assertEqual(response["ObjectLockConfiguration"], configuration)

    def test_the_lock_of_an_upload_overrides_the_default_and_can_be_extended(self):
        self.set_default_retention_of_a_year()

        self.put_with_legal_hold(retain_until=start_of(2140))
        head = self.s3.head_object(**self.target)
        self.assertEqual(head["ObjectLockMode"], "GOVERNANCE")
        self.assertEqual(head["ObjectLockRetainUntilDate"], start_of(2140))
        self.assertEqual(head["ObjectLockLegalHoldStatus"], "ON")

        longer = {"Mode": "GOVERNANCE", "RetainUntilDate": start_of(2141)}
        self.s3.put_object_retention(**self.target, Retention=longer)
        self.assertEqual(self.s3.get_object_retention(**self.target)["Retention"], longer)

    def test_a_deletion_needs_the_legal_hold_lifted_and_the_retention_bypassed(self):
        self.set_default_retention_of_a_year()
        version = self.put_with_legal_hold(retain_until=start_of(2140))

        # Extending the retention must not remove the legal hold.
        longer = {"Mode": "GOVERNANCE", "RetainUntilDate": start_of(2141)}
        self.s3.put_object_retention(**self.target, Retention=longer)

        # A legal hold cannot be bypassed.
        with self.assertRaisesRegex(ClientError, "AccessDenied.*legal hold"):
            self.s3.delete_object(**self.target, VersionId=version, BypassGovernanceRetention=True)
        self.s3.put_object_legal_hold(**self.target, LegalHold={"Status": "OFF"})
        self.assertEqual(self.s3.get_object_legal_hold(**self.target)["LegalHold"], {"Status": "OFF"})

        # Without the hold, the retention still protects the version.
        batch = {"Bucket": self.bucket, "Delete": {"Objects": [{"Key": "key", "VersionId": version}]}}
        [error] = self.s3.delete_objects(**batch)["Errors"]
        self.assertEqual(error["Code"], "AccessDenied")
        self.assertEqual(error["VersionId"], version)

        response = self.s3.delete_objects(**batch, BypassGovernanceRetention=True)
        self.assertNotIn("Errors", response)
        self.assertNotIn("Versions", self.s3.list_object_versions(Bucket=self.bucket))

    def test_aws_sets_tags_and_a_retention(self):
        def s3api(command, *options):
            return self.run_client("aws", "s3api", command, "--bucket", self.bucket, "--key", "key", *options)

        self.s3.put_object(**self.target, Body=b"1")

        s3api("put-object-tagging", "--tagging", "TagSet=[{Key=kind,Value=daily}]")
        s3api("put-object-retention", "--retention", "Mode=COMPLIANCE,RetainUntilDate=2140-01-01")

        details = s3api("get-object", "file").json()
        self.assertEqual(details["TagCount"], 1)
        self.assertEqual(details["ObjectLockMode"], "COMPLIANCE")
