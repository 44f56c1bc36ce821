"""A repeated `larder import` adds nothing that the source lacks, and undoes no change in larder.

put_at_source() and give_parts() write to the source, whose client is `self.source`. `self.s3` is the client
of the destination, which the tests call "larder". run_import() runs the command, checks its exit `status` and
the named rows of its summary, and returns the output. "updated" counts objects whose tags or lock were
changed in place, and "kept" counts objects that were left alone because they had changed in larder. relay()
returns the URL of a proxy for the source, which passes each response's body through a function.

The source has the bucket /vault, with object lock. The headers LOCK give an object a legal hold, and a
governance retention until 2099. A "stamp" is a digest that the import stores with each object, through the
header x-amz-larder-import. A later import uses it to recognize its own unchanged copies.
"""

import json

from fixtures import Fixture
from harness import BIN, fetch
from imported_users import policy, statement
from importing import LOCK, WITH_LOCK, ImportTest, hold, retention, tagging
from kinds import set_tags
from s3 import PART, endpoint_of, text, with_endpoint
from s3_stores import ANN, ROOT, S3Masters, ShardedS3Test, basic, credentials
from waiting import wait_for

EARLIER_RELEASE = "bcd1197c"  # This is release 1.3.0.
LEAVE_LOCKED = "--leave-locked-versions"
BYPASS = {"x-amz-bypass-governance-retention": "true"}
SMALL, MULTIPART = "/vault/small", "/vault/parts"
NO_RETENTION = b"<Retention/>"
NO_TAGS = b"<Tagging><TagSet/></Tagging>"


def quota(size):
    return f"<BucketQuota><Bytes>{size}</Bytes></BucketQuota>".encode()


class Again(ImportTest, ShardedS3Test):
    def setUp(self):
        self.start_source()
        self.put_at_source("/vault", b"", WITH_LOCK)

    def start_destination(self, *options, account=None, release=None):
        """Starts the store to import into, and makes `self.s3` its client."""
        store = self.new_cluster(**with_endpoint(*options, volumes=1), release=release)
        self.s3 = endpoint_of(store.master, account=account)
        self.master_url = store.url
        return store

    def await_quota(self):
        """The master admits every write until it has counted the bucket's bytes."""
        def is_counted():
            response = self.ok(fetch("GET", self.master_url + "/admin/totals?quotas", None, basic(ROOT)))
            return "vault" in json.loads(response.body)["quotas"]
        wait_for("the quota is in force", is_counted)

    def import_locked_objects(self, programs=BIN):
        self.put_at_source(SMALL, b"x", LOCK)
        self.give_parts(MULTIPART, [b"x"], LOCK)
        self.run_import(programs=programs, copied=2)

    def check_changes_in_place(self, has_history=True):
        """Continues after import_locked_objects()."""
        versions_before = self.versions("/vault")

        def change_both_and_import(**documents):
            """Each keyword names the part of the objects that its document replaces in the source."""
            for key in SMALL, MULTIPART:
                for subresource, document in documents.items():
                    self.put_at_source(key, document, BYPASS, **{subresource: ""})
            self.run_import(copied=0, updated=2)
            self.assert_arrived(SMALL, MULTIPART)

        # New tags, holds and retention dates arrive without adding a version.
        change_both_and_import(tagging=tagging(b"a b+c"), legal_hold=hold("OFF"),
                               retention=retention("GOVERNANCE", 2098))
        change_both_and_import(retention=NO_RETENTION)
        change_both_and_import(legal_hold=hold("ON"), retention=retention("COMPLIANCE", 2090))
        change_both_and_import(tagging=NO_TAGS, retention=retention("COMPLIANCE", 2091))
        self.run_import(updated=0, unchanged=2)
        self.assertEqual(self.versions("/vault"), versions_before)

        # An object can still be deleted in the source, and come back.
        self.expect(self.source.delete(SMALL), 204)
        self.run_import("--delete", LEAVE_LOCKED, **{"delete_markers" if has_history else "deleted": 1})
        self.expect(self.s3.head(SMALL), 404)
        self.put_at_source(SMALL, b"back")
        self.run_import(LEAVE_LOCKED, copied=1)

    def test_changes_arrive_in_place_after_an_import_by_an_earlier_release(self):
        fixture = Fixture(self, EARLIER_RELEASE, "import-of-locks")
        stores = self.start_source(fixture.programs), self.start_destination(release=fixture.programs)
        if fixture.is_new:
            self.put_at_source("/vault", b"", WITH_LOCK)
            self.import_locked_objects(fixture.programs)
        fixture.load(*stores)
        for store in stores:
            store.restart_as(BIN)

        self.check_changes_in_place(has_history=False)

    def test_changes_arrive_in_place_in_a_store_with_shards(self):
        store = self.sharded(shards=2)  # This makes `self.s3` the new store's client.
        self.master_url = store.url

        self.import_locked_objects()
        self.check_changes_in_place()

    def test_changes_arrive_in_place_through_a_follower(self):
        store = S3Masters(masters=2, etcds=1, volumes=1)
        self.addCleanup(store.close)
        follower = store.followers()[0]
        self.s3 = endpoint_of(follower)
        self.master_url = follower.url

        self.import_locked_objects()
        self.check_changes_in_place()

    def test_a_hold_that_a_user_has_set_again_stays(self):
        self.start_destination()
        self.put_at_source("/vault/key", b"x", LOCK)
        self.run_import(copied=1)

        self.put_at_source("/vault/key", hold("OFF"), legal_hold="")
        self.run_import("--dry-run", to_update=1)
        self.run_import(updated=1)

        self.ok(self.s3.put("/vault/key", hold("ON"), legal_hold=""))
        self.put_at_source("/vault/key", tagging(b"new"), tagging="")
        self.run_import("--delete", status=1, updated=0, kept=1)
        self.assertEqual(text(self.s3.get("/vault/key", legal_hold=""), "Status"), "ON")

    def test_a_lock_that_a_user_has_confirmed_stays(self):
        self.start_destination()
        for key in "/vault/hold", "/vault/retention":
            self.put_at_source(key, b"x", LOCK)
        self.run_import(copied=2)

        # A user sets the locks that the objects already have. The import may then no longer lift them.
        self.ok(self.s3.put("/vault/hold", hold("ON"), legal_hold=""))
        self.ok(self.s3.put("/vault/retention", retention("GOVERNANCE", 2099), retention=""))
        self.run_import(unchanged=2)

        self.put_at_source("/vault/hold", hold("OFF"), legal_hold="")
        self.put_at_source("/vault/retention", NO_RETENTION, BYPASS, retention="")
        self.run_import(status=1, updated=0, kept=2)

    def use_source_with_access_keys(self):
        """Replaces the source with a store that has access keys, and an empty /vault."""
        store = self.new_cluster(**with_endpoint(*credentials(self), volumes=1))
        self.source = endpoint_of(store.master, account=ROOT)
        self.put_at_source("/vault", b"", WITH_LOCK)

    def deny_at_source(self, actions, resource):
        denial = statement("Deny", actions, resource, Principal="*")
        self.put_at_source("/vault", json.dumps(policy(denial)).encode(), policy="")

    def deny_in_larder_if_tagged_secret(self, action, condition_key):
        denial = statement("Deny", action, "vault/*", Principal="*",
                           Condition={"StringEquals": {f"s3:{condition_key}/secret": "yes"}})
        self.expect(self.s3.put("/vault", json.dumps(policy(denial)).encode(), policy=""), 200, 204)

    def test_a_lock_or_tag_that_the_source_conceals_stays(self):
        self.start_destination(*credentials(self), account=ROOT)
        self.use_source_with_access_keys()
        self.put_at_source("/vault/first", b"x")
        self.put_at_source("/vault/secret-lock", b"x", LOCK)
        self.put_at_source("/vault/secret-tags", b"x", {"x-amz-tagging": "k=v"})
        self.run_import(copied=3)
        # view() returns an object's MD5, its tags, and its headers, which include the lock.
        locked_before = self.view(self.s3, "/vault/secret-lock")
        tagged_before = self.view(self.s3, "/vault/secret-tags")

        self.deny_at_source("GetObjectRetention GetObjectLegalHold GetObjectTagging", "vault/s*")
        output = self.run_import(status=1, updated=0, copied=0)

        self.assertIn("may not read", output)
        # The import has copied the source's policy, which would hide the locks and tags in larder too.
        self.expect(self.s3.delete("/vault", policy=""), 204)
        self.assertEqual(self.view(self.s3, "/vault/secret-lock"), locked_before)
        self.assertEqual(self.view(self.s3, "/vault/secret-tags"), tagged_before)

    def test_an_object_escapes_no_deny_while_it_awaits_its_tags(self):
        self.start_destination(*credentials(self), account=ROOT)
        self.run_import()
        self.put_at_source("/vault/key", b"x")
        # These tags do not fit into a PUT's headers, so the import sends them in a second request.
        long_tags = {number: "€" * 256 for number in range(9)}
        self.ok(set_tags(self.source, "/vault/key", {"secret": "yes"} | long_tags))

        # That second request fails, and leaves the object without its tags.
        self.deny_in_larder_if_tagged_secret("PutObjectTagging", "RequestObjectTag")
        self.run_import(status=1, copied=1)

        # A Deny that depends on a tag applies nevertheless.
        self.deny_in_larder_if_tagged_secret("GetObject", "ExistingObjectTag")
        self.expect(self.s3.get("/vault/key"), 403)

        # Without the policy, the next import adds the tags.
        self.expect(self.s3.delete("/vault", policy=""), 204)
        self.run_import(copied=0, updated=1)
        self.assert_arrived("/vault/key")

    def test_older_versions_with_concealed_locks_are_reported(self):
        self.start_destination(*credentials(self), account=ROOT)
        self.use_source_with_access_keys()
        self.put_at_source("/vault/first", b"x")
        self.put_at_source("/vault/secret", b"old", LOCK)
        self.put_at_source("/vault/secret", b"new")
        self.deny_at_source("GetObjectRetention GetObjectLegalHold", "vault/s*")

        # The version must not arrive without its lock.
        self.assertIn("may not read", self.run_import(status=1, old_versions=0))

        self.assertIn(LEAVE_LOCKED, self.run_import("--current-only", status=1))

    def test_what_keeps_objects_private_is_not_removed(self):
        self.start_destination()
        self.run_import()

        settings = {
            "publicAccessBlock": b"<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls>"
                                 b"</PublicAccessBlockConfiguration>",
            "ownershipControls": b"<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced"
                                 b"</ObjectOwnership></Rule></OwnershipControls>",
        }
        for name, body in settings.items():
            self.ok(self.s3.put("/vault", body, **{name: ""}))

        output = self.run_import("--replace-settings")

        self.assertEqual(output.count("could expose objects"), len(settings))
        for name in settings:
            self.ok(self.s3.get("/vault", **{name: ""}))

    def test_settings_that_the_source_does_not_know_stay(self):
        def list_instead(request, body):
            """Imitates a source that ignores these queries, and responds with a listing of the bucket."""
            is_unknown = "?policy" in request or "?quota" in request
            if not is_unknown:
                return body
            return b"<ListBucketResult/>".ljust(len(body))  # The Content-Length must stay correct.

        self.start_destination(*credentials(self), account=ROOT)
        self.use_source_with_access_keys()
        self.deny_at_source("GetObject", "vault/private")  # Any policy would do.
        self.put_at_source("/vault", quota(10), quota="")
        self.run_import()
        self.await_quota()

        self.put_at_source("/vault", quota(1000), quota="")
        self.put_at_source("/vault/key", b"x" * 100)
        # larder keeps its policy and its quota of 10 bytes, so the object does not fit.
        self.run_import("--replace-settings", url=self.relay(list_instead), status=1, copied=0)
        self.ok(self.s3.get("/vault", policy=""))
        self.assertEqual(text(self.s3.get("/vault", quota=""), "Bytes"), "10")

    def test_a_change_during_the_import_wins(self):
        is_interfering = False

        def interfere(request, body):
            request = request.split("?")[0]
            if is_interfering and request == "HEAD /vault/locked":
                self.s3.put("/vault/locked", retention("GOVERNANCE", 2200), retention="")
            if is_interfering and request == "HEAD /vault/replaced":
                self.s3.put("/vault/replaced", b"our")
            return body

        self.start_destination()
        url = self.relay(interfere)
        self.put_at_source("/vault/locked", b"x", LOCK)
        self.put_at_source("/vault/replaced", b"x")
        self.run_import(url=url, copied=2)

        # Both objects change in the source. While the import examines each, a client changes it in larder.
        self.put_at_source("/vault/locked", retention("GOVERNANCE", 2100), retention="")
        self.put_at_source("/vault/replaced", hold("ON"), legal_hold="")
        is_interfering = True
        self.run_import(url=url, status=1, updated=0, kept=2)
        self.assertIn("2200", text(self.s3.get("/vault/locked", retention=""), "RetainUntilDate"))
        self.expect(self.s3.get("/vault/replaced", legal_hold=""), 404)

    def test_a_stamp_is_changed_only_by_an_admin_who_knows_the_old_state(self):
        store = self.start_destination(*credentials(self), account=ROOT)
        self.put_at_source("/home")
        self.put_at_source("/home/ann/key", b"x")
        self.run_import(copied=1)
        ann = endpoint_of(store.master, account=ANN)
        new_stamp = "0" * 32
        wrong_digest_of_old_state = "0" * 16

        def retag(s3, import_header):
            return s3.put("/home/ann/key", tagging(b"x"), {"x-amz-larder-import": import_header}, tagging="")

        self.assert_s3_error(retag(ann, new_stamp + wrong_digest_of_old_state), 403, "AccessDenied")
        self.expect(retag(self.s3, "short"), 412)
        self.expect(retag(self.s3, new_stamp + wrong_digest_of_old_state), 412)

    def test_an_object_with_a_new_lock_and_other_bytes_is_copied_again(self):
        self.start_destination()
        self.give_parts("/vault/parts", [PART, b"old"])
        self.run_import(copied=1)

        self.give_parts("/vault/parts", [PART, b"new"], LOCK)
        self.run_import(copied=1, updated=0)

        self.assert_arrived("/vault/parts")

    def test_the_older_versions_that_are_not_imported_are_counted(self):
        self.start_destination()
        self.put_at_source("/vault/held", b"12345", {"x-amz-object-lock-legal-hold": "ON"})
        self.put_at_source("/vault/gone", b"123", LOCK)
        self.put_at_source("/vault/free", b"12")
        for key in "/vault/held", "/vault/free":
            self.put_at_source(key, b"current")
        self.expect(self.source.delete("/vault/gone"), 204)
        self.ok(self.s3.put("/ours"))

        # The older versions have 5, 3 and 2 bytes. Those of "held" and "gone" are locked.
        summary = r"vault: 3 older versions \(10\D*\), 2 of them still locked, and 1 delete marker"
        for options in ["--dry-run"], []:
            output = self.run_import("--current-only", *options, status=1)
            self.assertRegex(output, summary)
            self.assertIn(LEAVE_LOCKED, output)
            self.assertNotIn("has arrived", output)

        # The bucket does not get them later either.
        output = self.run_import(LEAVE_LOCKED, old_versions=0)
        self.assertRegex(output, summary + ": a bucket gets them only if")
        self.assertIn("/ours/ is only in larder", output)

    def import_quota_of_10_bytes(self):
        self.put_at_source("/vault", quota(10), quota="")
        self.run_import()
        self.await_quota()

    def test_replace_settings_raises_the_quota_before_the_objects_are_copied(self):
        self.start_destination()
        self.import_quota_of_10_bytes()
        self.put_at_source("/vault", quota(1000), quota="")
        self.put_at_source("/vault/key", b"x" * 100)

        self.run_import(status=1, copied=0)
        self.run_import("--replace-settings", copied=1)

        self.assertEqual(text(self.s3.get("/vault", quota=""), "Bytes"), "1000")

    def test_replace_settings_does_not_lift_a_quota_that_was_set_in_larder(self):
        self.start_destination()
        self.run_import()
        self.expect(self.s3.put("/vault", quota(10), quota=""), 200, 204)
        self.await_quota()
        self.put_at_source("/vault/key", b"x" * 100)

        self.run_import("--replace-settings", status=1, copied=0)

        self.assertEqual(text(self.s3.get("/vault", quota=""), "Bytes"), "10")

    def test_a_quota_that_the_source_has_removed_is_removed_only_on_request(self):
        self.start_destination()
        self.import_quota_of_10_bytes()
        self.expect(self.source.delete("/vault", quota=""), 204)

        self.assertIn("the quota: the source has none", self.run_import())
        self.assertIn("would remove the quota", self.run_import("--replace-settings", "--dry-run"))
        self.ok(self.s3.get("/vault", quota=""))

        output = self.run_import("--replace-settings")
        self.assertIn("/vault/ with versioning, object lock\n", output)  # The quota is no longer listed.
        self.expect(self.s3.get("/vault", quota=""), 404)

    def test_the_advice_names_the_missing_access_key(self):
        self.start_destination()
        # The destination has no access keys. Any existing file will do as the export of the users.
        output = self.run_import("--users", __file__, status=1)
        self.assertIn("has no access keys", output)
        self.assertIn("larder key add NAME --permissions keys", output)
        self.expect(self.s3.head("/vault"), 404)
