"""`larder import` from another larder: what arrives, what a second run changes, and what it refuses.

put_at_source() and give_parts() write to the source, whose client is `self.source`. `self.s3` is the client of the
destination, which the tests call "larder". run_import() runs the command, checks its exit `status` and the
named rows of its summary, and returns the output. "updated" counts objects whose tags or lock were changed in
place, and "kept" counts objects that were left alone because they had changed in larder. relay() returns the
URL of a proxy for the source, which passes each response's body through a function.

assert_arrived() compares the content, headers and tags in both stores. A "stamp" is a digest that the import
stores with each object, through the header x-amz-larder-import. A later import uses it to recognize its own
unchanged copies.
"""

import json
import os
from unittest import mock

from certificates import Authority
from harness import build_release, free_port
from importing import DEFAULT_RETENTION, HEADERS, LOCK, ODD_KEYS, WITH_LOCK, ImportTest, tagging
from receivers import Receiver, targets_file
from s3 import PART, endpoint_of, text, with_endpoint
from s3_stores import ANN, READER, ROOT, S3Masters, ShardedS3Test, credentials
from terminals import on_terminal

RELEASE_1_3 = "bcd1197c"


class Import(ImportTest, ShardedS3Test):
    def setUp(self):
        # The source's bucket has a notification rule for the webhook "app", which the import carries over.
        self.old = self.notifying_store()
        self.source, self.source_bucket = self.s3, self.bucket

    def destination(self, *options, account=None):
        """Starts the store to import into, whose client is `self.s3`. put_at_source() writes to the source."""
        self.receiver = Receiver(self)
        webhooks = "--webhooks", targets_file(app=self.receiver)
        store = self.new_cluster(**with_endpoint(*webhooks, *options, volumes=1))
        self.s3, self.master_url = endpoint_of(store.master, account=account), store.url
        return store

    def give_variety(self):
        """Stores objects with odd keys and of every size in the source, and returns their keys."""
        names = *ODD_KEYS, "/leading", "a//b", "../up", ".", "k" * 1024
        keys = [f"{self.source_bucket}/{name}" for name in names]
        for key in keys:
            self.put_at_source(key, key.encode(), HEADERS)
        self.put_at_source(self.source_bucket + "/nothing")
        self.put_at_source(self.source_bucket + "/large", PART)
        self.give_parts(self.source_bucket + "/parts", [PART + b"x", PART, b"end"], HEADERS)
        return keys + [self.source_bucket + name for name in ("/nothing", "/large", "/parts")]

    def check_two_runs(self):
        keys = self.give_variety()
        output = self.run_import(copied=len(keys))
        self.assertNotRegex(output, "the ETags|the modification times")
        self.assertNotIn("could not be verified", output)
        self.assert_arrived(*keys)

        # The second run copies only what has changed.
        for key in keys[:8]:
            self.put_at_source(key, b"new")
        self.run_import(copied=8, unchanged=len(keys) - 8)
        self.assert_arrived(*keys[:8])

    def test_objects_arrive(self):
        self.destination(*credentials(self), account=ROOT)
        self.check_two_runs()

    def test_a_source_with_tls(self):
        self.destination()
        self.put_at_source(self.bucket + "/small", b"x", HEADERS)
        self.give_parts(self.bucket + "/parts", [PART, b"end"])
        authority = Authority()
        url = self.relay(lambda _, body: body, authority.issue())

        # The import fails with the system's CAs, with another CA, and without the file.
        for bundle, status in ("", 1), (Authority().cert, 1), (authority.dir + "/absent", 2):
            with mock.patch.dict(os.environ, AWS_CA_BUNDLE=bundle):
                self.assertIn("AWS_CA_BUNDLE", self.run_import(url=url, status=status))

        # With the right CA, the certificate must still have the source's name.
        with mock.patch.dict(os.environ, AWS_CA_BUNDLE=authority.cert):
            misnamed = self.relay(lambda _, body: body, authority.issue("DNS:other.example"))
            self.assertIn("certificate", self.run_import(url=misnamed, status=1))
            self.run_import(url=url, copied=2)
        self.assert_arrived(self.bucket + "/small", self.bucket + "/parts")

    def test_another_source_leaves_the_first_ones_objects_alone(self):
        self.destination()
        keys = [self.source_bucket + name for name in ("/both", "/first")]
        for key in keys:
            self.put_at_source(key, b"first")
        self.run_import(copied=2)

        first = self.source
        self.source = endpoint_of(self.new_cluster(**with_endpoint(volumes=1)).master)
        self.put_at_source(self.source_bucket)
        self.put_at_source(keys[0], b"second")
        self.assertIn("another URL", self.run_import("--delete", status=1, copied=0, deleted=0))

        self.source = first
        self.assert_arrived(*keys)

    def test_a_policy_that_the_source_has_withdrawn(self):
        self.destination()
        public = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
                  "Resource": f"arn:aws:s3:::{self.source_bucket[1:]}/*"}
        self.put_at_source(self.source_bucket, json.dumps({"Statement": [public]}).encode(), policy="")
        self.run_import()

        self.expect(self.source.request("DELETE", self.source_bucket, policy=""), 204)
        self.assertIn("still in force", self.run_import())
        self.assertIn("would remove", self.run_import("--replace-settings", "--dry-run"))
        self.ok(self.s3.get(self.source_bucket, policy=""))

        self.run_import("--replace-settings")
        self.expect(self.s3.get(self.source_bucket, policy=""), 404)

    def test_with_shards(self):
        self.master_url = self.sharded(2).url
        self.check_two_runs()

    def test_through_a_follower(self):
        store = S3Masters(masters=2, etcds=1, volumes=1)
        self.addCleanup(store.close)
        follower = store.followers()[0]
        self.s3, self.master_url = endpoint_of(follower), follower.url
        self.check_two_runs()

    def test_an_import_by_an_earlier_release_continues(self):
        self.destination()
        for name in ("/same", "/changed", "/ours"):
            self.put_at_source(self.bucket + name, b"old")
        self.run_import(programs=build_release(RELEASE_1_3), copied=3)

        self.ok(self.s3.put(self.bucket + "/ours", b"our"))
        self.put_at_source(self.bucket + "/changed", b"new")
        self.run_import(status=1, copied=1, unchanged=1, kept=1)
        self.assert_arrived(self.bucket + "/same", self.bucket + "/changed")
        self.assert_object(self.bucket + "/ours", b"our")

    def test_a_second_run_keeps_what_was_written_to_larder(self):
        store = self.destination()
        bucket = self.bucket
        for name in "bytes tags type same gone ours both retagged rewritten gone-but-ours".split():
            self.put_at_source(f"{bucket}/{name}", b"old")
        self.run_import("--dry-run", to_copy=10)
        self.expect(self.s3.head(bucket), 404)
        self.run_import(copied=10)

        # Clients change some objects in larder.
        for name in ("/ours", "/both", "/gone-but-ours", "/new"):
            self.ok(self.s3.put(bucket + name, b"our"))
        self.ok(self.s3.put(bucket + "/retagged", tagging(b"our"), tagging=""))
        self.ok(self.s3.copy(bucket + "/same", bucket + "/rewritten"))

        # Other clients change some in the source.
        for name in ("/bytes", "/both", "/retagged", "/rewritten"):
            self.put_at_source(bucket + name, b"new")
        self.put_at_source(bucket + "/tags", tagging(b"new"), tagging="")
        self.put_at_source(bucket + "/type", b"old", {"content-type": "text/new"})
        for name in ("/gone", "/gone-but-ours"):
            self.expect(self.source.delete(bucket + name), 204)

        # An ordinary run updates only the objects that are unchanged in larder.
        # It copies "bytes" and "type", updates "tags", and keeps "ours", "both", "retagged" and "rewritten".
        # "gone", "gone-but-ours" and "new" are only in larder. The dry run also counts the next run's work.
        self.run_import("--dry-run", "--delete", "--overwrite", to_copy=6, to_update=1, to_delete=1)
        self.run_import(status=1, copied=2, updated=1, unchanged=1, kept=4, only_in_larder=3)
        self.assert_arrived(bucket + "/bytes", bucket + "/tags", bucket + "/type")
        self.assert_object(bucket + "/both", b"our")

        # --overwrite replaces the others too, but --delete removes nothing that a client has written.
        self.run_import("--overwrite", "--delete", copied=4, deleted=1, only_in_larder=2)
        self.assert_arrived(bucket + "/both", bucket + "/retagged")
        self.assert_object(bucket + "/gone-but-ours", b"our")

        # Only the clients' uploads have caused notifications.
        self.assertEqual([event.key.removeprefix(bucket) for event in self.all_events(store.master)],
                         ["/ours", "/both", "/gone-but-ours", "/new", "/rewritten"])

    def test_no_run_applies_the_default_retention(self):
        self.destination()
        self.put_at_source("/vault", b"", WITH_LOCK)
        for name in ("free", "deleted"):
            self.put_at_source("/vault/" + name, b"x")
        self.put_at_source("/vault/locked", b"x", LOCK)
        # The default retention comes last, so the source's objects do not have it.
        self.put_at_source("/vault", DEFAULT_RETENTION, object_lock="")
        self.assertIn("version IDs", self.run_import("vault", copied=3))

        self.put_at_source("/vault/free", tagging(b"new"), tagging="")
        self.put_at_source("/vault/locked", b"<LegalHold><Status>OFF</Status></LegalHold>", legal_hold="")
        self.expect(self.s3.delete("/vault/deleted"), 204)
        # The object that was deleted in larder stays deleted, and counts as kept.
        self.run_import("vault", status=1, copied=0, updated=2, kept=1)
        self.assert_arrived("/vault/free")
        self.assertEqual(text(self.s3.get("/vault/locked", legal_hold=""), "Status"), "OFF")

        # An ordinary upload does get the default retention.
        self.ok(self.s3.put("/vault/ordinary", b"x"))
        self.ok(self.s3.get("/vault/ordinary", retention=""))

    def test_settings_that_were_changed_in_larder_stay(self):
        self.destination()
        public = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
                  "Resource": f"arn:aws:s3:::{self.bucket[1:]}/*"}
        policy = {"Statement": [public]}
        self.put_at_source(self.bucket + "/key", b"x")
        self.put_at_source(self.bucket, json.dumps(policy).encode(), policy="")
        self.put_at_source(self.bucket, tagging(b"old"), tagging="")
        self.run_import()
        self.assertNotIn("Not carried", self.run_import())

        # A policy and tags that were changed in larder stay, until --replace-settings is given.
        self.expect(self.s3.delete(self.bucket, policy=""), 204)
        self.expect(self.s3.put(self.bucket, tagging(b"our"), tagging=""), 200, 204)
        self.assertEqual(self.run_import().count("use --replace-settings"), 2)
        self.expect(self.s3.get(self.bucket, policy=""), 404)
        self.run_import("--replace-settings")
        self.assertEqual(json.loads(self.s3.get(self.bucket, policy="").body), policy)
        self.assertEqual(text(self.s3.get(self.bucket, tagging=""), "TagSet/Tag/Value"), "old")

    def test_corrupt_bytes_are_not_stored(self):
        self.destination()
        self.put_at_source(self.bucket + "/small", b"intact")
        self.put_at_source(self.bucket + "/large", PART + b"intact")
        self.give_parts(self.bucket + "/parts", [b"intact" + PART, b"end"])
        url = self.relay(lambda _, body: body.replace(b"intact", b"broken"))

        output = self.run_import(url=url, status=1, copied=0, errors=3, different=3)
        self.assertEqual(output.count("do not match its ETag"), 3)
        self.assertIsNone(text(self.s3.get(self.bucket), "Contents/Key"))

        # This run reads from the source directly, without the corrupting relay.
        self.assertIn("3 objects could not be verified", self.run_import("--ignore-etags", copied=3))

    def test_writes_during_the_import(self):
        def interfere(request, body):
            if request == "GET %s/raced" % self.bucket:
                self.s3.put(self.bucket + "/raced", b"our")
                self.source.put(self.bucket + "/late", b"x")
            return body

        self.destination()
        self.put_at_source(self.bucket + "/raced", b"old")
        # The client's "raced" is kept, and the final comparison finds that "late" is missing.
        output = self.run_import(url=self.relay(interfere), status=1, kept=1, different=1)
        self.assertIn("missing %s/late" % self.bucket, output)
        self.assert_object(self.bucket + "/raced", b"our")

    def test_an_equal_object_without_a_stamp_has_arrived(self):
        store = self.destination()
        # A multipart object's ETag is not its MD5, so the import must compare the bytes.
        self.give_parts(self.bucket + "/parts", [b"same"])
        self.ok(self.s3.put(self.bucket))
        self.ok(self.s3.put(self.bucket + "/parts", b"else"))
        self.run_import(status=1, kept=1)

        self.ok(self.s3.put(self.bucket + "/parts", b"same"))
        self.run_import(unchanged=1)

        # A terminal is also shown the progress.
        with mock.patch.dict(os.environ, self.environment()):
            _, screen = on_terminal(store, "import", "http://" + self.source.host)
        self.assertIn("comparing the listings", screen)

    def test_refusals(self):
        store = self.destination(*credentials(self), account=ROOT)

        # The source and its buckets must be named correctly.
        self.assertIn("further arguments", self.run_import(url=f"http://{self.source.host}/bucket", status=2))
        self.assertIn("whole buckets", self.run_import("bucket/folder", status=2))
        self.assertIn("could not list /absent/", self.run_import("absent", status=1))
        self.expect(self.s3.head("/absent"), 404)
        # The first URL is the source's native port, and nothing listens at the second.
        for url in (self.old.url, "http://127.0.0.1:%d" % free_port()):
            self.assertIn("source's S3 endpoint", self.run_import(url=url, status=1))
        self.assertIn("is the source", self.run_import(url="http://" + self.s3.host, status=1))

        # Only an administrator may import, or mark a request as an import.
        self.ok(self.s3.put("/home"))
        ann = endpoint_of(store.master, account=ANN)
        marked = {"x-amz-larder-import": "true"}
        self.ok(ann.put("/home/ann/key", b"x"))
        self.assert_s3_error(ann.put("/home/ann/key", b"y", marked), 403, "AccessDenied")
        self.assert_s3_error(ann.delete("/home/ann/key", marked), 403, "AccessDenied")
        self.s3 = endpoint_of(store.master, account=READER)
        self.assertIn("admin permission", self.run_import(status=1))
