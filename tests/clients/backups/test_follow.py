"""`larder follow` keeps a second store equal to the first, with the real rclone.

The rclone remote store: is `self.source`, and copy: is `self.target`. put() writes to the source's bucket
photos. churn(N) writes six objects from churn/N on, and deletes the first. All have the same size and time,
so only their bytes reveal an overwrite.

The follower is the process of `larder follow`. It copies the keys that a *watch*, the master's stream of
changes, reports. It makes a *comparison* of both stores at its start, and if it may have missed a change. The
follower's *stamp* is a file whose time says up to when the copy has every change. Exit status 2 means a usage
error or an empty source.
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

# rclone spells each of these differently, and some like another of them.
ENCODED_NAMES = ["line\nbreak", "line\u240abreak", "return\r", "a\uff0fb", "tab\there"]


class FollowTest(FollowCase):
    def test_the_copy_catches_up_after_kills_and_a_rebuild(self):
        self.start_stores()
        self.churn(0)
        follower = self.follow("store:", "copy:")
        follower.wait_for_stamp()
        self.churn(1)
        self.expect_equal(follower)
        # Only the start has needed a comparison.
        self.assertEqual(follower.comparisons(), 1)

        # The follower is killed.
        self.churn(2)
        follower.kill()
        self.churn(3)
        follower = self.follow("store:", "copy:")
        follower.wait_for_stamp()
        self.assertEqual(self.contents(self.target), self.contents(self.source))

        # The master is killed.
        self.churn(4)
        self.source.master.kill()
        with racing():  # The next changes happen before the watch has reconnected.
            self.source.start_master()
        self.churn(5)
        self.expect_equal(follower)

        # The index is lost, and rebuilt.
        self.churn(6)
        self.catch_up(follower)
        self.source.lose_index(self.source.master)
        self.source.run_larder("rebuild", "--db", self.source.path("index"), "--replicas", "1",
                               "--subvolumes", "2", "--volumes", *self.source.names(), master=False)
        moment = time.time()
        self.source.start_master()
        follower.wait_for_stamp(moment)  # The rebuild has lost nothing.
        self.churn(7)
        self.expect_equal(follower)

        # A new, empty store takes the place of the old one. The follower exits instead of erasing the copy.
        before = self.contents(self.target)
        self.source.lose_index(self.source.master)
        self.source.master = self.source.new_master(volumes=[self.source.new_volume().address])
        self.source.start_master()
        self.assertEqual(follower.exit_status(), 2, follower.log())
        for path in "", "photos":
            follower = self.follow("store:" + path, "copy:" + path)
            self.assertEqual(follower.exit_status(), 2, follower.log())
            self.assertIn("--allow-empty", follower.log())
        self.assertEqual(self.contents(self.target), before)
        # This pair of paths has never been copied, so the follower has no record of the replaced store, and
        # --allow-empty applies.
        follower = self.follow("--allow-empty", "store:photos", "copy:photos")
        follower.wait_for_stamp()
        self.assertEqual(self.contents(self.target), {})
        follower.stop()

    def test_names_versions_and_a_deleted_bucket(self):
        self.start_stores()
        self.ok(self.s3.put("/brief"))
        self.ok(self.s3.put("/brief/a", b"a"))
        self.ok(self.s3.put("/photos", b"<VersioningConfiguration><Status>Enabled</Status>"
                                       b"</VersioningConfiguration>", versioning=""))
        self.put("undone", b"first")
        newest = self.ok(self.s3.put("/photos/undone", b"later")).headers["x-amz-version-id"]
        follower = self.follow("store:", "copy:")
        follower.wait_for_stamp()
        # The copy gets odd names, the version that a deletion uncovers, and the deletion of a bucket.
        names = [*ODD_NAMES, " blanks ", "\u00e9", "line", "break", "return", "a/b"]
        for name in names:
            self.put(name)
        self.expect(self.s3.delete("/photos/undone", versionId=newest), 204)
        self.expect(self.s3.delete("/brief/a"), 204)
        self.expect(self.s3.delete("/brief"), 204)
        self.expect_equal(follower)

        # rclone cannot address the first five keys, and neither writing nor deleting them may affect a/b.
        # The last three are in no bucket: they lack a bucket's name, or it has a space, or is too long.
        impossible = ["/photos/" + name for name in ("a//b", "/a/b", "a/b/", "a/./b", "x/../a/b")]
        impossible += ["/outside", "/my files/a", "/" + "x" * 64 + "/a"]
        for key in impossible[-3:]:
            self.expect(self.source.put(key, b"wrong"), 201)
        self.catch_up(follower)
        # These keys keep the stamp from advancing, so the test waits for the log instead.
        for key in impossible[:-3]:
            self.expect(self.source.put(key, b"wrong"), 201)
        follower.wait("the keys are logged", lambda: all(
            f'key={quote(key)} why="rclone cannot copy' in follower.log() for key in impossible))
        self.assertEqual(follower.comparisons(), 1, follower.log())
        for key in impossible:
            self.expect(self.source.delete(key), 204)
        self.expect_equal(follower)

        # Only a comparison can copy these names. Deleting the others must spare the first.
        for name in ENCODED_NAMES:
            self.put(name)
        self.expect_equal(follower)
        self.assertIn("key=" + quote("/photos/line\nbreak"), follower.log())
        for name in ENCODED_NAMES[1:]:
            self.expect(self.s3.delete("/photos/" + name), 204)
        self.expect_equal(follower)
        follower.stop()

    def test_the_copy_of_a_folder_catches_up_after_an_outage_of_the_target(self):
        self.start_stores()
        # Only the last key is inside the folder churn/.
        for name in "churn", "churning", "churn/0":
            self.put(name)
        follower = self.follow("store:photos/churn", "copy:backup/here/")
        follower.wait_for_stamp()

        # While the target is down, the stamp does not advance.
        self.target.master.stop()
        moment = time.time()
        self.expect(self.s3.delete("/photos/churn/0"), 204)
        follower.wait_for_log("event=comparison_failed")
        self.assertIn("key=/photos/churn/0 ", follower.log())
        self.assertLess(follower.stamped(), moment)
        self.churn(1)
        self.target.start_master()
        self.catch_up(follower)
        self.assertEqual(self.contents(self.target, "/backup/here/"),
                         self.contents(self.source, "/photos/churn/"))

        # Stopping the follower also ends an rclone that hangs.
        self.target.master.pause()
        self.put("churn/stuck")
        children = pathlib.Path("/proc/{0}/task/{0}/children".format(follower.process.pid))
        rclone = follower.wait("rclone runs", lambda: children.read_text().strip())
        follower.stop()
        self.assertFalse(os.path.exists("/proc/" + rclone))
        self.target.master.resume()

    def test_a_key_that_always_fails_holds_up_no_others(self):
        self.start_stores()
        self.put("first")
        copy = self.home / "files"
        follower = self.follow("store:photos/", str(copy))
        follower.wait_for_stamp()

        # A file can replace a directory in the copy.
        follower.wait_for_change(lambda: self.put("a/b/c"))
        self.expect(self.s3.delete("/photos/a/b/c"), 204)
        follower.wait_for_change(lambda: self.put("a", b"no longer a directory"))
        self.assertEqual((copy / "a").read_bytes(), b"no longer a directory")

        # A name that is too long for a file fails. Later keys are copied, but the stamp does not advance.
        moment, too_long = time.time(), "x" * 300
        self.put(too_long)
        follower.wait_for_log("event=comparison_failed")
        self.put("second")
        follower.wait("the other key is copied", (copy / "second").exists)
        self.assertLess(follower.stamped(), moment)
        follower.stop()

    def test_the_events_of_another_store_delete_nothing(self):
        """The follower watches the wrong master, which reports a deletion of a key that the source has."""
        self.start_stores()
        self.put("kept")
        copy = self.home / "files"
        follower = self.follow("store:photos", str(copy), masters=self.target.url)
        follower.wait_for_stamp()
        self.assertIn("event=watching master=" + self.target.url, follower.log())
        self.expect(self.target.put("/photos/kept", b"other"), 201)
        self.expect(self.target.delete("/photos/kept"), 204)
        follower.wait_for_change(lambda: self.expect(self.target.put(f"/photos/{time.time()}", b"x"), 201))
        self.assertEqual(os.listdir(copy), ["kept"])
        follower.stop()

    def test_a_watch_that_falls_behind_and_a_shard_that_joins(self):
        self.start_stores("--watch-log", "64k")
        self.churn(0)
        follower = self.follow("store:", "copy:")
        follower.wait_for_stamp()

        # The follower catches up after it has missed events. The restart ends its watch, and 120 keys of
        # 800 bytes overflow the 64 KiB of changes that the master keeps for a watch that resumes.
        with follower.paused():
            self.source.master.stop()
            self.source.start_master()
            for _ in range(120):
                self.put("/".join(["long" * 50] * 4), fields=SAME_TIME)
            self.churn(1)
        self.expect_equal(follower)
        self.assertIn("event=missed", follower.log())

        # It follows the changes while a shard joins, which is a master that takes a part of the keys.
        with racing():  # The next changes happen while keys move.
            self.source.new_shard(options=[]).start()
        self.churn(2)
        self.source.wait_settled()
        self.churn(3)
        self.expect_equal(follower)

        # It also catches up on changes that were made while it was stopped.
        follower.stop()
        self.churn(4)
        follower = self.follow("store:", "copy:")
        self.expect_equal(follower)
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
        leader, (survivor,) = self.source.writer(), self.source.followers()
        # The inherited helpers must use the master that will survive.
        self.source.master, self.source.url, self.s3 = survivor, survivor.url, endpoint_of(survivor)
        self.ok(self.s3.put("/photos"))
        self.churn(0)
        follower = self.follow("store:", "copy:", masters=f"{leader.url},{survivor.url}")
        follower.wait_for_stamp()
        self.churn(1)
        leader.kill()
        self.source.put_soon(survivor, "/photos/elected", b"x", seconds=60)
        self.churn(2)
        self.expect_equal(follower)

        # Without etcd, the master stays reachable, but cannot know of changes.
        start = len(follower.log())
        self.source.etcds[0].kill()
        follower.wait("the watch is refused", lambda: "waiting to watch" in follower.log()[start:])
        self.source.start_etcds()
        self.source.put_soon(survivor, "/photos/returned", b"x", seconds=60)
        self.expect_equal(follower)
        follower.stop()

    def test_refusals(self):
        """Each mistake in a command line ends the command with its own status and message."""
        self.start_stores()
        # The command needs a master. In this test, PATH=self.home hides the real rclone.
        follower = self.follow("store:", "copy:", LARDER_MASTER="", PATH=str(self.home))
        self.assertEqual(follower.exit_status(), 2, follower.log())
        self.assertIn("-m URL or LARDER_MASTER", follower.log())

        # Invalid and overlapping paths are refused.
        for source, target, status, message in [
                ("s3://photos", "copy:", 2, "must be rclone paths"), ("", "copy:", 2, "must be rclone paths"),
                (str(self.home), "copy:", 1, "SOURCE must be"), ("typo:", "copy:", 1, "cannot open SOURCE"),
                ("store:", "typo:", 1, "cannot open TARGET"), ("store:", "store:backup", 1, "overlap")]:
            follower = self.follow(source, target)
            self.assertEqual(follower.exit_status(), status, follower.log())
            self.assertIn(message, follower.log())

        # These mistakes are found even without rclone.
        for args, message in [(["store:", "copy"], "needs a colon"),
                              (["--stamp", self.home / "no/stamp", "store:", "copy:"], "write the stamp")]:
            follower = self.follow(*args, PATH=str(self.home))
            self.assertEqual(follower.exit_status(), 2, follower.log())
            self.assertIn(message, follower.log())

        # A missing rclone and an old rclone each get their own message. The first round installs the old one.
        for message in "cannot run rclone; install", "rclone 1.53 is too old":
            follower = self.follow("store:", "copy:", PATH=str(self.home))
            self.assertEqual(follower.exit_status(), 1)
            self.assertIn(message, follower.log())
            (self.home / "rclone").write_text("#!/bin/sh\necho rclone v1.53.3-DEV\n")
            (self.home / "rclone").chmod(0o755)

        # A client that asks for S3 replication is referred to `larder follow`.
        refusal = self.expect(self.s3.put("/photos", b"<ReplicationConfiguration/>", replication=""), 501)
        self.assertIn("'larder follow'", text(refusal, "Message"))
