"""Lifecycle rules and the headers that report them, as boto3 and aws use them."""
import datetime
import email.utils
import json

from client_store import ClientTest

TAG = {"Key": "a", "Value": "1"}
ABORT = {"DaysAfterInitiation": 2}


def rule(**changes):
    """Returns a valid rule with these changes. None removes a member."""
    members = {"ID": "rule", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}, **changes}
    return {name: member for name, member in members.items() if member is not None}


def midnight_after(time, days):
    """Returns when a rule with this number of days applies. S3 rounds up to the next midnight."""
    return (time + datetime.timedelta(days + 1)).replace(hour=0, minute=0, second=0, microsecond=0)


class Rules(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3(parameter_validation=False)
        self.s3.create_bucket(Bucket=self.bucket)

    def put_rules(self, *rules):
        self.s3.put_bucket_lifecycle_configuration(Bucket=self.bucket,
                                                   LifecycleConfiguration={"Rules": rules})

    def get_rules(self):
        return self.s3.get_bucket_lifecycle_configuration(Bucket=self.bucket)["Rules"]

    def assert_refused(self, code, operation, *arguments):
        with self.assertRaises(self.s3.exceptions.ClientError) as caught:
            operation(*arguments)
        self.assertEqual(caught.exception.response["Error"]["Code"], code, str(arguments)[:300])

    def test_the_transition_size_is_confirmed(self):
        name, size = "TransitionDefaultMinimumObjectSize", "all_storage_classes_128K"
        stored = self.s3.put_bucket_lifecycle_configuration(
            Bucket=self.bucket, LifecycleConfiguration={"Rules": [rule()]}, **{name: size})
        read = self.s3.get_bucket_lifecycle_configuration(Bucket=self.bucket)
        self.assertEqual((stored[name], read[name]), (size, size))

    def test_put_get_delete(self):
        self.assert_refused("NoSuchLifecycleConfiguration", self.get_rules)

        # Rules are returned as they were set.
        rules = [
            rule(ID="ü" * 255, Filter=None, Prefix="<&>", Status="Disabled"),
            rule(ID="date", Filter={"Tag": TAG},
                 Expiration={"Date": datetime.datetime(2999, 1, 1, tzinfo=datetime.timezone.utc)}),
            rule(Filter={"And": {"Prefix": "p", "Tags": [TAG], "ObjectSizeGreaterThan": 0}},
                 NoncurrentVersionExpiration={"NoncurrentDays": 3, "NewerNoncurrentVersions": 100}),
            rule(ID="tidy", Expiration={"ExpiredObjectDeleteMarker": True},
                 AbortIncompleteMultipartUpload=ABORT)]
        self.put_rules(*rules)
        self.assertEqual(self.get_rules(), rules)

        # Each of 1,000 rules without an ID gets a unique ID.
        self.put_rules(rule(ID=""), *[rule(ID=None)] * 999)
        self.assertEqual(len({each["ID"] for each in self.get_rules()} - {""}), 1000)

        self.s3.delete_bucket_lifecycle(Bucket=self.bucket)
        self.assert_refused("NoSuchLifecycleConfiguration", self.get_rules)

    def test_refusals(self):
        self.put_rules(rule())

        # A configuration needs 1 to 1,000 rules with distinct IDs.
        self.assert_refused("MalformedXML", self.put_rules)
        self.assert_refused("InvalidArgument", self.put_rules, rule(), rule())
        self.assert_refused("InvalidRequest", self.put_rules, *[rule(ID=None)] * 1001)

        # Each invalid rule gets its error code, and the stored rule remains.
        for code, rules in {
            "MalformedXML": [
                # The status is misspelled or missing.
                rule(Status="enabled"), rule(Status=None),
                # A rule needs either a Prefix or a Filter.
                rule(Prefix="both"), rule(Filter=None),
                # Two conditions need an And, and a tag needs a value.
                rule(Filter={"Prefix": "p", "Tag": TAG}), rule(Filter={"Tag": {"Key": "a"}}),
                # An action is empty, has no valid number, or has two members that exclude each other.
                rule(Expiration={}), rule(Expiration={"Days": "x"}), rule(NoncurrentVersionExpiration={}),
                rule(Expiration={"Days": 1, "ExpiredObjectDeleteMarker": True})],
            "InvalidArgument": [
                # A length or a number is just out of range, or the date is not at midnight.
                rule(ID="x" * 256), rule(Expiration={"Days": 0}), rule(Expiration={"Days": -1}),
                rule(Expiration={"Days": 2 ** 31}), rule(Expiration={"Date": "2030-01-01T01:00:00Z"}),
                rule(NoncurrentVersionExpiration={"NewerNoncurrentVersions": 101}),
                rule(AbortIncompleteMultipartUpload={"DaysAfterInitiation": 0})],
            "InvalidRequest": [
                # The rule has no action, or names a tag twice.
                rule(Expiration=None), rule(Filter={"And": {"Tags": [TAG, TAG]}}),
                # No key is this long, and no size is in this range.
                rule(Filter={"Prefix": "x" * 1025}),
                rule(Filter={"And": {"ObjectSizeGreaterThan": 5, "ObjectSizeLessThan": 5}}),
                # A delete marker has no tags, and an unfinished upload has no size.
                rule(Filter={"Tag": TAG}, Expiration={"ExpiredObjectDeleteMarker": True}),
                rule(Filter={"ObjectSizeLessThan": 5}, AbortIncompleteMultipartUpload=ABORT),
                # NewerNoncurrentVersions needs a Filter instead of a Prefix.
                rule(Filter=None, Prefix="", NoncurrentVersionExpiration={"NewerNoncurrentVersions": 1})],
            "InvalidTag": [rule(Filter={"Tag": {"Key": "", "Value": ""}})],
            "NotImplemented": [rule(Transitions=[{"Days": 30, "StorageClass": "GLACIER"}])],
        }.items():
            for each in rules:
                self.assert_refused(code, self.put_rules, each)
        self.assertEqual(self.get_rules(), [rule()])

    def test_expiration_header(self):
        self.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
        self.put_rules(rule(ID='a "week"', Filter={"Prefix": "logs/"}, Expiration={"Days": 7}),
                       rule(ID="tagged", Filter={"Tag": TAG}))
        target = {"Bucket": self.bucket, "Key": "logs/1"}

        def assert_expires(response, days, name):
            head = self.s3.head_object(**target)
            date = email.utils.format_datetime(midnight_after(head["LastModified"], days))[:-5] + "GMT"
            self.assertEqual({each["Expiration"] for each in (response, head, self.s3.get_object(**target))},
                             {'expiry-date="%s", rule-id="%s"' % (date, name)})

        # The header names the matching rule that applies first. An old version, and an object that matches no
        # rule, get no header.
        first = self.s3.put_object(**target)
        assert_expires(first, 7, "a%20%22week%22")
        assert_expires(self.s3.put_object(**target, Tagging="a=1"), 1, "tagged")
        self.assertNotIn("Expiration", self.s3.head_object(**target, VersionId=first["VersionId"]))
        self.assertNotIn("Expiration", self.s3.put_object(Bucket=self.bucket, Key="other"))
        assert_expires(self.s3.copy_object(**target, CopySource=self.bucket + "/other"), 7, "a%20%22week%22")

    def test_multipart_headers(self):
        self.put_rules(rule(ID="a rule", AbortIncompleteMultipartUpload=ABORT))
        target = {"Bucket": self.bucket, "Key": "key"}
        created = self.s3.create_multipart_upload(**target)
        began = self.s3.list_multipart_uploads(Bucket=self.bucket)["Uploads"][0]["Initiated"]
        target["UploadId"] = created["UploadId"]
        for response in (created, self.s3.list_parts(**target)):
            self.assertEqual((response["AbortDate"], response["AbortRuleId"]),
                             (midnight_after(began, 2), "a rule"))
        parts = [{"PartNumber": 1, "ETag": self.s3.upload_part(**target, PartNumber=1, Body=b"v")["ETag"]}]
        completed = self.s3.complete_multipart_upload(**target, MultipartUpload={"Parts": parts})
        self.assertIn('rule-id="a%20rule"', completed["Expiration"])

    def test_aws(self):
        def s3api(command, *more):
            return self.run_client("aws", "s3api", command, "--bucket", self.bucket, *more)

        s3api("put-bucket-lifecycle-configuration", "--lifecycle-configuration",
              json.dumps({"Rules": [rule()]}))
        self.assertEqual(s3api("get-bucket-lifecycle-configuration").json()["Rules"], [rule()])
        s3api("delete-bucket-lifecycle")
        self.assert_refused("NoSuchLifecycleConfiguration", self.get_rules)
