"""`larder import` from another larder: what arrives, what a second run changes, and what it refuses.

put_at_source() and give_parts() write to the source, whose client is `self.source`. `self.s3` is the client
of the destination, which the tests call "larder". run_import() runs the command, checks its exit `status` and
the named rows of its summary, and returns the output. "updated" counts objects whose tags or lock were
changed in place, and "kept" counts objects that were left alone because they had changed in larder. relay()
returns the URL of a proxy for the source, which passes each response's body through a function.

assert_arrived() compares the content, headers and tags in both stores. A "stamp" is a digest that the import
stores with each object, through the header x-amz-larder-import. A later import uses it to recognize its own
unchanged copies.
"""

import json
import os
from unittest import mock

from certificates import Authority
from fixtures import Fixture
from harness import BIN, free_port
from importing import DEFAULT_RETENTION, HEADERS, LOCK, ODD_KEYS, WITH_LOCK, ImportTest, tagging
from receivers import Receiver, targets_file
from s3 import PART, endpoint_of, text, with_endpoint
from s3_stores import ANN, READER, ROOT, S3Masters, ShardedS3Test, credentials
from terminals import on_terminal

RELEASE_1_3 = "bcd1197c"


def public_policy(bucket):
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
                 "Resource": f"arn:aws:s3:::{bucket[1:]}/*"}
    return {"Statement": [statement]}


def with_ca_bundle(path):
    """Names the CA with which the import checks its source, for the duration of a `with` block."""
    return mock.patch.dict(os.environ, AWS_CA_BUNDLE=path)


class Import(ImportTest, ShardedS3Test):
    def setUp(self):
        """Starts the source, and creates `self.source_bucket` in it. That bucket has a notification rule for
        the webhook "app", which the import carries over."""
        self.source_store = self.notifying_store()
        self.source = self.s3
        self.source_bucket = self.bucket

    def start_destination(self, *options, account=None, release=None):
        """Starts the store to import into, and makes `self.s3` its client."""
        self.receiver = Receiver(self)
        webhooks = "--webhooks", targets_file(app=self.receiver)
        store = self.new_cluster(**with_endpoint(*webhooks, *options, volumes=1), release=release)
        self.s3 = endpoint_of(store.master, account=account)
        self.master_url = store.url
        return store

    def put_varied_objects_at_source(self):
        """Stores objects with odd keys and of every size in the source, and returns their keys."""
        names = *ODD_KEYS, "/leading", "a//b", "../up", ".", "k" * 1024
        keys = [f"{self.source_bucket}/{name}" for name in names]
        for key in keys:
            self.put_at_source(key, key.encode(), HEADERS)

        self.put_at_source(self.source_bucket + "/nothing", b"")
        self.put_at_source(self.source_bucket + "/large", PART)
        self.give_parts(self.source_bucket + "/parts", [PART + b"x", PART, b"end"], HEADERS)
        return keys + [self.source_bucket + name for name in ("/nothing", "/large", "/parts")]

    def check_that_objects_and_later_changes_arrive(self):
        keys = self.put_varied_objects_at_source()

        # The first run copies everything, and warns of no loss.
        output = self.run_import(copied=len(keys))
        self.assertNotRegex(output, "the ETags|the modification times")
        self.assertNotIn("could not be verified", output)
        self.assert_arrived(*keys)

        # The second run copies only what has changed.
        changed = keys[:8]
        for key in changed:
            self.put_at_source(key, b"new")
        self.run_import(copied=len(changed), unchanged=len(keys) - len(changed))
        self.assert_arrived(*changed)

    def test_objects_arrive(self):
        self.start_destination(*credentials(self), account=ROOT)

        self.check_that_objects_and_later_changes_arrive()

    def tls_url_of_source(self, certificate):
        return self.relay(lambda _request, body: body, certificate)

    def test_objects_arrive_from_a_source_with_tls(self):
        self.start_destination()
        self.put_at_source(self.source_bucket + "/small", b"x", HEADERS)
        self.give_parts(self.source_bucket + "/parts", [PART, b"end"])
        authority = Authority()

        with with_ca_bundle(authority.cert):
            self.run_import(url=self.tls_url_of_source(authority.issue()), copied=2)

        self.assert_arrived(self.source_bucket + "/small", self.source_bucket + "/parts")

    def test_a_source_with_tls_needs_the_right_ca(self):
        self.start_destination()
        self.put_at_source(self.source_bucket + "/small", b"x")
        authority = Authority()
        url = self.tls_url_of_source(authority.issue())

        with self.subTest("the system's CAs"), with_ca_bundle(""):
            self.assertIn("AWS_CA_BUNDLE", self.run_import(url=url, status=1))
        with self.subTest("another CA"), with_ca_bundle(Authority().cert):
            self.assertIn("AWS_CA_BUNDLE", self.run_import(url=url, status=1))
        with self.subTest("a missing file"), with_ca_bundle(authority.dir + "/absent"):
            self.assertIn("AWS_CA_BUNDLE", self.run_import(url=url, status=2))

        self.expect(self.s3.head(self.source_bucket + "/small"), 404)

    def test_the_certificate_must_have_the_sources_name(self):
        self.start_destination()
        self.put_at_source(self.source_bucket + "/small", b"x")
        authority = Authority()
        url = self.tls_url_of_source(authority.issue("DNS:other.example"))

        with with_ca_bundle(authority.cert):
            output = self.run_import(url=url, status=1)

        self.assertIn("certificate", output)
        self.expect(self.s3.head(self.source_bucket + "/small"), 404)

    def test_another_source_leaves_the_first_ones_objects_alone(self):
        self.start_destination()
        in_both = self.source_bucket + "/both"
        only_in_first = self.source_bucket + "/first"
        self.put_at_source(in_both, b"first")
        self.put_at_source(only_in_first, b"first")
        self.run_import(copied=2)

        # A second source has a bucket with the same name.
        first_source = self.source
        second_store = self.new_cluster(**with_endpoint(volumes=1))
        self.source = endpoint_of(second_store.master)
        self.put_at_source(self.source_bucket)
        self.put_at_source(in_both, b"second")
        output = self.run_import("--delete", status=1, copied=0, deleted=0)
        self.assertIn("another URL", output)

        self.source = first_source
        self.assert_arrived(in_both, only_in_first)

    def test_a_policy_that_the_source_has_withdrawn_is_removed_only_on_request(self):
        self.start_destination()
        bucket = self.source_bucket
        self.put_at_source(bucket, json.dumps(public_policy(bucket)).encode(), policy="")
        self.run_import()
        self.expect(self.source.delete(bucket, policy=""), 204)

        self.assertIn("still in force", self.run_import())
        self.assertIn("would remove", self.run_import("--replace-settings", "--dry-run"))
        self.ok(self.s3.get(bucket, policy=""))

        self.run_import("--replace-settings")
        self.expect(self.s3.get(bucket, policy=""), 404)

    def test_objects_arrive_in_a_store_with_shards(self):
        store = self.sharded(shards=2)  # This makes `self.s3` the new store's client.
        self.master_url = store.url

        self.check_that_objects_and_later_changes_arrive()

    def test_objects_arrive_through_a_follower(self):
        store = S3Masters(masters=2, etcds=1, volumes=1)
        self.addCleanup(store.close)
        follower = store.followers()[0]
        self.s3 = endpoint_of(follower)
        self.master_url = follower.url

        self.check_that_objects_and_later_changes_arrive()

    def test_an_import_by_an_earlier_release_continues(self):
        fixture = Fixture(self, RELEASE_1_3, "import")
        source = self.start_source(fixture.programs)
        store = self.start_destination(release=fixture.programs)
        self.source_bucket = "/photos"
        if fixture.is_new:
            self.put_at_source(self.source_bucket)
            for name in ("/same", "/changed", "/ours"):
                self.put_at_source(self.source_bucket + name, b"old")
            self.run_import(programs=fixture.programs, copied=3)
        fixture.load(source, store)
        source.restart_as(BIN)
        store.restart_as(BIN)

        self.ok(self.s3.put(self.source_bucket + "/ours", b"our"))
        self.put_at_source(self.source_bucket + "/changed", b"new")
        self.run_import(status=1, copied=1, unchanged=1, kept=1)
        self.assert_arrived(self.source_bucket + "/same", self.source_bucket + "/changed")
        self.assert_object(self.source_bucket + "/ours", b"our")

    def test_a_second_run_keeps_what_was_written_to_larder(self):
        store = self.start_destination()
        bucket = self.source_bucket
        # Each name tells what will happen to the object after the first import.
        changed_in_source = ["bytes", "type"]
        retagged_in_source = ["tags"]
        changed_in_larder = ["ours", "both", "retagged", "rewritten"]
        names = [*changed_in_source, *retagged_in_source, *changed_in_larder, "same", "gone", "gone-but-ours"]
        for name in names:
            self.put_at_source(f"{bucket}/{name}", b"old")
        self.run_import("--dry-run", to_copy=len(names))
        self.expect(self.s3.head(bucket), 404)
        self.run_import(copied=len(names))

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

        # Of the deleted objects, only "gone" is unchanged in larder, and so may be deleted there.
        self.run_import("--dry-run", "--delete", "--overwrite", to_update=len(retagged_in_source),
                        to_copy=len(changed_in_source + changed_in_larder), to_delete=1)

        # An ordinary run updates only the objects that are unchanged in larder.
        only_in_larder = ["gone", "gone-but-ours", "new"]
        self.run_import(status=1, copied=len(changed_in_source), updated=len(retagged_in_source), unchanged=1,
                        kept=len(changed_in_larder), only_in_larder=len(only_in_larder))
        self.assert_arrived(bucket + "/bytes", bucket + "/tags", bucket + "/type")
        self.assert_object(bucket + "/both", b"our")

        # --overwrite replaces the others too, but --delete removes nothing that a client has written.
        self.run_import("--overwrite", "--delete", copied=len(changed_in_larder), deleted=1,
                        only_in_larder=len(only_in_larder) - 1)
        self.assert_arrived(bucket + "/both", bucket + "/retagged")
        self.assert_object(bucket + "/gone-but-ours", b"our")

        # Only the clients' uploads have caused notifications.
        self.assertEqual([event.key.removeprefix(bucket) for event in self.all_events(store.master)],
                         ["/ours", "/both", "/gone-but-ours", "/new", "/rewritten"])

    def test_no_run_applies_the_default_retention(self):
        self.start_destination()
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
        self.start_destination()
        policy = public_policy(self.source_bucket)
        self.put_at_source(self.source_bucket + "/key", b"x")
        self.put_at_source(self.source_bucket, json.dumps(policy).encode(), policy="")
        self.put_at_source(self.source_bucket, tagging(b"old"), tagging="")
        self.run_import()
        self.assertNotIn("Not carried", self.run_import())

        # A policy and tags that were changed in larder stay.
        self.expect(self.s3.delete(self.source_bucket, policy=""), 204)
        self.expect(self.s3.put(self.source_bucket, tagging(b"our"), tagging=""), 200, 204)
        output = self.run_import()
        self.assertRegex(output, "the bucket tags: .*--overwrite-settings")
        self.assertRegex(output, "the policy: .*--overwrite-settings")
        self.expect(self.s3.get(self.source_bucket, policy=""), 404)

        self.run_import("--replace-settings")
        self.expect(self.s3.get(self.source_bucket, policy=""), 404)
        self.assertEqual(text(self.s3.get(self.source_bucket, tagging=""), "TagSet/Tag/Value"), "our")

        self.run_import("--overwrite-settings")
        self.assertEqual(text(self.s3.get(self.source_bucket, tagging=""), "TagSet/Tag/Value"), "old")
        self.assertEqual(json.loads(self.s3.get(self.source_bucket, policy="").body), policy)

    def test_corrupt_bytes_are_not_stored(self):
        self.start_destination()
        self.put_at_source(self.source_bucket + "/small", b"intact")
        self.put_at_source(self.source_bucket + "/large", PART + b"intact")
        self.give_parts(self.source_bucket + "/parts", [b"intact" + PART, b"end"])
        url = self.relay(lambda _, body: body.replace(b"intact", b"broken"))

        output = self.run_import(url=url, status=1, copied=0, errors=3, different=3)
        self.assertEqual(output.count("do not match its ETag"), 3)
        self.assertIsNone(text(self.s3.get(self.source_bucket), "Contents/Key"))

        # This run reads from the source directly, without the corrupting relay.
        self.assertIn("3 objects could not be verified", self.run_import("--ignore-etags", copied=3))

    def test_writes_during_the_import_are_kept_and_reported(self):
        self.start_destination()
        raced = self.source_bucket + "/raced"
        late = self.source_bucket + "/late"
        self.put_at_source(raced, b"old")

        def write_to_both_stores(request, body):
            if request == "GET " + raced:
                self.s3.put(raced, b"our")
                self.source.put(late, b"x")
            return body

        output = self.run_import(url=self.relay(write_to_both_stores), status=1, kept=1, different=1)

        self.assertIn("missing " + late, output)  # The final comparison finds this.
        self.assert_object(raced, b"our")

    def test_an_equal_object_without_a_stamp_has_arrived(self):
        self.start_destination()
        # A multipart object's ETag is not its MD5, so the import must compare the bytes.
        key = self.source_bucket + "/parts"
        self.give_parts(key, [b"same"])
        self.ok(self.s3.put(self.source_bucket))

        self.ok(self.s3.put(key, b"else"))
        self.run_import(status=1, kept=1)

        self.ok(self.s3.put(key, b"same"))
        self.run_import(unchanged=1)

    def test_a_terminal_is_shown_the_progress(self):
        store = self.start_destination()
        key = self.source_bucket + "/parts"
        self.give_parts(key, [b"same"])
        self.ok(self.s3.put(self.source_bucket))
        self.ok(self.s3.put(key, b"same"))

        with mock.patch.dict(os.environ, self.environment()):
            _status, screen = on_terminal(store, "import", "http://" + self.source.host)

        self.assertIn("comparing the listings", screen)

    def test_a_wrong_bucket_is_refused(self):
        self.start_destination(*credentials(self), account=ROOT)

        self.assertIn("further arguments", self.run_import(url=f"http://{self.source.host}/bucket", status=2))
        self.assertIn("whole buckets", self.run_import("bucket/folder", status=2))
        self.assertIn("could not list /absent/", self.run_import("absent", status=1))
        self.expect(self.s3.head("/absent"), 404)

    def test_a_wrong_url_is_refused(self):
        self.start_destination(*credentials(self), account=ROOT)
        native_port = self.source_store.url
        closed_port = f"http://127.0.0.1:{free_port()}"
        destination_itself = "http://" + self.s3.host

        self.assertIn("source's S3 endpoint", self.run_import(url=native_port, status=1))
        self.assertIn("source's S3 endpoint", self.run_import(url=closed_port, status=1))
        self.assertIn("is the source", self.run_import(url=destination_itself, status=1))

    def test_only_an_administrator_may_mark_a_request_as_an_import(self):
        store = self.start_destination(*credentials(self), account=ROOT)
        self.ok(self.s3.put("/home"))
        ann = endpoint_of(store.master, account=ANN)
        self.ok(ann.put("/home/ann/key", b"x"))
        marked = {"x-amz-larder-import": "true"}

        self.assert_s3_error(ann.put("/home/ann/key", b"y", marked), 403, "AccessDenied")
        self.assert_s3_error(ann.delete("/home/ann/key", marked), 403, "AccessDenied")

    def test_only_an_administrator_may_import(self):
        self.start_destination(*credentials(self), account=READER)  # The import uses this access key.

        output = self.run_import(status=1)

        self.assertIn("admin permission", output)
