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


class OneMaster(LifecycleTest):
    def test_filters_and_uploads(self):
        store = self.start_s3_store(*SHORT_DAY, volumes=1)
        for name in ("age/1", "date/1", "future/1", "off/1", "old/1", "tag/plain", "tag/later"):
            self.put(name)
        for name in ("tag/first", "tag/removed"):
            self.put(name, headers=TAGGED)
        for size in (2, 3, 4):
            self.put("size/%d" % size, b"x" * size)
        self.expect(self.s3.delete(self.bucket + "/tag/removed", tagging=""), 204)
        self.ok(self.s3.put(self.bucket + "/tag/later",
                            b"<Tagging><TagSet>%s</TagSet></Tagging>" % TAG.encode(),
                            tagging=""))
        uploads = {name: self.begin_multipart(self.bucket + "/" + name, [b"part"])
                   for name in ("age/u", "old/u", "up/u")}

        self.set_rules(
            rule(days(1), "age/"), rule(PAST, "date/"), rule(PAST.replace("2020", "2999"), "future/"),
            rule(PAST, "off/", status="Disabled"), rule(days(99999) + abort(99999), "old/"),
            rule(PAST, "tag/", TAG), rule(abort(1), "up/"),
            rule(PAST, "size/", "<ObjectSizeGreaterThan>2</ObjectSizeGreaterThan>"
                                "<ObjectSizeLessThan>4</ObjectSizeLessThan>"))
        # This is how mc reads the rules.
        self.ok(self.s3.get(self.bucket, lifecycle="", withUpdatedAt="true"))

        # Only the objects and uploads that match an enabled rule, and are old enough, are removed.
        self.wait_listed(["future/1", "off/1", "old/1", "size/2", "size/4", "tag/plain", "tag/removed"])
        # Parts are stored under keys that begin with /admin/s3/p.
        wait_for("the parts to be deleted", lambda: not files_of(store, "/admin/s3/p%s/up/" % self.bucket))
        self.assertEqual(texts(self.s3.get(self.bucket, uploads=""), "Upload/UploadId"),
                         [uploads["age/u"], uploads["old/u"]])

        # The rules also apply to an object that is written later.
        self.put("age/2")
        wait_for("a later pass", lambda: self.s3.head(self.bucket + "/age/2").status == 404)

    def test_versions_and_locks(self):
        store = self.start_s3_store(*SHORT_DAY, volumes=1)
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, b"", {"x-amz-bucket-object-lock-enabled": "true"}))
        self.put("all")
        self.put("all")
        held = self.put("held")
        self.ok(self.s3.put(self.bucket + "/held", b"<LegalHold><Status>ON</Status></LegalHold>",
                            **{"legal-hold": ""}))
        self.put("held")
        kept = [self.put("kept") for _ in range(5)]
        hidden = self.put("marker/needed")
        for name in ("marker/needed", "marker/lone"):
            self.expect(self.s3.delete(self.bucket + "/" + name), 204)

        expiring = days(1) + noncurrent(NoncurrentDays=1)
        self.set_rules(rule(expiring, "all"), rule(expiring, "held"), rule(MARKERS, "marker/"),
                       rule(noncurrent(NoncurrentDays=1, NewerNoncurrentVersions=2), "kept"))

        # A version on hold, the newest versions and the delete markers that still hide a version remain.
        # For "kept", these are the current version and the two newest old versions.
        self.wait_listed([held, *kept[:1:-1], hidden], "Version/VersionId")
        self.wait_listed(["held", "marker/needed"], "DeleteMarker/Key")
        # A later pass has nothing to remove, and counts the version on hold as locked.
        wait_for_log(store.master, "expired=0 noncurrent=0 markers=0 uploads=0 locked=1 protected=0 failed=0")


class Recovery(LifecycleTest, BackupTest):
    def test_rebuild(self):
        store = self.start_s3_store(volumes=1)  # Days have their real length at first, so nothing expires yet.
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
        self.assertEqual([self.s3.head(self.bucket + name).status for name in ("/b-tagged", "/c-plain")],
                         [404, 200])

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
        store.join([])
        self.set_rules(rule(days(99999) + abort(99999)), rule(days(2) + abort(1), "short/"))
        self.assertEqual({owner(f"{self.bucket}/short/{number}", [1, 2]) for number in range(8)}, {1, 2})

        for number in range(8):
            self.assertIn("x-amz-expiration",
                          self.ok(self.s3.put("%s/long/%d" % (self.bucket, number), b"v")).headers)
            self.put("short/%d" % number)
            self.ok(self.s3.post("%s/short/%d" % (self.bucket, number), uploads=""))
        self.wait_listed(["long/%d" % number for number in range(8)])
        wait_for("the uploads to end", lambda: not texts(self.s3.get(self.bucket, uploads=""), "Upload/Key"))


class Clustered(LifecycleTest, MastersTest):
    def test_only_the_leader_expires_objects(self):
        store = self.new_masters(masters=2, volumes=1)
        for master in store.masters:
            master.stop()
            master.argv += ["--s3", str(free_port())]
        store.start_master()
        leader, follower = store.writer(), store.followers()[0]
        self.use_new_bucket(follower)
        self.put("k")
        # Days have their real length here, so the second rule shows only in the responses' headers.
        self.set_rules(rule(PAST, "k"), rule(days(1) + abort(1)))

        # The follower's responses reflect the rules.
        self.assertIn("x-amz-expiration", self.ok(self.s3.put(self.bucket + "/new", b"v")).headers)
        self.assertIn("x-amz-abort-date", self.ok(self.s3.post(self.bucket + "/new", uploads="")).headers)

        # Only the leader deletes the expired object.
        wait_for_log(leader, "expired=1 ")
        self.expect(endpoint_of(follower).head(self.bucket + "/k"), 404)
        self.assertNotIn("expired=", follower.log_text())
