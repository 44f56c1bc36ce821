"""Real clients set notification rules."""
import json
import pathlib
import re
import shlex

from harness import ROOT
from receivers import Receiver, targets_file
from client_store import KEY, REGION, SECRET, ClientTest

import minio  # `store` puts it on the path.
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
        self.receiver, self.s3, self.at = Receiver(self), self.cluster.boto3(), {"Bucket": self.bucket}
        self.cluster.master.stop()
        self.cluster.master.argv += ["--webhooks", targets_file(thumbs=self.receiver)]
        self.cluster.start_master()
        self.s3.create_bucket(**self.at)

    def stored(self):
        return self.s3.get_bucket_notification_configuration(**self.at).get("QueueConfigurations")

    def assert_events(self, *names):
        events = self.receiver.wait(len(names), "/%s/" % self.bucket)
        self.assertEqual([(event.name, event.object["key"]) for event in events],
                         [(name, "a+cat.jpg") for name in names])

    def test_boto3(self):
        def configure(rules):
            self.s3.put_bucket_notification_configuration(**self.at, NotificationConfiguration=rules)

        # The rules are stored, and only the matching object causes events.
        configure(RULES)
        self.assertEqual(self.stored(), RULES["QueueConfigurations"])
        for name in ("notes.txt", "a cat.jpg"):
            self.s3.put_object(**self.at, Key=name, Body=b"meow")
            self.s3.delete_object(**self.at, Key=name)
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
        self.program(*aws, "s3api", "put-bucket-notification-configuration", "--bucket", self.bucket,
                     "--notification-configuration", json.dumps(RULES))
        shown = self.program(*aws, "s3api", "get-bucket-notification-configuration", "--bucket", self.bucket)
        self.assertEqual(json.loads(shown), RULES)
        self.program(*aws, "s3", "cp", "-", self.uri + "/a cat.jpg", data=b"meow")
        self.assert_events("ObjectCreated:Put")

    def test_mc(self):
        page = pathlib.Path(ROOT, "tools/manual/larder-notifications.7.md").read_text()
        example = re.search(r"^mc (event add .*?)^```", page, re.M | re.S)[1].replace("\\\n", "")
        mc, bucket = self.mc(), "store/" + self.bucket

        # The manual's command sets a rule, and only the matching object causes an event.
        self.program(*mc, *shlex.split(example.replace("store/photos", bucket)))
        self.assertRegex(self.program(*mc, "event", "ls", bucket), ARN + r".*s3:ObjectCreated:\*.*\.jpg")
        for name in ("notes.txt", "a cat.jpg"):
            self.write(".", {name: b"meow"})
            self.program(*mc, "cp", name, bucket)
        self.assert_events("ObjectCreated:Put")

        # By default, mc also asks for the events of reads.
        self.assertIn("--event put,delete", self.program(*mc, "event", "add", bucket, ARN, "--suffix", ".png",
                                                         fails=True))

        self.program(*mc, "event", "rm", "--force", bucket)
        self.assertIsNone(self.stored())

    def test_mc_adds_an_existing_rule_once(self):
        add = [*self.mc(), "event", "add", "store/" + self.bucket, ARN, "--event", "put", "--ignore-existing"]
        for filters in (["--suffix", "*.jpg"], []) * 2:
            self.program(*add, *filters)
        self.assertEqual(len(self.stored()), 2)

    def test_a_typed_parser(self):
        class Record(S3RecordModel):
            eventSource: str  # The model accepts only "aws:s3", and so refuses MinIO's events too.
        self.s3.put_bucket_notification_configuration(**self.at, NotificationConfiguration=RULES)
        self.s3.put_object(**self.at, Key="cat.jpg", Body=b"meow")
        self.s3.delete_object(**self.at, Key="cat.jpg")
        objects = [Record(**event.record).s3.object for event in self.receiver.wait(2, "/%s/" % self.bucket)]
        self.assertEqual([(each.key, each.size) for each in objects], [("cat.jpg", 4), ("cat.jpg", None)])

    def test_minio(self):
        client = minio.Minio(self.cluster.s3_address, KEY, SECRET, secure=False, region=REGION)
        queue = QueueConfig(queue=ARN, events=["s3:ObjectCreated:*"],
                            suffix_filter_rule=SuffixFilterRule(".jpg"))
        client.set_bucket_notification(self.bucket, NotificationConfig(queue_config_list=[queue]))
        (stored,) = client.get_bucket_notification(self.bucket).queue_config_list
        self.assertEqual(stored.events, queue.events)
        self.s3.put_object(**self.at, Key="a cat.jpg", Body=b"meow")
        self.assert_events("ObjectCreated:Put")
        client.delete_bucket_notification(self.bucket)
        self.assertIsNone(self.stored())
