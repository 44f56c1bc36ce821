"""A repeated `larder import` does not bring back what was removed in larder.

put_at_source() writes to the source, whose client is `self.source`. `self.s3` is the client of the
destination, which the tests call "larder". run_import() runs the command, checks its exit `status` and the
named rows of its summary, and returns the output. No bucket has versioning.
"""

import json

from client_keys import sse_c_headers
from imported_users import policy, statement
from importing import ImportTest
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, S3Masters, ShardedS3Test, credentials

PUBLIC = json.dumps(policy(statement("Allow", "GetObject", "docs/*", Principal="*"))).encode()
PUBLIC_FOLDER = json.dumps(policy(statement("Allow", "GetObject", "docs/open/*", Principal="*"))).encode()


def expiry(days):
    return (f"<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>{days}</Days>"
            "</Expiration></Rule></LifecycleConfiguration>").encode()


class Removals(ImportTest, ShardedS3Test):
    def setUp(self):
        self.source = endpoint_of(self.new_cluster(**with_endpoint(volumes=1)).master)
        self.put_at_source("/docs")

    def start_destination(self):
        store = self.new_cluster(**with_endpoint(*credentials(self), volumes=1))
        self.s3 = endpoint_of(store.master, account=ROOT)
        self.master_url = store.url

    def check_that_a_deleted_object_stays_deleted(self):
        self.put_at_source("/docs/changed", b"old")
        self.put_at_source("/docs/deleted", b"old")
        self.run_import(copied=2)
        self.expect(self.s3.delete("/docs/deleted"), 204)
        self.ok(self.s3.put("/docs/changed", b"our"))

        # Only the source's new object arrives, however often the import runs.
        self.put_at_source("/docs/new", b"new")
        output = self.run_import(status=1, copied=1, kept=2)
        self.assertIn("kept /docs/deleted: it was deleted in larder", output)
        self.run_import(status=1, copied=0, kept=2)
        self.expect(self.s3.head("/docs/deleted"), 404)

        # --copy-deleted brings the object back, and leaves the changed one alone.
        self.run_import("--copy-deleted", status=1, copied=1, kept=1)
        self.assert_arrived("/docs/deleted")

    def test_a_deleted_object_stays_deleted(self):
        self.start_destination()

        self.check_that_a_deleted_object_stays_deleted()

    def test_a_deleted_object_stays_deleted_in_a_store_with_shards(self):
        self.master_url = self.sharded(shards=2).url  # This makes `self.s3` the new store's client.

        self.check_that_a_deleted_object_stays_deleted()

    def test_a_deleted_object_stays_deleted_through_a_follower(self):
        store = S3Masters(masters=2, etcds=1, volumes=1)
        self.addCleanup(store.close)
        follower = store.followers()[0]
        self.s3 = endpoint_of(follower)
        self.master_url = follower.url

        self.check_that_a_deleted_object_stays_deleted()

    def test_an_unfinished_import_is_not_taken_for_a_deletion(self):
        self.start_destination()
        self.put_at_source("/docs/older", b"intact")
        self.put_at_source("/docs/newer", b"other")
        corrupting_relay = self.relay(lambda _, body: body.replace(b"intact", b"broken"))
        self.run_import(url=corrupting_relay, status=1, copied=1, errors=1)

        self.run_import(copied=1)

    def test_an_object_that_no_import_can_copy_does_not_revive_deleted_ones(self):
        self.start_destination()
        self.source = endpoint_of(self.new_cluster(**with_endpoint("--client-keys", volumes=1)).master)
        self.put_at_source("/docs")
        self.put_at_source("/docs/deleted", b"old")
        self.put_at_source("/docs/encrypted", b"secret", sse_c_headers())
        self.run_import(status=1, copied=1)
        self.expect(self.s3.delete("/docs/deleted"), 204)

        self.run_import(status=1, copied=0, kept=1)

        self.expect(self.s3.head("/docs/deleted"), 404)

    def test_a_deleted_bucket_stays_deleted_even_if_the_source_has_moved(self):
        self.start_destination()
        self.put_at_source("/docs/key", b"x")
        self.run_import(copied=1)
        self.expect(self.s3.delete("/docs/key"), 204)
        self.expect(self.s3.delete("/docs"), 204)

        another_url = self.relay(lambda _, body: body)
        self.assertIn("bucket was deleted", self.run_import(url=another_url, status=1, kept=1))
        self.expect(self.s3.head("/docs"), 404)

        self.run_import("--copy-deleted", copied=1)

    def test_a_removed_policy_or_lifecycle_rule_stays_removed(self):
        self.start_destination()
        self.put_at_source("/docs", PUBLIC, policy="")
        self.put_at_source("/docs", expiry(days=30), lifecycle="")
        self.run_import()
        self.expect(self.s3.delete("/docs", policy=""), 204)
        self.expect(self.s3.delete("/docs", lifecycle=""), 204)

        self.run_import()
        self.run_import("--replace-settings")
        self.run_import("--bucket-policies-only", "--replace-settings", status=1, kept=1)

        self.expect(self.s3.get("/docs", policy=""), 404)
        self.expect(self.s3.get("/docs", lifecycle=""), 404)

    def test_a_change_at_the_source_replaces_only_a_setting_that_is_as_it_was_imported(self):
        self.start_destination()
        self.put_at_source("/docs", PUBLIC, policy="")
        self.put_at_source("/docs", expiry(days=30), lifecycle="")
        self.run_import()

        # Both settings change at the source, and the policy is also removed in larder.
        self.put_at_source("/docs", PUBLIC_FOLDER, policy="")
        self.put_at_source("/docs", expiry(days=60), lifecycle="")
        self.expect(self.s3.delete("/docs", policy=""), 204)
        self.assertIn("both stores", self.run_import("--replace-settings", status=1, errors=1))
        self.expect(self.s3.get("/docs", policy=""), 404)
        self.assertIn(b"<Days>60<", self.s3.get("/docs", lifecycle="").body)

        self.run_import("--bucket-policies-only", "--overwrite-settings", replaced=1)
        self.assertIn(b"docs/open/", self.s3.get("/docs", policy="").body)
