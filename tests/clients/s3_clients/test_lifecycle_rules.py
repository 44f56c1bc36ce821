"""Lifecycle rules and the headers that report them, as boto3 and aws use them."""
import contextlib
import datetime
import email.utils
import json

from client_store import ClientTest

TAG = {"Key": "a", "Value": "1"}
ABORT_AFTER_2_DAYS = {"DaysAfterInitiation": 2}
RULES_MAX = 1000


def rule(**changes):
    """Returns a valid rule with these changes. None removes a member."""
    members = {"ID": "rule", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}, **changes}
    return {name: member for name, member in members.items() if member is not None}


def midnight_after(time, days):
    """Returns when a rule with this number of days applies. S3 rounds up to the next midnight."""
    return (time + datetime.timedelta(days + 1)).replace(hour=0, minute=0, second=0, microsecond=0)


# For each error code, these are the rules that must get it.
INVALID_RULES = {
    "MalformedXML": {
        "a status in lower case": rule(Status="enabled"),
        "no status": rule(Status=None),
        "both a Prefix and a Filter": rule(Prefix="both"),
        "neither a Prefix nor a Filter": rule(Filter=None),
        "two conditions without an And": rule(Filter={"Prefix": "p", "Tag": TAG}),
        "a tag without a value": rule(Filter={"Tag": {"Key": "a"}}),
        "an empty expiration": rule(Expiration={}),
        "days that are not a number": rule(Expiration={"Days": "x"}),
        "an empty expiration of old versions": rule(NoncurrentVersionExpiration={}),
        "both days and delete markers": rule(Expiration={"Days": 1, "ExpiredObjectDeleteMarker": True}),
    },
    "InvalidArgument": {
        "an ID of more than 255 characters": rule(ID="x" * 256),
        "zero days": rule(Expiration={"Days": 0}),
        "negative days": rule(Expiration={"Days": -1}),
        "days beyond a signed 32-bit number": rule(Expiration={"Days": 2 ** 31}),
        "a date that is not at midnight": rule(Expiration={"Date": "2030-01-01T01:00:00Z"}),
        "more than 100 kept versions": rule(NoncurrentVersionExpiration={"NewerNoncurrentVersions": 101}),
        "an abort after zero days": rule(AbortIncompleteMultipartUpload={"DaysAfterInitiation": 0}),
    },
    "InvalidRequest": {
        "no action": rule(Expiration=None),
        "the same tag twice": rule(Filter={"And": {"Tags": [TAG, TAG]}}),
        "a prefix that is longer than any key": rule(Filter={"Prefix": "x" * 1025}),
        "an empty range of sizes":
            rule(Filter={"And": {"ObjectSizeGreaterThan": 5, "ObjectSizeLessThan": 5}}),
        "a tag for delete markers, which have no tags":
            rule(Filter={"Tag": TAG}, Expiration={"ExpiredObjectDeleteMarker": True}),
        "a size for unfinished uploads, which have no size":
            rule(Filter={"ObjectSizeLessThan": 5}, AbortIncompleteMultipartUpload=ABORT_AFTER_2_DAYS),
        "kept versions with a Prefix instead of a Filter":
            rule(Filter=None, Prefix="", NoncurrentVersionExpiration={"NewerNoncurrentVersions": 1}),
    },
    "InvalidTag": {
        "a tag without a name": rule(Filter={"Tag": {"Key": "", "Value": ""}}),
    },
    "NotImplemented": {
        "a transition": rule(Transitions=[{"Days": 30, "StorageClass": "GLACIER"}]),
    },
}


class Rules(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        # Without its own validation, boto3 passes invalid rules on to the store.
        self.s3 = self.cluster.boto3(parameter_validation=False)
        self.s3.create_bucket(Bucket=self.bucket)

    def put_rules(self, *rules):
        self.s3.put_bucket_lifecycle_configuration(Bucket=self.bucket,
                                                   LifecycleConfiguration={"Rules": rules})

    def get_rules(self):
        return self.s3.get_bucket_lifecycle_configuration(Bucket=self.bucket)["Rules"]

    @contextlib.contextmanager
    def assert_refused(self, code):
        with self.assertRaises(self.s3.exceptions.ClientError) as caught:
            yield
        self.assertEqual(caught.exception.response["Error"]["Code"], code)

    def assert_no_rules(self):
        with self.assert_refused("NoSuchLifecycleConfiguration"):
            self.get_rules()

    def test_the_transition_size_is_confirmed(self):
        size = "all_storage_classes_128K"

        stored = self.s3.put_bucket_lifecycle_configuration(
            Bucket=self.bucket, LifecycleConfiguration={"Rules": [rule()]},
            TransitionDefaultMinimumObjectSize=size)
        read = self.s3.get_bucket_lifecycle_configuration(Bucket=self.bucket)

        self.assertEqual(stored["TransitionDefaultMinimumObjectSize"], size)
        self.assertEqual(read["TransitionDefaultMinimumObjectSize"], size)

    def test_a_new_bucket_has_no_rules(self):
        self.assert_no_rules()

    def test_rules_are_returned_as_they_were_set(self):
        rules = [
            rule(ID="ü" * 255, Filter=None, Prefix="<&>", Status="Disabled"),
            rule(ID="date", Filter={"Tag": TAG},
                 Expiration={"Date": datetime.datetime(2999, 1, 1, tzinfo=datetime.timezone.utc)}),
            rule(Filter={"And": {"Prefix": "p", "Tags": [TAG], "ObjectSizeGreaterThan": 0}},
                 NoncurrentVersionExpiration={"NoncurrentDays": 3, "NewerNoncurrentVersions": 100}),
            rule(ID="tidy", Expiration={"ExpiredObjectDeleteMarker": True},
                 AbortIncompleteMultipartUpload=ABORT_AFTER_2_DAYS)]

        self.put_rules(*rules)

        self.assertEqual(self.get_rules(), rules)

    def test_each_rule_without_an_id_gets_a_unique_id(self):
        self.put_rules(rule(ID="to be replaced"))
        rules = [rule(ID="")] + [rule(ID=None)] * (RULES_MAX - 1)

        self.put_rules(*rules)

        ids = {stored["ID"] for stored in self.get_rules()}
        self.assertEqual(len(ids), RULES_MAX)
        self.assertNotIn("", ids)

    def test_a_delete_removes_all_rules(self):
        rules = [rule(ID=None)] * RULES_MAX
        self.put_rules(*rules)

        self.s3.delete_bucket_lifecycle(Bucket=self.bucket)

        self.assert_no_rules()

    def test_a_configuration_needs_1_to_1000_rules_with_distinct_ids(self):
        self.put_rules(rule())
        too_many = [rule(ID=None)] * (RULES_MAX + 1)

        with self.assert_refused("MalformedXML"):
            self.put_rules()
        with self.assert_refused("InvalidArgument"):
            self.put_rules(rule(ID="rule"), rule(ID="rule"))
        with self.assert_refused("InvalidRequest"):
            self.put_rules(*too_many)

        self.assertEqual(self.get_rules(), [rule()])

    def test_an_invalid_rule_is_refused_and_leaves_the_stored_rule(self):
        self.put_rules(rule())

        for code, cases in INVALID_RULES.items():
            for case, invalid_rule in cases.items():
                with self.subTest(case), self.assert_refused(code):
                    self.put_rules(invalid_rule)

        self.assertEqual(self.get_rules(), [rule()])

    def assert_expires(self, key, write_response, *, days, rule_id):
        """Checks the expiration header in the response to a write, and in a HEAD and a GET of its object."""
        head = self.s3.head_object(Bucket=self.bucket, Key=key)
        download = self.s3.get_object(Bucket=self.bucket, Key=key)

        expiry = midnight_after(head["LastModified"], days)
        date = email.utils.format_datetime(expiry).replace("+0000", "GMT")
        expected = f'expiry-date="{date}", rule-id="{rule_id}"'
        self.assertEqual(write_response["Expiration"], expected)
        self.assertEqual(head["Expiration"], expected)
        self.assertEqual(download["Expiration"], expected)

    def test_the_expiration_header_names_the_rule_that_applies_first(self):
        self.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
        self.put_rules(rule(ID='a "week"', Filter={"Prefix": "logs/"}, Expiration={"Days": 7}),
                       rule(ID="tagged", Filter={"Tag": TAG}, Expiration={"Days": 1}))
        encoded_week_id = "a%20%22week%22"

        # The first version matches only the rule for its prefix.
        first = self.s3.put_object(Bucket=self.bucket, Key="logs/1")
        self.assert_expires("logs/1", first, days=7, rule_id=encoded_week_id)

        # The second version matches both rules.
        second = self.s3.put_object(Bucket=self.bucket, Key="logs/1", Tagging="a=1")
        self.assert_expires("logs/1", second, days=1, rule_id="tagged")

        # An old version gets no header.
        old_version = self.s3.head_object(Bucket=self.bucket, Key="logs/1", VersionId=first["VersionId"])
        self.assertNotIn("Expiration", old_version)

        # An object that matches no rule gets no header, but its copy below the prefix does.
        unmatched = self.s3.put_object(Bucket=self.bucket, Key="other")
        self.assertNotIn("Expiration", unmatched)
        copy = self.s3.copy_object(Bucket=self.bucket, Key="logs/1", CopySource=self.bucket + "/other")
        self.assert_expires("logs/1", copy, days=7, rule_id=encoded_week_id)

    def test_a_multipart_upload_reports_its_abort_date_and_then_its_expiration(self):
        self.put_rules(rule(ID="a rule", AbortIncompleteMultipartUpload=ABORT_AFTER_2_DAYS))

        # While the upload is in progress, the responses say when the rule will abort it.
        created = self.s3.create_multipart_upload(Bucket=self.bucket, Key="key")
        upload = {"Bucket": self.bucket, "Key": "key", "UploadId": created["UploadId"]}
        began = self.s3.list_multipart_uploads(Bucket=self.bucket)["Uploads"][0]["Initiated"]
        listed_parts = self.s3.list_parts(**upload)
        for response in (created, listed_parts):
            self.assertEqual(response["AbortDate"], midnight_after(began, days=2))
            self.assertEqual(response["AbortRuleId"], "a rule")

        # The same rule also expires the completed object.
        part = self.s3.upload_part(**upload, PartNumber=1, Body=b"v")
        parts = [{"PartNumber": 1, "ETag": part["ETag"]}]
        completed = self.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        self.assertIn('rule-id="a%20rule"', completed["Expiration"])

    def test_the_aws_command_sets_reads_and_deletes_rules(self):
        def s3api(command, *more):
            return self.run_client("aws", "s3api", command, "--bucket", self.bucket, *more)

        s3api("put-bucket-lifecycle-configuration", "--lifecycle-configuration",
              json.dumps({"Rules": [rule()]}))
        self.assertEqual(s3api("get-bucket-lifecycle-configuration").json()["Rules"], [rule()])

        s3api("delete-bucket-lifecycle")
        self.assert_no_rules()
