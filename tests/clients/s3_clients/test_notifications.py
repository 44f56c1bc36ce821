"""Real clients set notification rules.

The master has the webhook target "thumbs", which is a Receiver that records the events. An event has the
object's key in URL encoding, so "a cat.jpg" arrives as "a+cat.jpg".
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
RULES = {"QueueConfigurations": [{
    "Id": "photos", "QueueArn": ARN, "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:Delete"],
    "Filter": {"Key": {"FilterRules": [{"Name": "suffix", "Value": ".jpg"}]}}}]}


class Clients(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.receiver, self.s3, self.in_bucket = Receiver(self), self.cluster.boto3(), {"Bucket": self.bucket}
        self.cluster.master.stop()
        self.cluster.master.argv += ["--webhooks", targets_file(thumbs=self.receiver)]
        self.cluster.start_master()
        self.s3.create_bucket(**self.in_bucket)

    def stored(self):
        return self.s3.get_bucket_notification_configuration(**self.in_bucket).get("QueueConfigurations")

    def assert_events(self, *names):
        events = self.receiver.wait(len(names), "/%s/" % self.bucket)
        self.assertEqual([(event.name, event.object["key"]) for event in events],
                         [(name, "a+cat.jpg") for name in names])

    def test_boto3(self):
        def configure(rules):
            self.s3.put_bucket_notification_configuration(**self.in_bucket, NotificationConfiguration=rules)

        # The rules are stored, and only the matching object causes events.
        configure(RULES)
        self.assertEqual(self.stored(), RULES["QueueConfigurations"])
        for name in ("notes.txt", "a cat.jpg"):
            self.s3.put_object(**self.in_bucket, Key=name, Body=b"meow")
            self.s3.delete_object(**self.in_bucket, Key=name)
        self.assert_events("ObjectCreated:Put", "ObjectRemoved:Delete")

        # An unknown target and EventBridge are refused.
        with self.assertRaisesRegex(ClientError, "InvalidArgument.*thumbs"):
            configure(json.loads(json.dumps(RULES).replace("thumbs", "other")))
        with self.assertRaisesRegex(ClientError, "NotImplemented"):
            configure({"EventBridgeConfiguration": {}})

        # An empty configuration removes the rules.
        configure({})
        self.assertIsNone(self.stored())

    def test_aws(self):
        aws = ["aws", "--endpoint-url", self.cluster.s3_url]
        self.run_client(*aws, "s3api", "put-bucket-notification-configuration", "--bucket", self.bucket,
                        "--notification-configuration", json.dumps(RULES))
        shown = self.run_client(*aws, "s3api", "get-bucket-notification-configuration",
                                "--bucket", self.bucket)
        self.assertEqual(shown.json(), RULES)
        self.run_client(*aws, "s3", "cp", "-", self.uri + "/a cat.jpg", data=b"meow")
        self.assert_events("ObjectCreated:Put")

    def test_mc(self):
        page = pathlib.Path(ROOT, "tools/manual/larder-notifications.7.md").read_text()
        example = re.search(r"^mc (event add .*?)^```", page, re.M | re.S)[1].replace("\\\n", "")
        mc, bucket = self.mc_command(), "store/" + self.bucket

        # The manual's command sets a rule, and only the matching object causes an event.
        self.run_client(*mc, *shlex.split(example.replace("store/photos", bucket)))
        self.assertRegex(self.run_client(*mc, "event", "ls", bucket).stdout,
                         ARN + r".*s3:ObjectCreated:\*.*\.jpg")
        for name in ("notes.txt", "a cat.jpg"):
            self.write_files(".", {name: b"meow"})
            self.run_client(*mc, "cp", name, bucket)
        self.assert_events("ObjectCreated:Put")

        # By default, mc also asks for the events of reads.
        self.assertIn("--event put,delete",
                      self.run_client(*mc, "event", "add", bucket, ARN, "--suffix", ".png",
                                      exit_status=FAILURE).stderr)

        self.run_client(*mc, "event", "rm", "--force", bucket)
        self.assertIsNone(self.stored())

    def test_mc_adds_an_existing_rule_once(self):
        add = [*self.mc_command(), "event", "add", "store/" + self.bucket, ARN, "--event", "put",
               "--ignore-existing"]
        # Each of two rules is added twice.
        for filters in (["--suffix", "*.jpg"], []) * 2:
            self.run_client(*add, *filters)
        self.assertEqual(len(self.stored()), 2)

    def test_the_parser_of_aws_lambda_powertools_accepts_the_events(self):
        class Record(S3RecordModel):
            eventSource: str  # The model accepts only "aws:s3", and so refuses MinIO's events too.
        self.s3.put_bucket_notification_configuration(**self.in_bucket, NotificationConfiguration=RULES)
        self.s3.put_object(**self.in_bucket, Key="cat.jpg", Body=b"meow")
        self.s3.delete_object(**self.in_bucket, Key="cat.jpg")
        objects = [Record(**event.record).s3.object for event in self.receiver.wait(2, "/%s/" % self.bucket)]
        self.assertEqual([(each.key, each.size) for each in objects], [("cat.jpg", 4), ("cat.jpg", None)])

    def test_minio(self):
        client = minio.Minio(self.cluster.s3_address, KEY, SECRET, secure=False, region=REGION)
        queue = QueueConfig(queue=ARN, events=["s3:ObjectCreated:*"],
                            suffix_filter_rule=SuffixFilterRule(".jpg"))
        client.set_bucket_notification(self.bucket, NotificationConfig(queue_config_list=[queue]))
        (stored,) = client.get_bucket_notification(self.bucket).queue_config_list
        self.assertEqual(stored.events, queue.events)
        self.s3.put_object(**self.in_bucket, Key="a cat.jpg", Body=b"meow")
        self.assert_events("ObjectCreated:Put")
        client.delete_bucket_notification(self.bucket)
        self.assertIsNone(self.stored())
