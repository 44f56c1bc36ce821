"""After a reboot and a restart of the master, `larder follow` withholds only the keys that differ.

The source may have returned to a snapshot, so the follower neither overwrites nor deletes the copies of
those keys. The tests call this state "the doubt".

The rclone remote store: is `self.source`, and copy: is `self.target`. put() writes to the source's bucket
photos. The follower's *stamp* is a file whose time says up to when the copy has every change. During the
doubt, each comparison of the two stores logs "comparison_failed". The event "compared" means that the doubt
has ended. The name "d\\t" is *encoded*: rclone spells it differently, so only a comparison can copy it.
"""
import json
import os
import shutil

from following import FollowCase
from s3 import endpoint_of


class RebootTest(FollowCase):
    def setUp(self):
        """Causes the doubt, with "gone" and "newer" as the two keys that differ, as after a rollback."""
        self.start_stores()
        for name in "gone", "newer", "a", "b", "c", "d\t":
            self.put(name, b"first")
        follower = self.follow("store:", "copy:")
        follower.wait_for_stamp()
        follower.stop()
        # This file is the follower's record of the source. Another boot ID in it simulates the reboot.
        (self.state,) = (self.home / ".local/state/larder").iterdir()
        self.state.write_text(json.dumps({**json.loads(self.state.read_text()), "boot": "earlier"}))
        self.delete("gone")
        self.put("newer", b"rolled back")
        self.source.master.kill()
        self.source.start_master()

    def delete(self, name):
        self.expect(self.s3.delete("/photos/" + name), 204)

    def copies(self):
        return self.contents(self.target, "/photos/")

    def start_follower(self, **variables):
        """Returns a follower whose first comparison has failed because of the doubt."""
        follower = self.follow("store:", "copy:", **variables)
        follower.wait_for_log("event=comparison_failed")
        return follower

    def await_comparison(self, follower):
        """Waits for the end of a comparison that begins after this call, or of the doubt."""
        begun = follower.comparisons()
        follower.wait("another comparison ends", lambda: "event=compared" in follower.log() or
                      follower.log().count("event=comparison_failed") > begun)

    def holding_path(self):
        """Returns a PATH whose rclone does not list the target while the file "hold" exists."""
        script = self.home / "bin/rclone"
        script.parent.mkdir()
        script.write_text('#!/bin/sh\ncase "$*" in *lsf*" copy:")\n'
                          '    while [ -e ~/hold ]; do touch ~/held; sleep 0.1; done\nesac\n'
                          f'exec {shutil.which("rclone")} "$@"\n')
        script.chmod(0o755)
        return f"{script.parent}:{os.environ['PATH']}"

    def delete_after_the_listing(self, follower, name):
        """Deletes the object while the rclone of holding_path() waits, and then lets that rclone continue."""
        follower.wait("the source is listed", (self.home / "held").exists)
        self.delete(name)
        (self.home / "hold").unlink()

    def expect_copies(self, follower, expected):
        """Checks the copies, and that there is no stamp. It first writes two marks and waits for them,
        because changes are copied in order."""
        for value in b"1", b"2":
            name = f"mark/{len(self.copies())}"
            self.put(name, value)
            follower.wait("the mark is copied", lambda name=name: name in self.copies())
        self.assertEqual({name: value for name, value in self.copies().items() if "/" not in name},
                         expected, follower.log())
        self.assertFalse(follower.stamped())

    def test_other_keys_are_followed(self):
        follower = self.start_follower()
        expected = {**self.copies(), "a": b"second"}

        for name in "a", "gone", "newer":
            self.put(name, b"second")
        self.delete("b")
        self.put("kept")  # While the doubt lasts, a new object can be deleted again.
        follower.wait("the new object is copied", lambda: "kept" in self.copies())
        self.delete("kept")
        self.delete("gone")
        del expected["b"]

        # The copy follows the changes, except to the two keys that are withheld.
        self.await_comparison(follower)
        self.expect_copies(follower, expected)
        self.assertEqual((expected["gone"], expected["newer"]), (b"first", b"first"))
        follower.stop()

    def expect_kept(self, follower, name):
        """Checks that the doubt outlasts a comparison, and that the copy is unchanged. Stops the follower."""
        self.await_comparison(follower)
        self.assertNotIn("event=compared", follower.log())
        self.assertEqual(self.copies().get(name), b"first", follower.log())
        follower.stop()

    def test_rewriting_every_withheld_key_ends_no_doubt(self):
        follower = self.start_follower()
        for name in "gone", "newer":
            self.put(name, b"second")
        self.expect_kept(follower, "newer")

    def rewrite_and_restart(self):
        self.start_follower().kill()
        for name in "gone", "newer":
            self.put(name, b"second")
        follower = self.follow("store:", "copy:")
        self.expect_kept(follower, "newer")
        return follower

    def restore(self, follower):
        """Copies the two withheld keys back to the source."""
        follower.run_rclone("copy", "--metadata", "--ignore-times", "--include", "{gone,newer}",
                            "copy:photos", "store:photos")

    def test_the_doubt_survives_a_restart(self):
        self.restore(self.rewrite_and_restart())
        follower = self.follow("store:", "copy:")
        self.expect_equal(follower)
        follower.stop()
        self.assertEqual((self.copies()["gone"], self.copies()["newer"]), (b"first", b"first"))
        self.assertNotIn("withholding", json.loads(self.state.read_text()))

    def test_the_doubt_of_a_first_run_survives_a_restart(self):
        self.state.unlink()
        self.rewrite_and_restart()
        follower = self.follow("--allow-deletions", "1", "store:", "copy:")
        self.expect_equal(follower)
        follower.stop()

    def test_the_last_withheld_key_is_deleted_just_after_a_restart(self):
        self.start_follower().stop()
        # Without the copy of "gone", only "newer" is withheld.
        self.expect(endpoint_of(self.target.master).delete("/photos/gone"), 204)
        (self.home / "hold").touch()
        follower = self.follow("store:", "copy:", PATH=self.holding_path())
        self.delete_after_the_listing(follower, "newer")
        self.expect_kept(follower, "newer")

    def test_restoring_the_withheld_keys_ends_the_doubt(self):
        follower = self.start_follower()
        self.restore(follower)
        self.expect_equal(follower)
        self.assertEqual((self.copies()["gone"], self.copies()["newer"]), (b"first", b"first"))
        follower.stop()

    def test_deleting_every_withheld_key_ends_no_doubt(self):
        follower = self.start_follower()
        self.put("gone", b"second")
        for name in "gone", "newer":
            self.delete(name)
        self.expect_kept(follower, "gone")

    def test_the_last_withheld_key_is_deleted_during_a_comparison(self):
        follower = self.start_follower(PATH=self.holding_path())
        # Without the copy of "gone", only "newer" is withheld.
        self.expect(endpoint_of(self.target.master).delete("/photos/gone"), 204)
        (self.home / "hold").touch()
        self.delete_after_the_listing(follower, "newer")
        self.expect_kept(follower, "newer")

    def test_an_encoded_name_is_deleted_during_the_first_comparison(self):
        self.put("d\t", b"rolled back")
        (self.home / "hold").touch()
        follower = self.follow("store:", "copy:", PATH=self.holding_path())
        self.delete_after_the_listing(follower, "d\t")
        self.expect_kept(follower, "d\t")

    def test_a_restart_and_changes_that_only_a_comparison_makes(self):
        self.start_follower().stop()
        follower = self.start_follower()
        self.put("d\t", b"second")
        follower.wait("a comparison overwrites", lambda: self.copies()["d\t"] == b"second")
        self.delete("d\t")
        follower.wait("a comparison deletes", lambda: "d\t" not in self.copies())
        self.assertEqual(self.copies(), dict.fromkeys(("gone", "newer", "a", "b", "c"), b"first"))
        follower.stop()

        follower = self.follow("--allow-deletions", "1", "store:", "copy:")
        self.expect_equal(follower)
        follower.stop()

    def expect_only_additions(self, follower):
        """Checks that even keys that did not differ are now neither overwritten nor deleted."""
        before = self.copies()
        self.put("a", b"second")
        self.delete("b")
        self.expect_copies(follower, before)
        follower.stop()

    def test_a_break_ends_all_deletions(self):
        """--adopt updates the index from the disks, so the follower treats the source as restored."""
        follower = self.start_follower()
        self.source.run_larder("verify", "--repair", "--adopt")
        self.expect_only_additions(follower)

    def test_a_first_run_erases_nothing(self):
        """Without its record of the source, the follower withholds every key."""
        self.state.unlink()
        self.expect_only_additions(self.start_follower())
