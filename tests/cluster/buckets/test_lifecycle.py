"""The master's background job carries out lifecycle rules.

With SHORT_DAY, a day lasts 100 ms. rule() takes an action, a prefix and further filter terms. The actions
days(N) and PAST expire objects by age and by a date in 2020, noncurrent() expires old versions, abort(N)
aborts multipart uploads, and MARKERS removes delete markers that hide nothing. The headers TAGGED give an
object the tag that the term TAG selects.

put() stores an object in the test's bucket, and returns its version ID. wait_listed() waits until the listing
of versions has exactly the given keys, or the given values of another element.
"""
import os
import re
import shutil

from harness import free_port
from lifecycles import MARKERS, PAST, SHORT_DAY, TAG, TAGGED, LifecycleTest, abort, days, noncurrent, rule
from masters import MastersTest
from s3 import endpoint_of, files_of, texts, with_endpoint
from shards import ShardsTest, owner
from tool_cases import BackupTest
from waiting import wait_for, wait_for_log

FUTURE = PAST.replace("2020", "2999")
NEVER = 99999  # No test lasts for so many days, even if they are short.


class OneMaster(LifecycleTest):
    def test_only_objects_that_are_due_under_an_enabled_rule_expire(self):
        self.start_s3_store(*SHORT_DAY, volumes=1)
        for name in ("age/1", "date/1", "future/1", "off/1", "old/1"):
            self.put(name)

        self.set_rules(
            rule(days(1), "age/"),
            rule(PAST, "date/"),
            rule(FUTURE, "future/"),
            rule(PAST, "off/", status="Disabled"),
            rule(days(NEVER), "old/"),
        )
        self.ok(self.s3.get(self.bucket, lifecycle="", withUpdatedAt="true"))  # mc reads the rules like this.

        self.wait_listed(["future/1", "off/1", "old/1"])

        # The rules also apply to an object that is written later.
        self.put("age/2")
        wait_for("a later pass deletes it", lambda: self.s3.head(self.bucket + "/age/2").status == 404)
        self.assertEqual(self.listed(), ["future/1", "off/1", "old/1"])

    def test_a_filter_goes_by_the_current_tags(self):
        self.start_s3_store(*SHORT_DAY, volumes=1)
        self.put("tag/plain")
        self.put("tag/first", headers=TAGGED)

        self.put("tag/removed", headers=TAGGED)
        self.expect(self.s3.delete(self.bucket + "/tag/removed", tagging=""), 204)

        self.put("tag/later")
        tags = f"<Tagging><TagSet>{TAG}</TagSet></Tagging>"
        self.ok(self.s3.put(self.bucket + "/tag/later", tags.encode(), tagging=""))

        self.set_rules(rule(PAST, "tag/", TAG))

        self.wait_listed(["tag/plain", "tag/removed"])

    def test_a_filter_by_size_excludes_its_limits(self):
        self.start_s3_store(*SHORT_DAY, volumes=1)
        for size in (2, 3, 4):
            self.put(f"size/{size}", b"x" * size)

        limits = "<ObjectSizeGreaterThan>2</ObjectSizeGreaterThan><ObjectSizeLessThan>4</ObjectSizeLessThan>"
        self.set_rules(rule(PAST, "size/", limits))

        self.wait_listed(["size/2", "size/4"])

        # The pass may not have reached size/4 yet. It has once an object that sorts after it has expired.
        self.put("size/last", b"xxx")
        self.wait_listed(["size/2", "size/4"])

    def test_only_uploads_that_are_due_under_an_abort_rule_are_aborted(self):
        store = self.start_s3_store(*SHORT_DAY, volumes=1)
        without_abort_rule = self.begin_multipart(self.bucket + "/age/u", [b"part"])
        too_young = self.begin_multipart(self.bucket + "/old/u", [b"part"])
        self.begin_multipart(self.bucket + "/up/u", [b"part"])
        parts_prefix = f"/admin/s3/p{self.bucket}/up/"  # Parts are stored under internal keys.
        self.assertTrue(files_of(store, parts_prefix))

        self.set_rules(
            rule(days(1), "age/"),
            rule(days(NEVER) + abort(NEVER), "old/"),
            rule(abort(1), "up/"),
        )

        wait_for("the parts are deleted", lambda: not files_of(store, parts_prefix))
        uploads = self.s3.get(self.bucket, uploads="")
        self.assertEqual(texts(uploads, "Upload/UploadId"), [without_abort_rule, too_young])

    def test_held_and_recent_versions_and_needed_markers_remain(self):
        store = self.start_s3_store(*SHORT_DAY, volumes=1)
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, b"", {"x-amz-bucket-object-lock-enabled": "true"}))
        expire_every_version = days(1) + noncurrent(NoncurrentDays=1)

        # Nothing protects the two versions of "all".
        self.put("all")
        self.put("all")

        # The older version of "held" has a legal hold.
        held = self.put("held")
        legal_hold = b"<LegalHold><Status>ON</Status></LegalHold>"
        self.ok(self.s3.put(self.bucket + "/held", legal_hold, legal_hold=""))
        self.put("held")

        # The rule for "kept" spares the two newest old versions.
        self.put("kept")
        self.put("kept")
        second_newest_old = self.put("kept")
        newest_old = self.put("kept")
        current = self.put("kept")

        # One delete marker hides a version, and the other hides nothing.
        hidden = self.put("marker/needed")
        self.expect(self.s3.delete(self.bucket + "/marker/needed"), 204)
        self.expect(self.s3.delete(self.bucket + "/marker/lone"), 204)

        self.set_rules(
            rule(expire_every_version, "all"),
            rule(expire_every_version, "held"),
            rule(MARKERS, "marker/"),
            rule(noncurrent(NoncurrentDays=1, NewerNoncurrentVersions=2), "kept"),
        )

        self.wait_listed([held, current, newest_old, second_newest_old, hidden], "Version/VersionId")
        self.wait_listed(["held", "marker/needed"], "DeleteMarker/Key")
        # A later pass has nothing to remove, and counts the version on hold as locked.
        wait_for_log(store.master, "expired=0 noncurrent=0 markers=0 uploads=0 locked=1 protected=0 failed=0")


class Recovery(LifecycleTest, BackupTest):
    def test_a_rule_finds_tagged_objects_after_a_rebuild(self):
        store = self.start_s3_store(volumes=1)  # Without SHORT_DAY, nothing expires yet.
        for name in ("a-lost", "b-tagged"):
            self.put(name, headers=TAGGED)
        self.put("c-plain")
        self.set_rules(rule(days(1), terms=TAG))

        store.master.stop()
        shutil.rmtree(store.path("index"))
        [path] = files_of(store, self.bucket + "/a-lost")
        os.truncate(path, 0)  # The rebuild then records no metadata for it, and exits with 1.
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "1", "--subvolumes", "2",
                         "--volumes", ",".join(store.names()), exit_status=1)
        os.remove(path)

        # After the rebuild, the rule still finds the tagged object. The object with unknown tags counts as a
        # failure.
        store.master.argv += SHORT_DAY
        store.start_master()
        wait_for_log(store.master, re.compile("expired=1 .* failed=1"))
        self.expect(self.s3.head(self.bucket + "/b-tagged"), 404)
        self.expect(self.s3.head(self.bucket + "/c-plain"), 200)

    def test_restored_rules_are_not_used(self):
        store = self.start_s3_store(volumes=1)
        self.put("kept")
        self.put("other")
        self.set_rules(rule(days(1), "kept"))
        backup, _ = self.backup(store)
        self.set_rules(rule(days(1), "other"))

        # The backup's rule would delete "kept", but only the newer rule is applied.
        self.lose_index(store)
        store.master.argv += SHORT_DAY
        self.start_restored(store, backup)
        self.repair(store)
        wait_for_log(store.master, "expired=1 ")
        self.assertEqual(self.listed(), ["kept"])


class Sharded(LifecycleTest, ShardsTest):
    def test_each_shard_expires_its_keys(self):
        store = self.new_store(**with_endpoint(*SHORT_DAY, volumes=1))
        self.use_new_bucket(store.master)
        store.join(options=[])  # This starts shard 2.
        self.set_rules(rule(days(NEVER) + abort(NEVER)), rule(days(2) + abort(1), "short/"))
        long_lived = [f"long/{number}" for number in range(8)]
        short_lived = [f"short/{number}" for number in range(8)]
        shards = {owner(f"{self.bucket}/{name}", [1, 2]) for name in short_lived}
        self.assertEqual(shards, {1, 2})

        for name in long_lived:
            response = self.ok(self.s3.put(f"{self.bucket}/{name}", b"v"))
            self.assertIn("x-amz-expiration", response.headers)
        for name in short_lived:
            self.put(name)
            self.begin_multipart(f"{self.bucket}/{name}")

        self.wait_listed(long_lived)
        wait_for("the uploads have been aborted",
                 lambda: not texts(self.s3.get(self.bucket, uploads=""), "Upload/Key"))


class Clustered(LifecycleTest, MastersTest):
    def test_only_the_leader_expires_objects(self):
        store = self.new_masters(masters=2, volumes=1)
        for master in store.masters:
            master.stop()
            master.argv += ["--s3", str(free_port())]
        store.start_master()
        leader = store.writer()
        follower = store.followers()[0]
        self.use_new_bucket(follower)
        self.put("k")
        # Days have their real length here, so the second rule shows only in the responses' headers.
        self.set_rules(rule(PAST, "k"), rule(days(1) + abort(1)))

        # The follower's responses reflect the rules.
        stored = self.ok(self.s3.put(self.bucket + "/new", b"v"))
        self.assertIn("x-amz-expiration", stored.headers)
        begun = self.ok(self.s3.post(self.bucket + "/new", uploads=""))
        self.assertIn("x-amz-abort-date", begun.headers)

        # Only the leader deletes the expired object.
        wait_for_log(leader, "expired=1 ")
        self.expect(endpoint_of(follower).head(self.bucket + "/k"), 404)
        self.assertNotIn("expired=", follower.log_text())
