"""A repeated `larder import` adds nothing that the source lacks, and undoes no change in larder.

put_at_source() and give_parts() write to the source, whose client is `self.source`. `self.s3` is the client of the
destination, which the tests call "larder". run_import() runs the command, checks its exit `status` and the
named rows of its summary, and returns the output. "updated" counts objects whose tags or lock were changed in
place, and "kept" counts objects that were left alone because they had changed in larder. relay() returns the
URL of a proxy for the source, which passes each response's body through a function.

The source has the bucket /vault, with object lock. The headers LOCK give an object a legal hold, and a
governance retention until 2099. A "stamp" is a digest that the import stores with each object, through the
header x-amz-larder-import. A later import uses it to recognize its own unchanged copies.
"""

import json

from harness import build_release, fetch
from imported_users import policy, statement
from importing import LOCK, WITH_LOCK, ImportTest, hold, retention, tagging
from kinds import set_tags
from s3 import PART, endpoint_of, text, with_endpoint
from s3_stores import ANN, ROOT, S3Masters, ShardedS3Test, basic, credentials
from waiting import wait_for

EARLIER_RELEASE = "bcd1197c"  # This is release 1.3.0.
LEAVE_LOCKED = "--leave-locked-versions"
BYPASS = {"x-amz-bypass-governance-retention": "true"}


class Again(ImportTest, ShardedS3Test):
    def setUp(self):
        self.source = endpoint_of(self.new_cluster(**with_endpoint(volumes=1)).master)
        self.put_at_source("/vault", b"", WITH_LOCK)

    def destination(self, *options, account=None):
        """Starts the store to import into, whose client is `self.s3`. put_at_source() writes to the source."""
        store = self.new_cluster(**with_endpoint(*options, volumes=1))
        self.s3, self.master_url = endpoint_of(store.master, account=account), store.url
        return store

    def await_quota(self):
        """The master admits every write until it has counted the bucket's bytes."""
        def is_counted():
            response = self.ok(fetch("GET", self.master_url + "/admin/totals?quotas", None, basic(ROOT)))
            return "vault" in json.loads(response.body)["quotas"]
        wait_for("the quota is in force", is_counted)

    def check_changes_in_place(self, **first_run):
        keys = ["/vault/small", "/vault/parts"]
        self.put_at_source(keys[0], b"x", LOCK)
        self.give_parts(keys[1], [b"x"], LOCK)
        self.run_import(copied=2, **first_run)
        before = self.versions("/vault")

        # New tags, holds and retention dates arrive without adding a version.
        for changes in (
            {"tagging": tagging(b"a b+c"), "legal_hold": hold("OFF"),
             "retention": retention("GOVERNANCE", 2098)},
            {"retention": b"<Retention/>"},
            {"legal_hold": hold("ON"), "retention": retention("COMPLIANCE", 2090)},
            {"tagging": b"<Tagging><TagSet/></Tagging>", "retention": retention("COMPLIANCE", 2091)},
        ):
            for key in keys:
                for name, body in changes.items():
                    self.put_at_source(key, body, BYPASS, **{name: ""})
            self.run_import(copied=0, updated=2)
            self.assert_arrived(*keys)
        self.run_import(updated=0, unchanged=2)
        self.assertEqual(self.versions("/vault"), before)

        # An object can still be deleted in the source, and come back.
        self.expect(self.source.delete(keys[0]), 204)
        self.run_import("--delete", LEAVE_LOCKED, deleted=1)
        self.put_at_source(keys[0], b"back")
        self.run_import(LEAVE_LOCKED, copied=1)

    def test_after_an_import_by_an_earlier_release(self):
        self.destination()
        self.check_changes_in_place(programs=build_release(EARLIER_RELEASE))

    def test_with_shards(self):
        self.master_url = self.sharded(2).url
        self.check_changes_in_place()

    def test_through_a_follower(self):
        store = S3Masters(masters=2, etcds=1, volumes=1)
        self.addCleanup(store.close)
        follower = store.followers()[0]
        self.s3, self.master_url = endpoint_of(follower), follower.url
        self.check_changes_in_place()

    def test_an_earlier_master_gets_no_second_locked_version(self):
        store = self.destination()
        store.master.stop()
        store.master.argv[0] = build_release(EARLIER_RELEASE) + "/larder-master"
        store.master.start()
        store.wait_master_ready()

        self.put_at_source("/vault/locked", b"x", LOCK)
        self.put_at_source("/vault/free", b"x")
        self.run_import(copied=2)

        # This master cannot update an object in place, so the import copies an unlocked object again.
        self.put_at_source("/vault/free", tagging(b"new"), tagging="")
        self.run_import(copied=1)

        # For a locked object, the import must fail instead of adding a second version.
        before = self.versions("/vault")
        self.put_at_source("/vault/locked", hold("OFF"), legal_hold="")
        self.assertIn("Upgrade every master", self.run_import(status=1, copied=0))
        self.assertEqual(self.versions("/vault"), before)

    def test_a_hold_that_a_user_has_set_again_stays(self):
        self.destination()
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
        self.destination()
        for key in "/vault/hold", "/vault/retention":
            self.put_at_source(key, b"x", LOCK)
        self.run_import(copied=2)

        # A user sets the locks that the objects already have. The import may then no longer lift them.
        self.ok(self.s3.put("/vault/hold", hold("ON"), legal_hold=""))
        self.ok(self.s3.put("/vault/retention", retention("GOVERNANCE", 2099), retention=""))
        self.run_import(unchanged=2)

        self.put_at_source("/vault/hold", hold("OFF"), legal_hold="")
        self.put_at_source("/vault/retention", b"<Retention/>", BYPASS, retention="")
        self.run_import(status=1, updated=0, kept=2)

    def restrict_source(self, actions, resource):
        """Starts a source with access keys, and returns a function that denies the actions there."""
        master = self.new_cluster(**with_endpoint(*credentials(self), volumes=1)).master
        self.source = endpoint_of(master, account=ROOT)
        self.put_at_source("/vault", b"", WITH_LOCK)
        denial = json.dumps(policy(statement("Deny", actions, resource, Principal="*"))).encode()
        return lambda: self.put_at_source("/vault", denial, policy="")

    def test_a_lock_or_tag_that_the_source_conceals_stays(self):
        self.destination(*credentials(self), account=ROOT)
        deny = self.restrict_source("GetObjectRetention GetObjectLegalHold GetObjectTagging", "vault/s*")
        keys = {"/vault/secret-lock": LOCK, "/vault/secret-tags": {"x-amz-tagging": "k=v"}}
        for key, headers in {"/vault/first": {}, **keys}.items():
            self.put_at_source(key, b"x", headers)
        self.run_import(copied=3)
        before = [self.view(self.s3, key) for key in keys]

        deny()
        self.assertIn("may not read", self.run_import(status=1, updated=0, copied=0))
        # The import has copied the source's policy, which would hide the locks and tags in larder too.
        self.expect(self.s3.delete("/vault", policy=""), 204)
        self.assertEqual([self.view(self.s3, key) for key in keys], before)

    def test_an_object_escapes_no_deny_while_it_awaits_its_tags(self):
        def deny(action, tags):
            denial = statement("Deny", action, "vault/*", Principal="*",
                               Condition={"StringEquals": {f"s3:{tags}/secret": "yes"}})
            self.expect(self.s3.put("/vault", json.dumps(policy(denial)).encode(), policy=""), 200, 204)

        self.destination(*credentials(self), account=ROOT)
        self.run_import()
        self.put_at_source("/vault/key", b"x")
        # These tags do not fit into a PUT's headers, so the import sends them in a second request.
        self.ok(set_tags(self.source, "/vault/key", {"secret": "yes"} | {n: "€" * 256 for n in range(9)}))

        # That second request fails, and leaves the object without its tags.
        deny("PutObjectTagging", "RequestObjectTag")
        self.run_import(status=1, copied=1)

        # A Deny that depends on a tag applies nevertheless.
        deny("GetObject", "ExistingObjectTag")
        self.expect(self.s3.get("/vault/key"), 403)
        self.expect(self.s3.delete("/vault", policy=""), 204)
        self.run_import(copied=0, updated=1)
        self.assert_arrived("/vault/key")

    def test_older_versions_with_concealed_locks_are_reported(self):
        self.destination(*credentials(self), account=ROOT)
        deny = self.restrict_source("GetObjectRetention GetObjectLegalHold", "vault/s*")
        self.put_at_source("/vault/first", b"x")
        self.put_at_source("/vault/secret", b"old", LOCK)
        self.put_at_source("/vault/secret", b"new")

        deny()
        self.assertIn(LEAVE_LOCKED, self.run_import(status=1))

    def test_what_keeps_objects_private_is_not_removed(self):
        self.destination()
        self.run_import()

        settings = {
            "publicAccessBlock": b"<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls>"
                                 b"</PublicAccessBlockConfiguration>",
            "ownershipControls": b"<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced"
                                 b"</ObjectOwnership></Rule></OwnershipControls>",
        }
        for name, body in settings.items():
            self.ok(self.s3.put("/vault", body, **{name: ""}))

        self.assertEqual(self.run_import("--replace-settings").count("could expose objects"), 2)
        for name in settings:
            self.ok(self.s3.get("/vault", **{name: ""}))

    def test_settings_that_the_source_does_not_know_stay(self):
        def list_instead(request, body):
            """Imitates a source that ignores these queries, and responds with a listing of the bucket."""
            is_unknown = "?policy" in request or "?quota" in request
            return b"<ListBucketResult/>".ljust(len(body)) if is_unknown else body

        self.destination(*credentials(self), account=ROOT)
        deny = self.restrict_source("GetObject", "vault/private")
        deny()
        self.put_at_source("/vault", b"<BucketQuota><Bytes>10</Bytes></BucketQuota>", quota="")
        self.run_import()
        self.await_quota()

        self.put_at_source("/vault", b"<BucketQuota><Bytes>1000</Bytes></BucketQuota>", quota="")
        self.put_at_source("/vault/key", b"x" * 100)
        # larder keeps its policy and its quota of 10 bytes, so the object does not fit.
        self.run_import("--replace-settings", url=self.relay(list_instead), status=1, copied=0)
        self.ok(self.s3.get("/vault", policy=""))
        self.assertEqual(text(self.s3.get("/vault", quota=""), "Bytes"), "10")

    def test_a_change_during_the_import_wins(self):
        is_interfering = False

        def interfere(request, body):
            if is_interfering and request == "HEAD /vault/locked":
                self.s3.put("/vault/locked", retention("GOVERNANCE", 2200), retention="")
            if is_interfering and request == "HEAD /vault/replaced":
                self.s3.put("/vault/replaced", b"our")
            return body

        self.destination()
        url = self.relay(interfere)
        self.put_at_source("/vault/locked", b"x", LOCK)
        self.put_at_source("/vault/replaced", b"x")
        self.run_import(url=url, copied=2)

        self.put_at_source("/vault/locked", retention("GOVERNANCE", 2100), retention="")
        self.put_at_source("/vault/replaced", hold("ON"), legal_hold="")
        is_interfering = True
        self.run_import(url=url, status=1, updated=0, kept=2)
        self.assertIn("2200", text(self.s3.get("/vault/locked", retention=""), "RetainUntilDate"))
        self.expect(self.s3.get("/vault/replaced", legal_hold=""), 404)

    def test_only_an_admin_changes_a_stamp(self):
        store = self.destination(*credentials(self), account=ROOT)
        self.put_at_source("/home")
        self.put_at_source("/home/ann/key", b"x")
        self.run_import(copied=1)

        ann = endpoint_of(store.master, account=ANN)
        # The header has a new stamp of 32 digits, and 16 digits of a digest of the old state. Even an
        # administrator gets 412 if the header is malformed, or if that digest is wrong.
        marked = {"x-amz-larder-import": "0" * 48}
        self.assert_s3_error(ann.put("/home/ann/key", tagging(b"x"), marked, tagging=""), 403, "AccessDenied")
        for stamp in "short", "0" * 48:
            self.expect(self.s3.put("/home/ann/key", tagging(b"x"), {"x-amz-larder-import": stamp},
                                    tagging=""), 412)

    def test_other_bytes_are_not_taken_for_a_new_lock(self):
        self.destination()
        self.give_parts("/vault/parts", [PART, b"old"])
        self.run_import(copied=1)
        self.give_parts("/vault/parts", [PART, b"new"], LOCK)
        self.run_import(copied=1, updated=0)
        self.assert_arrived("/vault/parts")

    def test_what_stays_behind_is_counted(self):
        self.destination()
        self.put_at_source("/vault/held", b"12345", {"x-amz-object-lock-legal-hold": "ON"})
        self.put_at_source("/vault/gone", b"123", LOCK)
        self.put_at_source("/vault/free", b"12")
        for key in "/vault/held", "/vault/free":
            self.put_at_source(key, b"current")
        self.expect(self.source.delete("/vault/gone"), 204)
        self.ok(self.s3.put("/ours"))

        # The older versions have 5, 3 and 2 bytes. Those of "held" and "gone" are locked.
        summary = r"vault: 3 older versions \(10\D*\), 2 of them still locked, and 1 delete marker\n"
        for options in ["--dry-run"], []:
            output = self.run_import(*options, status=1)
            self.assertRegex(output, summary)
            self.assertIn(LEAVE_LOCKED, output)
            self.assertNotIn("has arrived", output)

        output = self.run_import(LEAVE_LOCKED)
        self.assertRegex(output, summary)
        self.assertIn("/ours/ is only in larder", output)

    def test_a_quota_does_not_keep_the_import_behind(self):
        self.destination()
        self.put_at_source("/vault", b"<BucketQuota><Bytes>10</Bytes></BucketQuota>", quota="")
        self.run_import()
        self.await_quota()

        # The source has raised its quota, and now holds more than larder's quota allows.
        self.put_at_source("/vault", b"<BucketQuota><Bytes>1000</Bytes></BucketQuota>", quota="")
        self.put_at_source("/vault/key", b"x" * 100)
        self.run_import(status=1, copied=0)
        self.run_import("--replace-settings", copied=1)
        self.assertEqual(text(self.s3.get("/vault", quota=""), "Bytes"), "1000")

        # A quota that the source has removed is removed only with --replace-settings.
        self.expect(self.source.delete("/vault", quota=""), 204)
        self.assertIn("the quota: the source has none", self.run_import())
        self.assertIn("would remove the quota", self.run_import("--replace-settings", "--dry-run"))
        self.ok(self.s3.get("/vault", quota=""))
        self.assertIn("/vault/ with versioning, object lock\n", self.run_import("--replace-settings"))
        self.expect(self.s3.get("/vault", quota=""), 404)

    def test_the_advice_names_the_missing_access_key(self):
        self.destination()
        # The destination has no access keys. Any existing file will do as the export of the users.
        output = self.run_import("--users", __file__, status=1)
        self.assertIn("open to everyone", output)
        self.assertIn("larder key add NAME --permissions keys", output)
        self.expect(self.s3.head("/vault"), 404)
