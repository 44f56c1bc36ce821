"""Trouble at the source of `larder follow` never erases the copy, and never leaves its stamp fresh."""
import os
import shutil
import time

from following import FollowCase
from harness import poll, quote
from s3 import endpoint_of


class DisasterTest(FollowCase):
    def start_copy(self, count, **variables):
        self.start_stores()
        for number in range(count):
            self.put(f"old/{number}")
        follower = self.follow("store:", "copy:", **variables)
        follower.wait_for_stamp(1)
        return follower

    def delete(self, numbers):
        for number in numbers:
            self.expect(self.s3.delete(f"/photos/old/{number}"), 204)

    def copied(self, prefix=""):
        return len(self.target.list("/photos/" + prefix)["keys"])

    def tool(self, *args, **options):
        done = self.source.larder(*args, **options)
        self.assertEqual(done.returncode, 0, done.stderr)

    def expect_no_stamp(self, follower, message, since=1):
        """Waits for the message, and for the end of the comparison that logs it."""
        follower.wait(message, lambda: follower.stamped() >= since or
                      "event=compar" in follower.log().partition(message)[2])
        self.assertLess(follower.stamped(), since, follower.log())

    def expect_copying(self, follower, name):
        self.put(name)
        follower.wait("the new object is copied", lambda: self.copied(name))

    def test_a_wiped_source(self):
        follower = self.start_copy(2)
        moment = time.time() + 1
        poll("the next second begins", 10, lambda: time.time() > moment)
        with follower.paused():
            self.source.lose_index(self.source.master)
            self.source.master = self.source.new_master(volumes=[self.source.new_volume().address])
            self.source.start_master()
            self.s3 = endpoint_of(self.source.master)
            self.expect(self.source.put("/photos/first", b"x"), 201)
        follower.wait("the new object is copied", lambda: self.copied("first"))
        follower.wait("the comparison ends", lambda: self.copied("old/") < 2 or "withheld" in follower.log())
        self.assertEqual(self.copied("old/"), 2)
        follower.kill()

        # Neither a restart nor a majority of new objects ends the doubt.
        for number in range(30):
            self.put(f"new/{number}")
        follower = self.follow("store:", "copy:")
        self.expect_no_stamp(follower, "--allow-deletions 2")
        self.expect(self.s3.delete("/photos/first"), 204)
        self.expect_copying(follower, "later")
        self.assertEqual([self.copied(name) for name in ("old/", "new/", "first")], [2, 30, 0])
        for number in range(2):
            self.put(f"old/{number}")
        self.expect_equal(follower)
        follower.stop()

    def test_many_unseen_deletions_need_permission(self):
        self.start_copy(120).stop()
        for count in 13, 110:
            self.delete(range(count))
            follower = self.follow(*["--allow-deletions", "109"] * (count > 100), "store:", "copy:")
            self.expect_no_stamp(follower, f"--allow-deletions {count}")
            follower.stop()
            self.assertEqual(self.copied(), 120)
        follower = self.follow("--allow-deletions", "110", "store:", "copy:")
        follower.wait_for_stamp(1)
        self.assertEqual(self.copied(), 10)
        follower.stop()

    def test_a_restored_index(self):
        follower = self.start_copy(3)
        self.tool("backup", self.source.path("backup"))
        self.expect_copying(follower, "newer")
        self.source.lose_index(self.source.master)
        self.tool("restore", self.source.path("backup"), "--db", self.source.path("index"), master=False)
        moment = time.time()
        self.source.start_master(ready=False)
        self.expect_no_stamp(follower, "larder verify --repair", moment)
        follower.kill()
        follower = self.follow("--allow-deletions", "9", "store:", "copy:")
        self.expect_no_stamp(follower, "larder verify --repair")
        self.assertEqual(self.copied(), 4)
        self.tool("verify", "--repair")
        self.expect_equal(follower)
        follower.stop()

    def test_an_outage_during_many_deletions(self):
        """rclone 1.60 deadlocks if it fails to look up more than two names per checker."""
        follower = self.start_copy(7, RCLONE_CHECKERS="1")
        self.target.master.stop()
        with follower.paused():
            self.delete(range(6))
        follower.wait("the batches fail", lambda: follower.log().count("failed three times") == 6)
        self.target.start_master()
        self.expect_equal(follower)  # The deletions were seen, so they need no permission.
        follower.stop()

    def test_an_rclone_that_hangs_is_ended(self):
        self.start_stores()
        self.put("a")
        script = self.home / "rclone"
        script.write_text('#!/bin/sh\ncase "$*" in *" copy "*) mkdir ~/hung && sleep 200; esac\n'
                          f'RCLONE_TIMEOUT=5m exec {shutil.which("rclone")} "$@"\n')
        script.chmod(0o755)
        follower = self.follow("store:", "copy:", PATH=f"{self.home}:{os.environ['PATH']}",
                               RCLONE_TIMEOUT="5s")
        follower.wait_for_stamp(1)
        self.assertIn("no progress", follower.log())
        self.assertEqual(self.copied(), 1)
        follower.stop()

    def test_a_key_that_cannot_be_copied_ages_the_stamp(self):
        follower = self.start_copy(1)
        moment = time.time()
        self.put("/leading")
        for name in "second", "third":
            self.expect_copying(follower, name)
        self.assertLess(follower.stamped(), moment)
        follower.stop()
        follower = self.follow("store:", "copy:")
        self.expect_no_stamp(follower, "key=/photos//leading")
        self.put("a\u201bb")
        self.expect_copying(follower, "fourth")
        self.assertIn(quote("/photos/a\u201bb") + ' why="rclone cannot copy', follower.log())
        self.assertFalse(follower.stamped())
        self.tool("mv", "/photos//leading", "/photos/leading")
        self.tool("mv", "/photos/a\u201bb", "/photos/ab")
        self.expect_equal(follower)
        follower.stop()
