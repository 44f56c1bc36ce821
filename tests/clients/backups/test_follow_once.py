"""`larder follow --once` keeps the guards of the service, and exits with 0 only for a complete copy.

The rclone remote store: is `self.source`, whose bucket photos starts with the objects a and b. The remote
copy: is `self.target`. The *stamp* is a file whose time says up to when the copy has every change.
"""
import time

from following import SAME_TIME, FollowCase


class OnceTest(FollowCase):
    def setUp(self):
        self.start_stores()
        for name in "a", "b":
            self.put_photo(name, fields=SAME_TIME)

    def assert_run_succeeds(self, *options, **variables):
        """Checks that one run copies everything and sets the stamp. Returns its log."""
        began = time.time()
        job = self.start_follower("--once", *options, "store:", "copy:", **variables)

        job.assert_exits(0)
        self.assertGreaterEqual(job.stamp_time(), began)
        self.assertEqual(self.contents(self.target), self.contents(self.source))
        return job.log()

    def assert_run_fails(self, exit_status=1, **variables):
        """Checks that one run fails and sets no stamp. Returns its log."""
        job = self.start_follower("--once", "store:", "copy:", **variables)

        job.assert_exits(exit_status)
        self.assertFalse(job.stamp_time())
        return job.log()

    def path_with_command_before_each_copy(self, command):
        return self.path_with_rclone_script(f"""
            if [[ " $* " = *" copy "* ]]; then
                {command}
            fi
            exec $rclone "$@"
            """)

    def test_each_run_copies_the_changes_with_one_comparison(self):
        self.assert_run_succeeds()
        self.put_photo("a", fields=SAME_TIME)  # Only its bytes change.
        self.put_photo("c")
        self.delete_photo("b")

        log = self.assert_run_succeeds()

        self.assertEqual(log.count("event=comparing"), 1)

    def test_a_key_that_rclone_cannot_address_fails_the_run(self):
        self.assert_run_succeeds()
        self.put_photo("no//path")

        log = self.assert_run_fails()

        self.assertRegex(log, "(?s)key=/photos/no//path.*the copy is incomplete")

    def test_a_replaced_store_erases_nothing(self):
        self.assert_run_succeeds()
        before = self.contents(self.target)

        self.replace_source_with_empty_store()
        log = self.assert_run_fails(exit_status=2)
        self.assertIn("SOURCE has no objects", log)

        # Once the new store has objects, they are added, but the deletion of b waits for permission.
        self.ok(self.s3.put("/photos"))
        self.put_photo("a")
        self.put_photo("new", b"new")
        log = self.assert_run_fails()
        self.assertIn("event=deletions_withheld objects=1", log)
        self.assertEqual(self.contents(self.target), {**before, "photos/new": b"new"})

        self.assert_run_succeeds("--allow-deletions", "1")

    def test_a_run_gives_up_after_three_comparisons(self):
        log = self.assert_run_fails(PATH=self.path_with_command_before_each_copy("exit 1"))
        self.assertEqual(log.count("event=comparing"), 3)

    def test_a_run_that_is_stopped_fails(self):
        log = self.assert_run_fails(PATH=self.path_with_command_before_each_copy("kill $PPID; exec sleep 60"))
        self.assertIn("was stopped", log)

    def test_a_run_succeeds_if_its_second_comparison_does(self):
        # mkdir succeeds only the first time.
        log = self.assert_run_succeeds(PATH=self.path_with_command_before_each_copy("mkdir ~/x && exit 1"))
        self.assertEqual(log.count("event=comparing"), 2)

    def test_a_run_fails_while_the_source_is_down(self):
        self.assert_run_succeeds()
        self.source.master.stop()

        log = self.assert_run_fails()

        self.assertIn("the copy is incomplete", log)
        self.source.start_master()
