"""A bucket's notification rules: what they select, which ones are refused, and who may set them.

A target is a named webhook in the master's --webhooks file, and a Receiver is the test's HTTP server behind
it. rule() names a target, its events (by default, all) and its filters. notify() replaces the bucket's rules.
notifying_store() starts a store whose bucket sends all events to `self.receiver`, the target "app".
all_events() returns the bucket's events in order, once no more can arrive.
"""
from access import file_with
from notifying import NotificationTest
from receivers import Receiver, document, rule, targets_file
from s3 import endpoint_of, text, texts
from s3_stores import ANN, READER, ROOT


class Rules(NotificationTest):
    def stored_rule_ids(self):
        return texts(self.ok(self.s3.get(self.bucket, notification="")), "QueueConfiguration/Id")

    def test_filters(self):
        self.receiver, other = Receiver(self), Receiver(self)
        cluster = self.start_s3_store("--webhooks", targets_file(app=self.receiver, other=other), volumes=1)
        self.put("before")
        self.notify(rule("app", "s3:ObjectCreated:Put", name="photos", prefix="in/", suffix=".jpg"),
                    rule("App", "s3:ObjectCreated:*", name="rest", prefix="in/"),
                    rule("other", "s3:ObjectRemoved:*", "s3:ObjectCreated:Copy", name="odd", suffix=" &ü"))
        self.assertEqual(self.stored_rule_ids(), ["photos", "rest", "odd"])

        for name in ("in/a.jpg", "in/a.JPG", "in", "out/in/a.jpg", "in/b &ü"):
            self.put(name)
        for name in ("in/c.jpg", "in/c &ü"):
            self.ok(self.s3.copy(self.bucket + "/in", self.bucket + "/" + name))
            self.expect(self.s3.delete(self.bucket + "/" + name), 204)

        # The rules apply neither to another bucket nor after their removal.
        self.expect(cluster.put(self.bucket + "-2/in/a.jpg", "v"), 201)
        self.notify()
        self.assertEqual(self.stored_rule_ids(), [])
        self.put("in/after.jpg")

        def selected(*target):
            return [(event.key[len(self.bucket) + 1:], event.record["s3"]["configurationId"])
                    for event in self.all_events(cluster.master, *target)]
        # An event goes to a target only once, under the first rule that matches. Filters are case-sensitive,
        # but a target's name is not.
        self.assertEqual(selected(), [("in/a.jpg", "photos"), ("in/a.JPG", "rest"), ("in/b &ü", "rest"),
                                      ("in/c.jpg", "rest"), ("in/c &ü", "rest")])
        self.assertEqual(selected(other, "other"), [("in/c &ü", "odd")] * 2)  # The copy, and the delete.
        self.assertEqual(self.receiver.keys(self.bucket + "-2"), set())

    def test_wildcards(self):
        cluster = self.notifying_store()
        self.notify(rule("app", suffix="*.jpg"), rule("app", prefix="users/*/in/"),
                    rule("app", prefix="v?/", suffix=".t*t"))
        selected = ["a.jpg", "a/b.jpg", "users/ann/in/a", "users/a/b/in/", "users/*/in/a", "vü/a.text"]
        for name in (*selected, "a.jpg.txt", "users/in/a", "old/users/ann/in/a", "v12/a.txt", "v1/a.tar"):
            self.put(name)
        self.assertEqual([event.key[len(self.bucket) + 1:] for event in self.all_events(cluster.master)],
                         selected)

    def test_refusals_and_permissions(self):
        receiver = Receiver(self)
        credentials = file_with("%s %s admin\n%s %s read,write\n%s %s read\n" % (*ROOT, *ANN, *READER))
        cluster = self.start_s3_store("--webhooks", targets_file(app=receiver, other=receiver), "--credentials",
                                      credentials,
                                      account=ROOT, volumes=1)
        writer, reader = (endpoint_of(cluster.master, account=key) for key in (ANN, READER))
        kept = rule("app", name="kept")

        # A writer may send the configuration that the bucket already has. A reader may not.
        for body in (None, b"", document(), b"<NotificationConfiguration/>"):
            self.ok(writer.put(self.bucket, body, notification=""))
            self.assert_s3_error(reader.put(self.bucket, body, notification=""), 403, "AccessDenied")

        # The refusal does not tell whether a target exists.
        for body in (document(kept), document(rule("unknown"))):
            self.assert_s3_error(writer.put(self.bucket, body, notification=""), 403, "AccessDenied")

        # A bucket can have 100 rules, and repeated ones count once.
        many = [rule("app", name=str(number)) for number in range(100)]
        self.notify(*many, many[0])
        self.assertEqual(len(self.stored_rule_ids()), 100)
        self.notify(*[kept] * 101)

        # The writer may repeat these rules too, but may not change them.
        self.ok(writer.put(self.bucket, document(kept), notification=""))
        for body in (b"", document(), document(rule("other"))):
            self.assert_s3_error(writer.put(self.bucket, body, notification=""), 403, "AccessDenied")

        # An invalid or unsupported rule is refused with advice, and changes nothing.
        for rules, status, code, advice in (
                (rule("unknown"), 400, "InvalidArgument", "app, other"),
                (kept.replace("arn:minio:sqs::app:webhook", receiver.url), 400, "InvalidArgument", "arn:"),
                (kept.replace(":webhook", ":kafka"), 501, "NotImplemented", "only to webhooks"),
                (rule("app", "s3:ObjectAccessed:*"), 501, "NotImplemented", "--event put,delete"),
                (rule("app", infix="a"), 400, "InvalidArgument", "'prefix'"),  # There is no such filter.
                (rule("app", name="x" * 256), 400, "InvalidArgument", "255"),
                ("".join(many) + kept, 400, "MalformedXML", "100"),
                ("<QueueConfiguration/>", 400, "MalformedXML", "<Queue>"),
                ("<unclosed>", 400, "MalformedXML", ""),
                *(("<%sConfiguration/>" % kind, 501, "NotImplemented", "only to webhooks")
                  for kind in ("Topic", "CloudFunction", "EventBridge"))):
            response = self.s3.put(self.bucket, document(rules), notification="")
            self.assert_s3_error(response, status, code)
            self.assertIn(advice, text(response, "Message"))
        self.assert_s3_error(self.s3.put("/no-bucket", document(kept), notification=""), 404, "NoSuchBucket")
        self.assertEqual(self.stored_rule_ids(), ["kept"])

        # An empty body removes the rules, and so does deleting the bucket.
        self.ok(self.s3.put(self.bucket, b"", notification=""))
        self.assertEqual(self.stored_rule_ids(), [])
        self.notify(kept)
        self.expect(self.s3.delete(self.bucket), 204)
        self.ok(self.s3.put(self.bucket))
        self.assertEqual(self.stored_rule_ids(), [])

    def test_a_store_without_targets(self):
        cluster = self.start_s3_store(volumes=1)
        response = self.s3.put(self.bucket, document(rule("app")), notification="")
        self.assert_s3_error(response, 400, "InvalidArgument")
        self.assertIn("--webhooks", text(response, "Message"))
        self.assertNotIn("webhooks", cluster.admin("/admin/status"))
