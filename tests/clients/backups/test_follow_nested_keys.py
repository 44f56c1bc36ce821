"""`larder follow` handles keys of which one is also the folder of another.

The rclone remote store: is `self.source`, and copy: is `self.target`. put() writes to the source's bucket
photos. The follower's *stamp* is a file whose time says up to when the copy has every change.
"""
import time

from following import FollowCase

NESTED = ["users/1", "users/1-a", "users/1/thumb", "users/1/thumb/a/small", "users/2", "users/2/thumb"]


class NestedKeyTest(FollowCase):
    def start_copy(self, target):
        """Starts both stores, and returns a follower. A `target` of None stands for a local directory."""
        self.start_stores()
        self.put("first")
        follower = self.follow("store:", target or f"{self.home}/copy")
        follower.wait_for_stamp()
        return follower

    def delete(self, name):
        self.expect(self.s3.delete("/photos/" + name), 204)

    def test_both_batches_and_comparisons_copy_nested_keys(self):
        follower = self.start_copy("copy:")
        # The keys are created, overwritten, deleted and created again. The pause lets the changes pile up for
        # a batch, and the follower needs no full comparison after the one at its start.
        for change in self.put, self.put, self.delete, self.put:
            with follower.paused():
                for name in NESTED:
                    change(name)
            self.expect_equal(follower)
        self.assertEqual(follower.comparisons(), 1)
        follower.stop()

        # A new follower finds these deletions by comparing both stores.
        for name in NESTED:
            self.delete(name)
        follower = self.follow("store:", "copy:")
        self.expect_equal(follower)
        follower.stop()

    def test_a_directory_cannot_hold_both_so_the_stamp_ages(self):
        follower = self.start_copy(None)
        with follower.paused():
            self.put("users/1")
            self.put("users/1/thumb")
        follower.wait("one of the two is copied", (self.home / "copy/photos/users/1").exists)
        moment = time.time()
        self.put("last")
        follower.wait("the command decides",
                      lambda: follower.stamped() >= moment or "comparison_failed" in follower.log())
        self.assertLess(follower.stamped(), moment, follower.log())
        follower.stop()
