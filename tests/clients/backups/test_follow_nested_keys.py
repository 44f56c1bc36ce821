"""`larder follow` handles keys of which one is also the folder of another.

The rclone remote store: is `self.source`, which has the bucket photos, and copy: is `self.target`. The
follower copies the changes that it sees in *batches*, and finds any others by a *comparison* of both stores.
Its *stamp* is a file whose time says up to when the copy has every change.
"""
import time

from following import FollowCase

NESTED = ["users/1", "users/1-a", "users/1/thumb", "users/1/thumb/a/small", "users/2", "users/2/thumb"]


class NestedKeyTest(FollowCase):
    def setUp(self):
        self.start_stores()
        self.put_photo("first")  # The follower refuses an empty source.

    def assert_batch_is_copied(self, follower, change):
        """Calls change() for each nested key. The pause lets the changes pile up for a batch."""
        with follower.paused():
            for name in NESTED:
                change(name)
        self.assert_copy_catches_up(follower)

    def test_batches_create_overwrite_and_delete_nested_keys(self):
        follower = self.follow_until_complete("store:", "copy:")

        self.assert_batch_is_copied(follower, self.put_photo)
        self.assert_batch_is_copied(follower, self.put_photo)  # This overwrites them.
        self.assert_batch_is_copied(follower, self.delete_photo)
        self.assert_batch_is_copied(follower, self.put_photo)

        # Only the start has needed a comparison.
        self.assertEqual(follower.comparison_count(), 1)
        follower.stop()

    def test_a_comparison_deletes_nested_keys(self):
        follower = self.follow_until_complete("store:", "copy:")
        self.assert_batch_is_copied(follower, self.put_photo)
        follower.stop()

        for name in NESTED:
            self.delete_photo(name)
        follower = self.start_follower("store:", "copy:")

        self.assert_copy_catches_up(follower)
        follower.stop()

    def test_a_directory_cannot_hold_both_so_the_stamp_ages(self):
        follower = self.follow_until_complete("store:", f"{self.home}/copy")
        with follower.paused():
            self.put_photo("users/1")
            self.put_photo("users/1/thumb")
        follower.wait("one of the two is copied", (self.home / "copy/photos/users/1").exists)

        moment = time.time()
        self.put_photo("last")
        follower.wait("the follower stamps or fails",
                      lambda: follower.stamp_time() >= moment or "comparison_failed" in follower.log())

        self.assertLess(follower.stamp_time(), moment, follower.log())
        follower.stop()
