"""`larder follow` keeps a second store equal to the first, with the real rclone.

start_stores() creates `self.source`, which is the rclone remote store: and has the bucket photos, and
`self.target`, which is copy:. `self.s3` is a client of the source. churn(first=N) writes six objects from
churn/N on, and deletes the first. All have the same size and time, so only their bytes reveal an overwrite.

The follower is the process of `larder follow`. It copies the keys that a *watch*, the master's stream of
changes, reports. It makes a *comparison* of both stores at its start, and if it may have missed a change. The
follower's *stamp* is a file whose time says up to when the copy has every change.
"""
import os
import pathlib
import time

from client_store import ODD_NAMES
from following import SAME_TIME, FollowCase
from harness import free_port, quote
from masters import have_etcd
from s3 import endpoint_of, text, with_endpoint
from shards import Groups
from timing import racing, real_timeouts

EXIT_FAILURE = 1
EXIT_REFUSED = 2  # The command line is wrong, or the source is empty.

# rclone spells each of these differently, and some like another of them.
ENCODED_NAMES = ["line\nbreak", "line\u240abreak", "return\r", "a\uff0fb", "tab\there"]


class FollowTest(FollowCase):
    def start_stores_and_follower(self, *master_options):
        """Returns a follower that has copied the objects of churn(first=0)."""
        self.start_stores(*master_options)
        self.churn(first=0)
        return self.follow_until_complete("store:", "copy:")

    def test_changes_after_the_start_need_no_comparison(self):
        follower = self.start_stores_and_follower()

        self.churn(first=1)

        self.assert_copy_catches_up(follower)
        self.assertEqual(follower.comparison_count(), 1)

    def test_the_copy_catches_up_after_kills_and_a_rebuild(self):
        """The failures follow one another, so each begins with the record that the previous one has left."""
        follower = self.start_stores_and_follower()
        self.churn(first=1)
        self.assert_copy_catches_up(follower)

        # The first stamp after a kill of the follower covers the changes before and after the kill.
        self.churn(first=2)
        follower.kill()
        self.churn(first=3)
        follower = self.follow_until_complete("store:", "copy:")
        self.assertEqual(self.contents(self.target), self.contents(self.source))

        # The copy gets the changes before and after a kill of the master.
        self.churn(first=4)
        self.source.master.kill()
        with racing():  # The next changes happen before the watch has reconnected.
            self.source.start_master()
        self.churn(first=5)
        self.assert_copy_catches_up(follower)

        # The stamp advances after a rebuild of the index, because the rebuild has lost nothing.
        self.churn(first=6)
        self.catch_up(follower)
        self.source.lose_index(self.source.master)
        self.source.run_larder("rebuild", "--db", self.source.path("index"), "--replicas", "1",
                               "--subvolumes", "2", "--volumes", *self.source.names(), master=False)
        rebuilt_at = time.time()
        self.source.start_master()
        follower.wait_for_stamp(rebuilt_at)
        self.churn(first=7)
        self.assert_copy_catches_up(follower)

        # The follower has accepted the rebuilt index, but does not let an empty store erase the copy.
        before = self.contents(self.target)
        self.replace_source_with_empty_store()
        follower.assert_exits(EXIT_REFUSED)
        self.assertEqual(self.contents(self.target), before)

    def test_an_empty_source_erases_the_copy_only_with_allow_empty(self):
        follower = self.start_stores_and_follower()
        before = self.contents(self.target)

        # Both the running follower and a new follower exit instead of erasing the copy.
        self.replace_source_with_empty_store()
        follower.assert_exits(EXIT_REFUSED)
        self.start_follower("store:", "copy:").assert_exits(EXIT_REFUSED, "--allow-empty")
        self.start_follower("store:photos", "copy:photos").assert_exits(EXIT_REFUSED, "--allow-empty")
        self.assertEqual(self.contents(self.target), before)

        # This pair of paths has never been copied, so the follower has no record of the replaced store, and
        # --allow-empty applies.
        follower = self.follow_until_complete("--allow-empty", "store:photos", "copy:photos")
        self.assertEqual(self.contents(self.target), {})
        follower.stop()

    def test_names_versions_and_a_deleted_bucket(self):
        self.start_stores()
        self.ok(self.s3.put("/brief"))
        self.ok(self.s3.put("/brief/a", b"a"))
        versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.ok(self.s3.put("/photos", versioning, versioning=""))
        self.put_photo("undone", b"first")
        later = self.ok(self.s3.put("/photos/undone", b"later"))
        follower = self.follow_until_complete("store:", "copy:")

        # The copy gets odd names, the version that a deletion uncovers, and the deletion of a bucket.
        for name in *ODD_NAMES, " blanks ", "\u00e9", "line", "break", "return", "a/b":
            self.put_photo(name)
        self.expect(self.s3.delete("/photos/undone", versionId=later.headers["x-amz-version-id"]), 204)
        self.expect(self.s3.delete("/brief/a"), 204)
        self.expect(self.s3.delete("/brief"), 204)
        self.assert_copy_catches_up(follower)

        # These keys lack a bucket's name, or it has a space, or is too long. The stamp still advances.
        outside_any_bucket = ["/outside", "/my files/a", "/" + "x" * 64 + "/a"]
        for key in outside_any_bucket:
            self.expect(self.source.put(key, b"wrong"), 201)
        self.catch_up(follower)

        # rclone cannot address these keys. They stop the stamp, so the test waits for the log instead.
        unaddressable = ["/photos/" + name for name in ("a//b", "/a/b", "a/b/", "a/./b", "x/../a/b")]
        for key in unaddressable:
            self.expect(self.source.put(key, b"wrong"), 201)
        for key in unaddressable + outside_any_bucket:
            follower.wait_for_log(f'key={quote(key)} why="rclone cannot copy')
        self.assertEqual(follower.comparison_count(), 1, follower.log())

        # Neither writing nor deleting those keys has affected the copy of a/b.
        for key in unaddressable + outside_any_bucket:
            self.expect(self.source.delete(key), 204)
        self.assert_copy_catches_up(follower)

        # Only a comparison can copy the encoded names.
        for name in ENCODED_NAMES:
            self.put_photo(name)
        self.assert_copy_catches_up(follower)
        self.assertIn("key=" + quote("/photos/line\nbreak"), follower.log())

        # Deleting the other encoded names spares this one.
        for name in ENCODED_NAMES:
            if name != "line\nbreak":
                self.delete_photo(name)
        self.assert_copy_catches_up(follower)
        follower.stop()

    def test_the_copy_of_a_folder_catches_up_after_an_outage_of_the_target(self):
        self.start_stores()
        # Only the last key is inside the folder churn/.
        for name in "churn", "churning", "churn/0":
            self.put_photo(name)
        follower = self.follow_until_complete("store:photos/churn", "copy:backup/here/")

        # While the target is down, the stamp does not advance.
        self.target.master.stop()
        stopped_at = time.time()
        self.delete_photo("churn/0")
        follower.wait_for_log("event=comparison_failed")
        self.assertIn("key=/photos/churn/0 ", follower.log())
        self.assertLess(follower.stamp_time(), stopped_at)

        self.churn(first=1)
        self.target.start_master()
        self.catch_up(follower)
        self.assertEqual(self.contents(self.target, "/backup/here/"),
                         self.contents(self.source, "/photos/churn/"))

    def test_stopping_the_follower_ends_an_rclone_that_hangs(self):
        follower = self.start_stores_and_follower()
        self.target.master.pause()
        self.put_photo("churn/stuck")
        pid = follower.process.pid
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children")
        rclone_pid = follower.wait("rclone runs", lambda: children.read_text().strip())

        follower.stop()

        self.assertFalse(os.path.exists("/proc/" + rclone_pid))
        self.target.master.resume()

    def test_a_file_can_replace_a_directory_in_the_copy(self):
        self.start_stores()
        self.put_photo("first")
        copy = self.home / "files"
        follower = self.follow_until_complete("store:photos/", str(copy))
        follower.wait_for_change(lambda: self.put_photo("a/b/c"))

        self.delete_photo("a/b/c")
        follower.wait_for_change(lambda: self.put_photo("a", b"no longer a directory"))

        self.assertEqual((copy / "a").read_bytes(), b"no longer a directory")
        follower.stop()

    def test_a_key_that_always_fails_holds_up_the_stamp_but_no_other_key(self):
        self.start_stores()
        self.put_photo("first")
        copy = self.home / "files"
        follower = self.follow_until_complete("store:photos/", str(copy))

        before_failure = time.time()
        too_long_for_a_file = "x" * 300
        self.put_photo(too_long_for_a_file)
        follower.wait_for_log("event=comparison_failed")
        self.put_photo("second")

        follower.wait("the other key is copied", (copy / "second").exists)
        self.assertLess(follower.stamp_time(), before_failure)
        follower.stop()

    def test_the_events_of_another_store_delete_nothing(self):
        """The follower watches the wrong master, which reports a deletion of a key that the source has."""
        self.start_stores()
        self.put_photo("kept")
        copy = self.home / "files"
        wrong_store = self.target
        follower = self.follow_until_complete("store:photos", str(copy), masters=wrong_store.url)
        self.assertIn("event=watching master=" + wrong_store.url, follower.log())

        self.expect(wrong_store.put("/photos/kept", b"other"), 201)
        self.expect(wrong_store.delete("/photos/kept"), 204)
        follower.wait_for_change(lambda: self.expect(wrong_store.put(f"/photos/{time.time()}", b"x"), 201))

        self.assertEqual(os.listdir(copy), ["kept"])
        follower.stop()

    def test_the_copy_catches_up_after_missed_events_and_then_follows_a_second_shard(self):
        follower = self.start_stores_and_follower("--watch-log", "64k")
        key_of_800_bytes = "/".join(["long" * 50] * 4)

        # The restart ends the watch, and 120 changes of the long key overflow the 64 KiB of changes that the
        # master keeps for a watch that resumes.
        with follower.paused():
            self.source.master.stop()
            self.source.start_master()
            for _ in range(120):
                self.put_photo(key_of_800_bytes, fields=SAME_TIME)
            self.churn(first=1)

        self.assert_copy_catches_up(follower)
        self.assertIn("event=missed", follower.log())

        # The same follower continues while a shard joins, which is a master that takes a part of the keys.
        with racing():  # The next changes happen while keys move.
            self.source.new_shard(options=[]).start()
        self.churn(first=2)
        self.source.wait_settled()
        self.churn(first=3)
        self.assert_copy_catches_up(follower)

        # With two shards, the follower also catches up on changes that were made while it was stopped.
        follower.stop()
        self.churn(first=4)
        follower = self.start_follower("store:", "copy:")
        self.assert_copy_catches_up(follower)
        follower.stop()

    @real_timeouts
    def test_the_copy_continues_after_a_failover_and_an_outage_of_etcd(self):
        if not have_etcd():
            self.skipTest("needs etcd 3.4 or later")
        self.source = self.new_store(Groups, masters=2, etcds=1, volumes=1, start=False,
                                     master_options=["--session-ttl", "2s"])
        for master in self.source.masters:
            master.argv += ["--s3", str(free_port())]
        self.source.volumes[0].start()
        self.source.start_master()
        self.target = self.new_cluster(**with_endpoint(volumes=1))
        self.home = pathlib.Path(self.target.dir)
        leader = self.source.writer()
        (survivor,) = self.source.followers()

        # The inherited helpers must use the master that will survive.
        self.source.master = survivor
        self.source.url = survivor.url
        self.s3 = endpoint_of(survivor)
        self.ok(self.s3.put("/photos"))
        self.churn(first=0)
        follower = self.follow_until_complete("store:", "copy:", masters=f"{leader.url},{survivor.url}")

        # The copy gets the changes before and after a failover. put_soon() retries until there is a leader.
        self.churn(first=1)
        leader.kill()
        self.source.put_soon(survivor, "/photos/elected", b"x", seconds=60)
        self.churn(first=2)
        self.assert_copy_catches_up(follower)

        # Without etcd, the master stays reachable, but cannot know of changes.
        refusals = follower.log().count("waiting to watch")
        self.source.etcds[0].kill()
        follower.wait_for_log("waiting to watch", count=refusals + 1)
        self.source.start_etcds()
        self.source.put_soon(survivor, "/photos/returned", b"x", seconds=60)
        self.assert_copy_catches_up(follower)
        follower.stop()


class RefusalTest(FollowCase):
    def setUp(self):
        self.start_stores()
        self.path_without_rclone = str(self.home)

    def test_the_command_needs_a_master(self):
        follower = self.start_follower("store:", "copy:", LARDER_MASTER="", PATH=self.path_without_rclone)
        follower.assert_exits(EXIT_REFUSED, "-m URL or LARDER_MASTER")

    def test_the_source_must_be_an_rclone_path(self):
        self.start_follower("s3://photos", "copy:").assert_exits(EXIT_REFUSED, "must be rclone paths")
        self.start_follower("", "copy:").assert_exits(EXIT_REFUSED, "must be rclone paths")

    def test_the_source_cannot_be_a_local_directory(self):
        self.start_follower(str(self.home), "copy:").assert_exits(EXIT_FAILURE, "SOURCE must be")

    def test_both_remotes_must_exist(self):
        self.start_follower("typo:", "copy:").assert_exits(EXIT_FAILURE, "cannot open SOURCE")
        self.start_follower("store:", "typo:").assert_exits(EXIT_FAILURE, "cannot open TARGET")

    def test_the_target_cannot_be_inside_the_source(self):
        self.start_follower("store:", "store:backup").assert_exits(EXIT_FAILURE, "overlap")

    def test_a_missing_colon_is_found_even_without_rclone(self):
        follower = self.start_follower("store:", "copy", PATH=self.path_without_rclone)
        follower.assert_exits(EXIT_REFUSED, "needs a colon")

    def test_an_unwritable_stamp_is_found_even_without_rclone(self):
        follower = self.start_follower("--stamp", self.home / "no/stamp", "store:", "copy:",
                                       PATH=self.path_without_rclone)
        follower.assert_exits(EXIT_REFUSED, "write the stamp")

    def test_a_missing_rclone_is_reported(self):
        follower = self.start_follower("store:", "copy:", PATH=self.path_without_rclone)
        follower.assert_exits(EXIT_FAILURE, "cannot run rclone; install")

    def test_an_old_rclone_is_reported(self):
        path = self.path_with_rclone_script("echo rclone v1.53.3-DEV")
        follower = self.start_follower("store:", "copy:", PATH=path)
        follower.assert_exits(EXIT_FAILURE, "rclone 1.53 is too old")

    def test_a_request_for_s3_replication_is_referred_to_larder_follow(self):
        refusal = self.s3.put("/photos", b"<ReplicationConfiguration/>", replication="")

        self.expect(refusal, 501)
        self.assertIn("'larder follow'", text(refusal, "Message"))
