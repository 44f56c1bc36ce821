"""Real clients set notification rules.

The master has the webhook target "thumbs", which is `self.receiver` and records the events. Each test has an
empty bucket. An event has the object's key in URL encoding, so "a cat.jpg" arrives as "a+cat.jpg".
"""
import json
import pathlib
import re
import shlex

from client_store import KEY, REGION, SECRET, ClientTest
from command_runner import FAILURE
from harness import ROOT
from receivers import Receiver, targets_file

import minio  # `client_store` puts it on the path.
from aws_lambda_powertools.utilities.parser.models import S3RecordModel
from botocore.exceptions import ClientError
from minio.notificationconfig import NotificationConfig, QueueConfig, SuffixFilterRule

ARN = "arn:minio:sqs::thumbs:webhook"


def rules_for_photos(target_arn=ARN):
    """Returns one rule, which reports the uploads and deletions of keys that end in .jpg."""
    return {"QueueConfigurations": [{
        "Id": "photos",
        "QueueArn": target_arn,
        "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:Delete"],
        "Filter": {"Key": {"FilterRules": [{"Name": "suffix", "Value": ".jpg"}]}}}]}


class Clients(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.receiver = Receiver(self)
        self.cluster.master.stop()
        self.cluster.master.argv += ["--webhooks", targets_file(thumbs=self.receiver)]
        self.cluster.start_master()

        self.s3 = self.cluster.boto3()
        self.s3.create_bucket(Bucket=self.bucket)

    def set_rules(self, rules):
        self.s3.put_bucket_notification_configuration(Bucket=self.bucket, NotificationConfiguration=rules)

    def stored_rules(self):
        return self.s3.get_bucket_notification_configuration(Bucket=self.bucket).get("QueueConfigurations")

    def wait_for_events(self, count):
        return self.receiver.wait(count, f"/{self.bucket}/")

    def assert_events(self, names, key):
        """Checks that the bucket has had exactly the events with these names, and all for this key."""
        events = self.wait_for_events(len(names))
        self.assertEqual([event.name for event in events], names)
        for event in events:
            self.assertEqual(event.object["key"], key)

    def test_a_rule_from_boto3_reports_only_matching_objects(self):
        self.set_rules(rules_for_photos())
        self.assertEqual(self.stored_rules(), rules_for_photos()["QueueConfigurations"])

        for key in ("notes.txt", "a cat.jpg"):
            self.s3.put_object(Bucket=self.bucket, Key=key, Body=b"meow")
            self.s3.delete_object(Bucket=self.bucket, Key=key)

        self.assert_events(["ObjectCreated:Put", "ObjectRemoved:Delete"], key="a+cat.jpg")

    def test_an_unknown_target_is_refused_with_the_name_of_the_known_target(self):
        self.set_rules(rules_for_photos())

        with self.assertRaisesRegex(ClientError, "InvalidArgument.*thumbs"):
            self.set_rules(rules_for_photos(target_arn="arn:minio:sqs::other:webhook"))

    def test_eventbridge_is_refused(self):
        self.set_rules(rules_for_photos())

        with self.assertRaisesRegex(ClientError, "NotImplemented"):
            self.set_rules({"EventBridgeConfiguration": {}})

    def test_an_empty_configuration_removes_the_rules(self):
        self.set_rules(rules_for_photos())

        self.set_rules({})

        self.assertIsNone(self.stored_rules())

    def test_aws_sets_and_shows_a_rule(self):
        aws = ["aws", "--endpoint-url", self.cluster.s3_url]
        self.run_client(*aws, "s3api", "put-bucket-notification-configuration", "--bucket", self.bucket,
                        "--notification-configuration", json.dumps(rules_for_photos()))
        shown = self.run_client(*aws, "s3api", "get-bucket-notification-configuration",
                                "--bucket", self.bucket)
        self.assertEqual(shown.json(), rules_for_photos())

        self.run_client(*aws, "s3", "cp", "-", self.uri + "/a cat.jpg", data=b"meow")
        self.assert_events(["ObjectCreated:Put"], key="a+cat.jpg")

    def test_mc_sets_the_rule_of_the_manual_and_removes_it(self):
        page = pathlib.Path(ROOT, "tools/manual/larder-notifications.7.md").read_text()
        example = re.search(r"^mc (event add .*?)^```", page, re.M | re.S)[1].replace("\\\n", "")
        mc = self.mc_command()
        bucket = "store/" + self.bucket

        # The manual's command sets a rule for the uploads of keys that end in .jpg.
        self.run_client(*mc, *shlex.split(example.replace("store/photos", bucket)))
        listing = self.run_client(*mc, "event", "ls", bucket)
        self.assertRegex(listing.stdout, ARN + r".*s3:ObjectCreated:\*.*\.jpg")

        for name in ("notes.txt", "a cat.jpg"):
            self.write_files(".", {name: b"meow"})
            self.run_client(*mc, "cp", name, bucket)
        self.assert_events(["ObjectCreated:Put"], key="a+cat.jpg")

        self.run_client(*mc, "event", "rm", "--force", bucket)
        self.assertIsNone(self.stored_rules())

    def test_the_default_events_of_mc_are_refused_with_advice(self):
        """By default, mc also asks for the events of reads."""
        refusal = self.run_client(*self.mc_command(), "event", "add", "store/" + self.bucket, ARN,
                                  "--suffix", ".png", exit_status=FAILURE)

        self.assertIn("--event put,delete", refusal.stderr)

    def test_mc_adds_an_existing_rule_once(self):
        add_rule = [*self.mc_command(), "event", "add", "store/" + self.bucket, ARN, "--event", "put",
                    "--ignore-existing"]

        for _ in range(2):
            self.run_client(*add_rule, "--suffix", "*.jpg")
            self.run_client(*add_rule)

        self.assertEqual(len(self.stored_rules()), 2)

    def test_the_parser_of_aws_lambda_powertools_accepts_the_events(self):
        class Record(S3RecordModel):
            eventSource: str  # The model accepts only "aws:s3", and so refuses MinIO's events too.

        self.set_rules(rules_for_photos())
        self.s3.put_object(Bucket=self.bucket, Key="cat.jpg", Body=b"meow")
        self.s3.delete_object(Bucket=self.bucket, Key="cat.jpg")
        upload_event, deletion_event = self.wait_for_events(2)

        uploaded = Record(**upload_event.record).s3.object
        self.assertEqual(uploaded.key, "cat.jpg")
        self.assertEqual(uploaded.size, len(b"meow"))

        deleted = Record(**deletion_event.record).s3.object
        self.assertEqual(deleted.key, "cat.jpg")
        self.assertIsNone(deleted.size)

    def test_minio_py_sets_and_removes_a_rule(self):
        client = minio.Minio(self.cluster.s3_address, KEY, SECRET, secure=False, region=REGION)
        rule = QueueConfig(queue=ARN, events=["s3:ObjectCreated:*"],
                           suffix_filter_rule=SuffixFilterRule(".jpg"))

        client.set_bucket_notification(self.bucket, NotificationConfig(queue_config_list=[rule]))
        [stored] = client.get_bucket_notification(self.bucket).queue_config_list
        self.assertEqual(stored.events, rule.events)

        self.s3.put_object(Bucket=self.bucket, Key="a cat.jpg", Body=b"meow")
        self.assert_events(["ObjectCreated:Put"], key="a+cat.jpg")

        client.delete_bucket_notification(self.bucket)
        self.assertIsNone(self.stored_rules())
