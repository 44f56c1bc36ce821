"""After a reboot and a restart of the master, `larder follow` withholds only the keys that differ.

The source may have returned to a snapshot, so the follower neither overwrites nor deletes the copies of
those keys. The tests call this state "the doubt".

The rclone remote store: is `self.source`, which has the bucket photos, and copy: is `self.target`. The
follower's *stamp* is a file whose time says up to when the copy has every change. During the doubt, each
comparison of the two stores logs "comparison_failed". The event "compared" means that the doubt has ended.
"""
import json

from following import FollowCase
from s3 import endpoint_of

# rclone spells this name differently, so only a comparison can copy it.
ENCODED_NAME = "d\t"

# While ~/hold exists, this rclone does not list the target, and creates ~/held to say so.
HOLDING_RCLONE = """
    if [[ "$*" = *lsf*" copy:" ]]; then
        while [ -e ~/hold ]; do
            touch ~/held
            sleep 0.1
        done
    fi
    exec $rclone "$@"
    """


class RebootTest(FollowCase):
    def setUp(self):
        """Causes the doubt, with "gone" and "newer" as the two keys that differ, as after a rollback."""
        self.start_stores()
        for name in "gone", "newer", "a", "b", "c", ENCODED_NAME:
            self.put_photo(name, b"first")
        self.follow_until_complete("store:", "copy:").stop()

        self.simulate_reboot()
        self.delete_photo("gone")
        self.put_photo("newer", b"rolled back")
        self.source.master.kill()
        self.source.start_master()

    def copies(self):
        return self.contents(self.target, "/photos/")

    def start_doubting_follower(self, **variables):
        """Returns a follower whose first comparison has failed because of the doubt."""
        follower = self.start_follower("store:", "copy:", **variables)
        follower.wait_for_log("event=comparison_failed")
        return follower

    def await_comparison(self, follower):
        """Waits for the end of a comparison that begins after this call, or of the doubt."""
        begun = follower.comparison_count()

        def has_ended():
            log = follower.log()
            return "event=compared" in log or log.count("event=comparison_failed") > begun

        follower.wait("another comparison ends", has_ended)

    def delete_during_held_comparison(self, follower, name):
        """Deletes the object while HOLDING_RCLONE waits, and then lets that rclone continue."""
        follower.wait("the source is listed", (self.home / "held").exists)
        self.delete_photo(name)
        (self.home / "hold").unlink()

    def leave_only_newer_withheld(self):
        self.expect(endpoint_of(self.target.master).delete("/photos/gone"), 204)

    def rewrite_withheld_keys(self):
        self.put_photo("gone", b"second")
        self.put_photo("newer", b"second")

    def restore_withheld_keys_from_the_copy(self, follower):
        follower.run_rclone("copy", "--metadata", "--ignore-times", "--include", "{gone,newer}",
                            "copy:photos", "store:photos")

    def assert_withheld_copies_are_unchanged(self):
        self.assertEqual(self.copies()["gone"], b"first")
        self.assertEqual(self.copies()["newer"], b"first")

    def assert_copies_without_stamp(self, follower, expected):
        """It first writes two marks and waits for them, because changes are copied in order."""
        for value in b"1", b"2":
            mark = f"mark/{len(self.copies())}"
            self.put_photo(mark, value)
            follower.wait("the mark is copied", lambda mark=mark: mark in self.copies())

        copies = {name: value for name, value in self.copies().items() if not name.startswith("mark/")}
        self.assertEqual(copies, expected, follower.log())
        self.assertFalse(follower.stamp_time())

    def assert_doubt_outlasts_a_comparison(self, follower, kept):
        """Also checks that the copy of the key `kept` is unchanged."""
        self.await_comparison(follower)
        self.assertNotIn("event=compared", follower.log())
        self.assertEqual(self.copies().get(kept), b"first", follower.log())

    def test_other_keys_are_followed(self):
        follower = self.start_doubting_follower()

        self.put_photo("a", b"second")
        self.rewrite_withheld_keys()
        self.delete_photo("b")
        self.put_photo("brief")  # While the doubt lasts, a new object can be deleted again.
        follower.wait("the new object is copied", lambda: "brief" in self.copies())
        self.delete_photo("brief")
        self.delete_photo("gone")

        # The copy follows the changes, except to the two keys that are withheld.
        self.await_comparison(follower)
        self.assert_copies_without_stamp(
            follower, {"gone": b"first", "newer": b"first", "a": b"second", "c": b"first",
                       ENCODED_NAME: b"first"})
        follower.stop()

    def test_a_file_that_is_saved_during_the_doubt_is_moved_aside(self):
        follower = self.start_doubting_follower()

        self.expect(self.target.put("/photos/saved", b"mine"), 201)

        follower.wait("the file is gone", lambda: "saved" not in self.copies())
        self.assertEqual(follower.run_rclone("cat", "copy:photos/@larder/removed").stdout, "mine")
        self.assertIn("event=removing key=/photos/saved", follower.log())
        self.assert_withheld_copies_are_unchanged()
        follower.stop()

    def test_rewriting_every_withheld_key_ends_no_doubt(self):
        follower = self.start_doubting_follower()

        self.rewrite_withheld_keys()

        self.assert_doubt_outlasts_a_comparison(follower, kept="newer")
        follower.stop()

    def test_the_doubt_survives_a_restart(self):
        self.start_doubting_follower().kill()
        self.rewrite_withheld_keys()

        follower = self.start_follower("store:", "copy:")
        self.assert_doubt_outlasts_a_comparison(follower, kept="newer")
        follower.stop()

        # Restoring the keys ends the doubt, in the follower's saved record too.
        self.restore_withheld_keys_from_the_copy(follower)
        follower = self.start_follower("store:", "copy:")
        self.assert_copy_catches_up(follower)
        follower.stop()
        self.assert_withheld_copies_are_unchanged()
        self.assertNotIn("withholding", json.loads(self.history_file().read_text()))

    def test_the_doubt_of_a_first_run_survives_a_restart(self):
        self.history_file().unlink()
        self.start_doubting_follower().kill()
        self.rewrite_withheld_keys()

        follower = self.start_follower("store:", "copy:")
        self.assert_doubt_outlasts_a_comparison(follower, kept="newer")
        follower.stop()

        # Permission ends the doubt.
        follower = self.start_follower("--allow-deletions", "1", "store:", "copy:")
        self.assert_copy_catches_up(follower)
        follower.stop()

    def test_deleting_the_last_withheld_key_just_after_a_restart_ends_no_doubt(self):
        self.start_doubting_follower().stop()
        self.leave_only_newer_withheld()
        (self.home / "hold").touch()

        follower = self.start_follower("store:", "copy:", PATH=self.path_with_rclone_script(HOLDING_RCLONE))
        self.delete_during_held_comparison(follower, "newer")

        self.assert_doubt_outlasts_a_comparison(follower, kept="newer")
        follower.stop()

    def test_restoring_the_withheld_keys_ends_the_doubt(self):
        follower = self.start_doubting_follower()

        self.restore_withheld_keys_from_the_copy(follower)

        self.assert_copy_catches_up(follower)
        self.assert_withheld_copies_are_unchanged()
        follower.stop()

    def test_deleting_every_withheld_key_ends_no_doubt(self):
        follower = self.start_doubting_follower()

        self.put_photo("gone", b"second")  # The source must have the key before it can report a deletion.
        self.delete_photo("gone")
        self.delete_photo("newer")

        self.assert_doubt_outlasts_a_comparison(follower, kept="gone")
        follower.stop()

    def test_deleting_the_last_withheld_key_during_a_comparison_ends_no_doubt(self):
        follower = self.start_doubting_follower(PATH=self.path_with_rclone_script(HOLDING_RCLONE))
        self.leave_only_newer_withheld()
        (self.home / "hold").touch()

        self.delete_during_held_comparison(follower, "newer")

        self.assert_doubt_outlasts_a_comparison(follower, kept="newer")
        follower.stop()

    def test_an_encoded_name_that_is_deleted_during_the_first_comparison_keeps_its_copy(self):
        self.put_photo(ENCODED_NAME, b"rolled back")
        (self.home / "hold").touch()

        follower = self.start_follower("store:", "copy:", PATH=self.path_with_rclone_script(HOLDING_RCLONE))
        self.delete_during_held_comparison(follower, ENCODED_NAME)

        self.assert_doubt_outlasts_a_comparison(follower, kept=ENCODED_NAME)
        follower.stop()

    def test_after_a_restart_comparisons_still_change_a_key_that_is_not_withheld(self):
        self.start_doubting_follower().stop()
        follower = self.start_doubting_follower()

        self.put_photo(ENCODED_NAME, b"second")
        follower.wait("a comparison overwrites", lambda: self.copies()[ENCODED_NAME] == b"second")
        self.delete_photo(ENCODED_NAME)
        follower.wait("a comparison deletes", lambda: ENCODED_NAME not in self.copies())
        self.assertEqual(self.copies(), dict.fromkeys(("gone", "newer", "a", "b", "c"), b"first"))
        follower.stop()

        # Permission ends the doubt.
        follower = self.start_follower("--allow-deletions", "1", "store:", "copy:")
        self.assert_copy_catches_up(follower)
        follower.stop()

    def assert_every_key_is_withheld(self, follower):
        """Checks that even keys that did not differ are now neither overwritten nor deleted."""
        before = self.copies()
        self.put_photo("a", b"second")
        self.delete_photo("b")
        self.assert_copies_without_stamp(follower, before)

    def test_a_break_ends_all_deletions(self):
        """--adopt updates the index from the disks, so the follower treats the source as restored."""
        follower = self.start_doubting_follower()

        self.source.run_larder("verify", "--repair", "--adopt")

        self.assert_every_key_is_withheld(follower)
        follower.stop()

    def test_a_first_run_erases_nothing(self):
        """Without its record of the source, the follower withholds every key."""
        self.history_file().unlink()

        follower = self.start_doubting_follower()

        self.assert_every_key_is_withheld(follower)
        follower.stop()
