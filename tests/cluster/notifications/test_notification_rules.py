"""A bucket's notification rules: what they select, which ones are refused, and who may set them.

A target is a named webhook in the master's --webhooks file, and a Receiver is the test's HTTP server behind
it. rule() names a target, its events (by default, all) and its filters. notify() replaces the bucket's rules.
notifying_store() starts a store whose bucket sends all events to `self.receiver`, the target "app".
all_events() returns the bucket's events in order, once no more can arrive.
"""
from typing import NamedTuple

from access import file_with
from notifying import NotificationTest
from receivers import Receiver, document, rule, targets_file
from s3 import endpoint_of, text, texts
from s3_stores import ANN, READER, ROOT

MAX_RULES = 100
MAX_ID_LENGTH = 255
KEPT_RULE = rule("app", name="kept")
MOST_RULES = [rule("app", name=str(number)) for number in range(MAX_RULES)]


class BadRules(NamedTuple):
    xml: str
    status: int
    code: str
    advice: str  # a part of the error's message


class RulesTest(NotificationTest):
    def put_rules(self, client, body):
        return client.put(self.bucket, body, notification="")

    def stored_rule_ids(self):
        response = self.ok(self.s3.get(self.bucket, notification=""))
        return texts(response, "QueueConfiguration/Id")

    def name_of(self, event):
        return event.key.removeprefix(self.bucket + "/")


class Selection(RulesTest):
    def names_and_rule_ids(self, events):
        return [(self.name_of(event), event.record["s3"]["configurationId"]) for event in events]

    def test_each_target_gets_an_event_once_under_the_first_rule_that_matches(self):
        app = Receiver(self)
        other = Receiver(self)
        cluster = self.start_s3_store("--webhooks", targets_file(app=app, other=other), volumes=1)
        self.put("before")  # The bucket has no rules yet.
        # A target's name is not case-sensitive, so the first two rules have the same target.
        self.notify(rule("app", "s3:ObjectCreated:Put", name="photos", prefix="in/", suffix=".jpg"),
                    rule("App", "s3:ObjectCreated:*", name="rest", prefix="in/"),
                    rule("other", "s3:ObjectRemoved:*", "s3:ObjectCreated:Copy", name="odd", suffix=" &ü"))
        self.assertEqual(self.stored_rule_ids(), ["photos", "rest", "odd"])

        for name in ("in/a.jpg", "in/a.JPG", "in", "out/in/a.jpg", "in/b &ü"):
            self.put(name)
        for name in ("in/c.jpg", "in/c &ü"):
            self.ok(self.s3.copy(self.bucket + "/in", self.bucket + "/" + name))
            self.expect(self.s3.delete(self.bucket + "/" + name), 204)

        # These names would match, but one is in another bucket, and one comes after the rules' removal.
        other_bucket = self.bucket + "-2"
        self.expect(cluster.put(other_bucket + "/in/a.jpg", "v"), 201)
        self.notify()
        self.assertEqual(self.stored_rule_ids(), [])
        self.put("in/after.jpg")

        app_events = self.all_events(cluster.master, app, target="app")
        self.assertEqual(self.names_and_rule_ids(app_events), [
            ("in/a.jpg", "photos"),
            ("in/a.JPG", "rest"),  # Filters are case-sensitive.
            ("in/b &ü", "rest"),
            ("in/c.jpg", "rest"),  # "photos" does not select copies.
            ("in/c &ü", "rest"),
        ])
        other_events = self.all_events(cluster.master, other, target="other")
        self.assertEqual(self.names_and_rule_ids(other_events), [
            ("in/c &ü", "odd"),  # the copy
            ("in/c &ü", "odd"),  # the delete
        ])
        self.assertEqual(app.keys(other_bucket), set())

    def test_a_star_matches_any_text_and_a_question_mark_one_character(self):
        cluster = self.notifying_store()
        self.notify(rule("app", suffix="*.jpg"),
                    rule("app", prefix="users/*/in/"),
                    rule("app", prefix="v?/", suffix=".t*t"))
        matching = ["a.jpg", "a/b.jpg", "users/ann/in/a", "users/a/b/in/", "users/*/in/a", "vü/a.text"]
        not_matching = ["a.jpg.txt", "users/in/a", "old/users/ann/in/a", "v12/a.txt", "v1/a.tar"]

        for name in matching + not_matching:
            self.put(name)

        events = self.all_events(cluster.master)
        self.assertEqual([self.name_of(event) for event in events], matching)


class Changes(RulesTest):
    """The store has the targets "app" and "other". `self.s3` is an admin, and the bucket has no rules."""

    def setUp(self):
        self.receiver = Receiver(self)
        targets = targets_file(app=self.receiver, other=self.receiver)
        credentials = file_with("%s %s admin\n%s %s read,write\n%s %s read\n" % (*ROOT, *ANN, *READER))
        cluster = self.start_s3_store("--webhooks", targets, "--credentials", credentials,
                                      account=ROOT, volumes=1)
        self.writer = endpoint_of(cluster.master, account=ANN)
        self.reader = endpoint_of(cluster.master, account=READER)

    def test_a_writer_but_not_a_reader_may_confirm_that_there_are_no_rules(self):
        for body in (None, b"", document(), b"<NotificationConfiguration/>"):
            with self.subTest(body=body):
                self.ok(self.put_rules(self.writer, body))
                self.assert_s3_error(self.put_rules(self.reader, body), 403, "AccessDenied")

    def test_a_writer_may_not_add_a_rule_and_does_not_learn_whether_its_target_exists(self):
        known_target = self.put_rules(self.writer, document(KEPT_RULE))
        unknown_target = self.put_rules(self.writer, document(rule("unknown")))

        self.assert_s3_error(known_target, 403, "AccessDenied")
        self.assert_s3_error(unknown_target, 403, "AccessDenied")

    def test_a_writer_may_repeat_the_rules_but_not_change_them(self):
        self.notify(KEPT_RULE)

        self.ok(self.put_rules(self.writer, document(KEPT_RULE)))
        for body in (b"", document(), document(rule("other"))):
            with self.subTest(body=body):
                self.assert_s3_error(self.put_rules(self.writer, body), 403, "AccessDenied")

        self.assertEqual(self.stored_rule_ids(), ["kept"])

    def test_a_repeated_rule_counts_once_towards_the_limit(self):
        self.notify(*MOST_RULES, MOST_RULES[0])
        self.assertEqual(len(self.stored_rule_ids()), MAX_RULES)

        repetitions = [KEPT_RULE] * (MAX_RULES + 1)
        self.notify(*repetitions)
        self.assertEqual(self.stored_rule_ids(), ["kept"])

    def test_a_bad_rule_is_refused_with_advice_and_changes_nothing(self):
        cases = {
            "an unknown target": BadRules(
                xml=rule("unknown"),
                status=400, code="InvalidArgument", advice="app, other"),
            "a URL instead of an ARN": BadRules(
                xml=KEPT_RULE.replace("arn:minio:sqs::app:webhook", self.receiver.url),
                status=400, code="InvalidArgument", advice="arn:"),
            "a Kafka target": BadRules(
                xml=KEPT_RULE.replace(":webhook", ":kafka"),
                status=501, code="NotImplemented", advice="only to webhooks"),
            "events for reads": BadRules(
                xml=rule("app", "s3:ObjectAccessed:*"),
                status=501, code="NotImplemented", advice="--event put,delete"),
            "an unknown filter": BadRules(
                xml=rule("app", infix="a"),
                status=400, code="InvalidArgument", advice="'prefix'"),
            "too long an ID": BadRules(
                xml=rule("app", name="x" * (MAX_ID_LENGTH + 1)),
                status=400, code="InvalidArgument", advice=str(MAX_ID_LENGTH)),
            "one rule too many": BadRules(
                xml="".join(MOST_RULES) + KEPT_RULE,
                status=400, code="MalformedXML", advice=str(MAX_RULES)),
            "an empty rule": BadRules(
                xml="<QueueConfiguration/>",
                status=400, code="MalformedXML", advice="<Queue>"),
            "an unclosed element": BadRules(
                xml="<unclosed>",
                status=400, code="MalformedXML", advice="not well-formed"),
            "an SNS topic": BadRules(
                xml="<TopicConfiguration/>",
                status=501, code="NotImplemented", advice="only to webhooks"),
            "a Lambda function": BadRules(
                xml="<CloudFunctionConfiguration/>",
                status=501, code="NotImplemented", advice="only to webhooks"),
            "EventBridge": BadRules(
                xml="<EventBridgeConfiguration/>",
                status=501, code="NotImplemented", advice="only to webhooks"),
        }
        self.notify(KEPT_RULE)

        for name, case in cases.items():
            with self.subTest(name):
                response = self.put_rules(self.s3, document(case.xml))

                self.assert_s3_error(response, case.status, case.code)
                self.assertIn(case.advice, text(response, "Message"))
                self.assertEqual(self.stored_rule_ids(), ["kept"])

    def test_rules_for_a_missing_bucket_are_refused(self):
        response = self.s3.put("/no-bucket", document(KEPT_RULE), notification="")

        self.assert_s3_error(response, 404, "NoSuchBucket")

    def test_an_empty_body_removes_the_rules(self):
        self.notify(KEPT_RULE)

        self.ok(self.put_rules(self.s3, b""))

        self.assertEqual(self.stored_rule_ids(), [])

    def test_a_recreated_bucket_has_no_rules(self):
        self.notify(KEPT_RULE)

        self.expect(self.s3.delete(self.bucket), 204)
        self.ok(self.s3.put(self.bucket))

        self.assertEqual(self.stored_rule_ids(), [])


class WithoutTargets(RulesTest):
    def test_a_rule_is_refused_with_the_name_of_the_missing_option(self):
        cluster = self.start_s3_store(volumes=1)

        response = self.put_rules(self.s3, document(rule("app")))

        self.assert_s3_error(response, 400, "InvalidArgument")
        self.assertIn("--webhooks", text(response, "Message"))
        self.assertNotIn("webhooks", cluster.admin("/admin/status"))
