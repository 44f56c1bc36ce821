"""`larder follow` moves what only a comparison finds in TARGET into @larder/removed, for 30 days.

The rclone remote store: is `self.source`, whose bucket photos starts with the object a. The remote copy: is
`self.target`. The follower's *stamp* is a file whose time says up to when the copy has every change.
"""
import re
import time

from command_runner import run_larder
from following import FollowCase
from loop_disk import LoopDisk, needs_fuse

DAY = 24 * 60 * 60


def folder_of(days_ago):
    return time.strftime("@larder/removed/%Y-%m-%dT%H%M%SZ", time.gmtime(time.time() - days_ago * DAY))


class RemovedTest(FollowCase):
    def setUp(self):
        self.start_stores()
        self.put_photo("a", b"a")
        self.variables = {}

    def follow_once(self, source, target):
        self.job = self.start_follower("--once", source, target, **self.variables)
        self.job.assert_exits(0)
        return self.job.log()

    def save(self, path, text):
        self.job.run_rclone("rcat", path, data=text)

    def files(self, target):
        """Returns the sorted paths in the target, with TIME in place of each removal's time."""
        paths = self.job.run_rclone("lsf", "--recursive", "--files-only", target).stdout.splitlines()
        return sorted(re.sub(r"(?<=removed/)\d{4}-\d\d-\d\dT\d{6}Z", "TIME", path) for path in paths)

    def check_bucket_in(self, target):
        """Follows the bucket photos into `target`, which ends with a slash."""
        self.follow_once("store:photos", target)
        self.save(target + "taxes/2026.pdf", "mine")
        self.save(f"{target}{folder_of(days_ago=31)}/old/expired", "expired")
        self.save(f"{target}{folder_of(days_ago=29)}/recent", "recent")

        log = self.follow_once("store:photos", target)

        self.assertIn("event=removing key=/photos/taxes/2026.pdf", log)
        self.assertEqual(self.files(target),
                         ["@larder/removed/TIME/recent", "@larder/removed/TIME/taxes/2026.pdf", "a"])
        folder = re.search(r"event=moving folder=(\S+)", log)[1]
        self.assertEqual(self.job.run_rclone("cat", f"{target}{folder}taxes/2026.pdf").stdout, "mine")

    def assert_restore_gives(self, files, *options):
        restored = self.home / "restored"
        run_larder("offsite", "restore", *options, "--to", restored, env=self.job.env)
        self.assertEqual(self.files(str(restored)), files)

    def test_a_directory(self):
        target = f"{self.home}/copy/"
        self.check_bucket_in(target)

        # A second file of that name does not replace the first, which is not moved again.
        self.save(target + "taxes/2026.pdf", "mine too")
        log = self.follow_once("store:photos", target)
        self.assertEqual(log.count("event=removing"), 1)
        self.assertEqual(self.files(target).count("@larder/removed/TIME/taxes/2026.pdf"), 2)

        self.assert_restore_gives(["photos/a"], "--from", target, "--copy-of", "photos")

    def test_a_folder_in_a_bucket(self):
        self.check_bucket_in("copy:backup/here/")

    def test_an_encrypted_remote(self):
        self.variables = {"RCLONE_CONFIG_VAULT_TYPE": "crypt", "RCLONE_CONFIG_VAULT_REMOTE": "copy:vault",
                          "RCLONE_CONFIG_VAULT_PASSWORD": "A" * 32}
        self.check_bucket_in("vault:in/")

    def test_the_root_of_a_remote_has_the_folder_in_each_bucket(self):
        self.follow_once("store:", "copy:")
        for path in "photos/b", "photos/b/c", "taxes/2026.pdf", f"photos/{folder_of(days_ago=31)}/expired":
            self.expect(self.target.put("/" + path, b"mine"), 201)

        self.follow_once("store:", "copy:")

        self.assertEqual(self.files("copy:"),
                         ["photos/@larder/removed/TIME/b", "photos/@larder/removed/TIME/b/c",
                          "photos/a", "taxes/@larder/removed/TIME/2026.pdf"])
        self.assertNotIn("event=removing", self.follow_once("store:", "copy:"))
        self.assert_restore_gives(["photos/a"], "--from", "copy:")

    def check_own_file_with_the_name_of_an_object(self, target, *options):
        self.follow_once("store:photos", f"{self.home}/unrelated")
        self.save(target + "a", "mine")
        self.put_photo("a", b"the object")

        self.job = self.start_follower("--once", *options, "store:photos", target)

        self.job.assert_exits(0, "event=replacing key=/photos/a")
        folder = re.search(r"event=moving folder=(\S+)", self.job.log())[1]
        contents = [self.job.run_rclone("cat", target + path).stdout for path in ("a", folder + "a")]
        self.assertEqual(contents, ["the object", "mine"])

    def test_allowed_deletions_keep_what_they_overwrite(self):
        for target in f"{self.home}/copy/", "copy:backup/here/":
            with self.subTest(target):
                self.check_own_file_with_the_name_of_an_object(target, "--allow-deletions", "1")

    def test_a_deletion_that_the_watch_reports_leaves_nothing(self):
        self.put_photo("b")
        self.job = self.follow_until_complete("store:", "copy:")

        self.delete_photo("b")
        self.catch_up(self.job)

        self.assertEqual(self.files("copy:"), ["photos/a", "photos/churn/last"])

    @needs_fuse("mkntfs", "lowntfs-3g")
    def test_the_stamp_ages_while_two_keys_share_a_file(self):
        # exfat-fuse would abort if a file were replaced while it is open under its other spelling.
        disk = LoopDisk(self, ["mkntfs", "--fast"], ["lowntfs-3g", "-o", "ignore_case"]).path
        follower = self.follow_until_complete("store:photos", str(disk))

        self.put_photo("A", b"upper")
        written_at = time.time()
        follower.wait_for_log('event=skipped key=/photos/a why="/photos/A has the same file')
        follower.wait_for_log("event=compar", count=4)  # The second comparison has ended.
        self.assertLess(follower.stamp_time(), written_at)

        # Deleting one key does not leave the other without its file.
        self.delete_photo("A")
        follower.wait_for_stamp(time.time())
        self.assertEqual([file.read_bytes() for file in disk.iterdir() if file.is_file()], [b"a"])
        follower.stop()
