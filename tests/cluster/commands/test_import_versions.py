"""`larder import` brings a bucket's history from another larder, and undoes no change that a client has made.

`self.source` is the client of the source, whose bucket /states has versioning, and `self.s3` that of the
destination. give_history() adds versions to a key of the source, with None for a delete marker. run_import()
checks the exit `status` and the named rows of the summary. assert_same_history() compares all versions.
"""

import json
import re
import shutil
from datetime import datetime, timedelta

from http_relay import HttpRelay, Response
from importing import LOCK, WITH_LOCK, ImportTest, tagging
from kinds import OLD_ISO, OLD_MS, import_claim
from locks import versioning
from offsite_drill import Host, new_directory
from s3 import PART, endpoint_of, texts
from s3_stores import ANN, READER, ROOT, S3Masters, ShardedS3Test, credentials
from supervised import ServerTest
from tool_cases import rebuild_arguments

AFTER = "x-amz-larder-import-after"


class VersionsTest(ImportTest):
    def setUp(self):
        self.start_source()
        self.put_at_source("/states")
        self.set_versioning("/states", "Enabled")

    def start_destination(self):
        self.store = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        self.master_url = self.store.url

    def give_old_marker(self, key):
        """Deletes a key of the source as if that had happened at OLD_MS."""
        self.expect(self.source.delete(key, import_claim(OLD_MS)), 204)

    def corrupting_relay(self):
        """Returns the URL of a source that returns other bytes for the content "fragile"."""
        return self.relay(lambda _, body: body.replace(b"fragile", b"corrupt"))

    def contents(self, key):
        """Returns the contents of larder's versions, the oldest first, with None for a delete marker."""
        responses = [self.s3.get(key, versionId=version) for version in self.ids_of(self.s3, key)]
        return [response.body if response.status == 200 else None for response in responses]


class Versions(VersionsTest, ShardedS3Test):
    def test_a_bucket_is_closed_until_its_history_is_complete(self):
        self.start_destination()
        self.give_history("/states/key", b"old", b"fragile", b"current")
        reader = endpoint_of(self.store.master, account=READER)

        output = self.run_import(url=self.corrupting_relay(), status=1, old_versions=1, copied=0)
        self.assertIn("until an import completes them: /states/", output)
        self.assertEqual(self.contents("/states/key"), [b"old"])
        for response in (self.s3.get("/states/key"), self.s3.put("/states/key", b"x"), reader.get("/states"),
                         reader.get("/states/key", {"x-amz-larder-import": "true"})):
            self.expect(response, 403)
            self.assertIn(b"closed until", response.body)

    def test_a_resumed_import_opens_the_bucket(self):
        self.start_destination()
        self.give_history("/states/key", b"old", b"fragile", b"current")
        self.give_history("/states/destroyed", b"old", b"fragile")
        self.give_old_marker("/states/gone")
        corrupts = True
        url = self.relay(lambda _, body: body.replace(b"fragile", b"corrupt") if corrupts else body)
        self.run_import(url=url, status=1, old_versions=2, delete_markers=1)

        # The beginning of this key's history must not become its current object.
        for version in self.ids_of(self.source, "/states/destroyed"):
            self.expect(self.source.delete("/states/destroyed", versionId=version), 204)
        corrupts = False
        self.run_import(url=url, old_versions=1, copied=1, destroyed=1)

        self.assert_same_history("/states")
        self.assertEqual(texts(self.s3.get("/states", versions=""), "DeleteMarker/LastModified"), [OLD_ISO])
        self.assertEqual(endpoint_of(self.store.master, account=READER).get("/states/key").body, b"current")
        self.expect(self.s3.get("/states", policy=""), 404)

    def test_current_only_opens_a_bucket_whose_history_cannot_be_completed(self):
        self.start_destination()
        self.give_history("/states/key", b"old", b"fragile", b"current")
        self.give_history("/states/deleted", b"old", b"fragile", None)
        url = self.corrupting_relay()
        self.run_import(url=url, status=1, old_versions=2)

        self.run_import("--current-only", url=url, copied=1, deleted=1)

        self.assert_object("/states/key", b"current")
        self.expect(self.s3.get("/states/deleted"), 404)
        self.assertIn("larder has a newer version already", self.run_import(url=url, status=1, left_out=2))

    def test_a_policy_cannot_be_set_until_the_import_has_ended(self):
        self.start_destination()
        self.give_history("/states/key", b"old", b"current")
        denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
                  "Resource": "arn:aws:s3:::states/secret"}
        policy = json.dumps({"Statement": [denial]}).encode()
        statuses = []

        def set_policy(_request, body):
            if body == b"current":
                statuses.append(self.s3.put("/states", policy, policy="").status)
            return body

        self.run_import(url=self.relay(set_policy), copied=1, old_versions=1)

        self.assertEqual(statuses, [409])
        self.expect(self.s3.put("/states", policy, policy=""), 204)
        self.expect(endpoint_of(self.store.master, account=READER).get("/states/secret"), 403)

    def test_a_version_that_is_listed_but_not_returned_is_named(self):
        self.start_destination()
        self.give_history("/states/key", b"withheld", b"destroyed", b"current")
        withheld, destroyed, _ = self.ids_of(self.source, "/states/key")
        source = self.source

        class WithholdingRelay(HttpRelay):
            def respond(self, request):
                response = self.forward(request)
                if response.body != b"withheld":
                    return response
                source.delete("/states/key", versionId=destroyed)
                return Response(404)

        url = self.enterContext(WithholdingRelay(source.host)).url
        output = self.run_import(url=url, status=1, copied=1, left_out=1)

        self.assertIn(f"version {withheld}: the source lists it, but does not return it", output)

    def test_a_version_whose_headers_have_another_time_than_its_listing_is_recognized(self):
        self.start_destination()
        self.put_at_source("/states/key", b"old", import_claim(OLD_MS))
        self.give_history("/states/key", b"current")
        earlier = datetime.fromisoformat(OLD_ISO) - timedelta(seconds=1)
        listed = earlier.isoformat(timespec="milliseconds").replace("+00:00", "Z")
        url = self.relay(lambda _, body: body.replace(OLD_ISO.encode(), listed.encode()))
        self.run_import(url=url, copied=1, old_versions=1)

        self.run_import("--delete", url=url, destroyed=0)

        self.assertEqual(self.contents("/states/key"), [b"old", b"current"])

    def test_only_keys_that_nobody_has_changed_get_newer_versions(self):
        self.start_destination()
        names = "untouched", "written", "deleted", "retagged", "destroyed", "pruned"
        for name in names:
            self.give_history("/states/" + name, b"1", b"2")
        self.run_import(copied=len(names), old_versions=len(names))

        self.ok(self.s3.put("/states/written", b"ours"))
        self.expect(self.s3.delete("/states/deleted"), 204)
        self.ok(self.s3.put("/states/retagged", tagging(b"ours"), tagging=""))
        for key, position in ("/states/destroyed", 1), ("/states/pruned", 0):
            self.expect(self.s3.delete(key, versionId=self.ids_of(self.s3, key)[position]), 204)
        for name in set(names) - {"destroyed"}:
            self.give_history("/states/" + name, b"3", b"4")

        output = self.run_import("--delete", status=1, copied=2, old_versions=2, kept=4, left_out=4)

        self.assertCountEqual(re.findall(r"left out /states/(\w+), version \d+v", output),
                              ["written", "deleted", "retagged", "pruned"])
        self.assertEqual({name: self.contents("/states/" + name) for name in names}, {
            "untouched": [b"1", b"2", b"3", b"4"],
            "written": [b"1", b"2", b"ours"],
            "deleted": [b"1", b"2", None],
            "retagged": [b"1", b"2"],
            "destroyed": [b"1"],
            "pruned": [b"2", b"3", b"4"],
        })

        # On request, the source's versions follow the client's, which stays.
        self.run_import("--delete", "--overwrite", status=1, kept=0, destroyed=0)
        self.assertEqual(self.contents("/states/written"), [b"1", b"2", b"ours", b"3", b"4"])

    def test_a_write_between_two_versions_wins(self):
        self.start_destination()
        self.give_history("/states/key", b"same")
        interferes = False

        def write_to_larder(_request, body):
            if interferes and body == b"new":
                self.ok(self.s3.put("/states/key", b"same"))  # Only its ID shows that it is new.
            return body

        url = self.relay(write_to_larder)
        self.run_import(url=url, copied=1)
        self.give_history("/states/key", b"new", b"newer")
        interferes = True

        self.run_import(url=url, status=1, kept=1, left_out=1)
        self.assertEqual(self.contents("/states/key"), [b"same", b"same"])

    def test_a_locked_copy_is_never_destroyed(self):
        self.start_destination()
        self.put_at_source("/vault", b"", WITH_LOCK)
        self.give_history("/vault/key", b"first")
        self.give_history("/vault/key", b"locked", headers=LOCK | {"x-amz-object-lock-legal-hold": "OFF"})
        self.run_import("vault", copied=1, old_versions=1)
        newest = self.ids_of(self.source, "/vault/key")[1]
        bypass = {"x-amz-bypass-governance-retention": "true"}
        self.expect(self.source.delete("/vault/key", bypass, versionId=newest), 204)

        # The source's current object becomes current in larder too, and only once.
        self.run_import("vault", "--delete", copied=1, destroyed=0, surplus=1)
        self.run_import("vault", "--delete", copied=0, destroyed=0)
        self.assertEqual(self.contents("/vault/key"), [b"first", b"locked", b"first"])

    def test_a_request_whose_response_is_lost_adds_one_version(self):
        self.start_destination()
        self.give_history("/states/key", b"same", b"same", None, None)
        lost = []

        class LosingRelay(HttpRelay):
            def respond(self, request):
                response = self.forward(request)
                if AFTER not in request.headers:
                    return response
                lost.append(request.headers[AFTER])
                return Response(503)

        self.run_import("--endpoint", self.enterContext(LosingRelay(self.s3.host)).url)

        self.assertEqual(len(lost), 4)
        self.assert_same_history("/states")

    def test_only_an_admin_chooses_a_place_and_only_the_last_one(self):
        self.start_destination()
        key, claim = "/home/ann/key", import_claim(OLD_MS)
        self.ok(self.s3.put("/home"))
        self.ok(self.s3.put("/home", versioning("Suspended"), versioning=""))
        ann = endpoint_of(self.store.master, account=ANN)

        for headers in {AFTER: "none"}, {AFTER: "none"} | claim:
            self.expect(ann.put(key, b"x", headers), 403)
            self.expect(ann.delete(key, headers), 403)
        for malformed in "yesterday", "none other", "1" * 40:
            self.expect(self.s3.put(key, b"x", claim | {AFTER: malformed}), 400)

        first = self.ok(self.s3.put(key, b"x", claim | {AFTER: "none"})).headers["x-amz-version-id"]
        self.expect(self.s3.put(key, b"x", claim | {AFTER: "none"}), 412)
        self.expect(self.s3.delete(key, claim | {AFTER: first + " null"}), 204)
        self.expect(self.s3.delete(key, claim | {AFTER: first}), 412)
        self.assertEqual(self.ids_of(self.s3, key), [first, "null"])

    def test_a_rebuilt_index_has_the_times_of_markers_and_gets_no_second_copy(self):
        self.start_destination()
        self.give_history("/states/key", b"old")
        self.give_old_marker("/states/key")
        self.give_history("/states/key", b"new")
        self.run_import(copied=1, old_versions=1, delete_markers=1)

        self.store.master.stop()
        shutil.rmtree(self.store.path("index"))
        self.store.run_larder(*rebuild_arguments(self.store))
        self.store.start_master()

        self.run_import("--delete", unchanged=1, old_versions=0, delete_markers=0, destroyed=0)
        self.assert_same_history("/states")

    def check_that_a_suspended_history_arrives(self):
        for name in "abcdef":
            self.give_history("/states/" + name, b"1", None, b"2")
        self.give_history("/states/a", PART, b"3")
        self.set_versioning("/states", "Suspended")
        self.give_history("/states/b", b"null")
        self.give_history("/states/c", None)

        self.run_import(copied=5, old_versions=10, delete_markers=7)

        self.assert_same_history("/states")
        self.assertEqual([self.ids_of(self.s3, "/states/" + name)[-1] for name in "bc"], ["null", "null"])

    def test_a_history_arrives_in_a_store_with_shards(self):
        self.master_url = self.sharded(shards=2).url  # This makes `self.s3` the new store's client.
        self.check_that_a_suspended_history_arrives()

    def test_a_history_arrives_through_a_follower(self):
        store = S3Masters(masters=2, etcds=1, volumes=1)
        self.addCleanup(store.close)
        self.s3 = endpoint_of(store.followers()[0])
        self.master_url = store.followers()[0].url
        self.check_that_a_suspended_history_arrives()


class Backup(VersionsTest, ServerTest):
    def test_the_backup_copies_a_closed_bucket_whose_import_continues_after_a_restore(self):
        self.give_history("/states/key", b"old")
        self.give_old_marker("/states/key")
        self.give_history("/states/key", b"fragile", b"current")
        host, target = Host(self).start_store(), new_directory(self)
        source_key = {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any"}
        host.env |= source_key
        self.assertIn("stay closed", host.larder("import", self.corrupting_relay(), exit_status=1))

        host.larder("offsite", "setup", target, "--nightly")

        new = Host(self).start_store()
        new.env |= source_key
        new.larder("offsite", "restore", "--from", target, "--yes", "--without-keys")
        self.s3 = new.s3
        self.expect(self.s3.get("/states/key"), 403)
        new.larder("import", "http://" + self.source.host)
        self.assert_same_history("/states")
        self.assert_object("/states/key", b"current")
