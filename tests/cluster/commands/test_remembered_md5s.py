"""`sync` and `get -r` do not read an unchanged large file again, and never skip a changed one.

Each test has its own home directory, and thus its own cache. The kernel's inotify reports the reads.
"""
import ctypes
import mmap
import os
import select
import tempfile
import time
import unittest
from pathlib import Path

from command_runner import run_command
from harness import ClusterTest, build_release
from waiting import wait_for

SIZE = 256 << 10  # The MD5 of a smaller file is not remembered.
SETTLED_SECONDS = 2.1
DAY = 24 * 60 * 60
IN_ACCESS = 1
NOBODY = 65534


def wait_until_settled(file):
    """The MD5 of a file that has just changed is not remembered."""
    wait_for("the file's last change is old", lambda: time.time() - file.stat().st_ctime > SETTLED_SECONDS)


def change_but_keep_size_and_time(file):
    before = file.stat()
    with open(file, "r+b") as opened:
        opened.write(b"changed")
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    wait_until_settled(file)


def backdate(link, days):
    then = time.time() - days * DAY
    os.utime(link, (then, then), follow_symlinks=False)


class RememberedMd5Test(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "master_options": ["--overwrite", "--relay"]}

    def setUp(self):
        super().setUp()
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        if run_command("stat", "-fc", "%T", self.home).stdout.strip() not in ("ext2/ext3", "xfs", "btrfs"):
            self.skipTest("needs ext4, XFS or Btrfs in /var/tmp")

        self.cache = self.home / ".cache/larder/md5"
        self.prefix = self.key("/")
        self.file = self.home / "files/large"
        self.file.parent.mkdir()
        self.file.write_bytes(os.urandom(SIZE))

    def larder(self, *args, **how):
        variables = {"HOME": str(self.home), "XDG_CACHE_HOME": None}
        return self.cluster.run_larder(*args, variables=variables, **how)

    def sync(self, *options):
        """Returns the keys that were uploaded."""
        return self.larder("sync", *options, self.file.parent, self.prefix).stdout.split()

    def get(self, *options):
        self.larder("get", "-r", *options, self.prefix, self.file.parent)

    def sync_and_remember(self):
        wait_until_settled(self.file)
        self.assertEqual(self.sync(), [self.prefix + "large"])

    def reads_the_file(self, command, *options):
        libc = ctypes.CDLL(None)
        with open(libc.inotify_init(), "rb") as events:
            self.assertGreater(libc.inotify_add_watch(events.fileno(), bytes(self.file), IN_ACCESS), 0)
            command(*options)
            return bool(select.select([events], [], [], 0)[0])

    def test_an_unchanged_file_is_read_only_on_request(self):
        self.sync_and_remember()

        for command in self.sync, self.get:
            with self.subTest(command.__name__):
                self.assertFalse(self.reads_the_file(command))
                self.assertTrue(self.reads_the_file(command, "--read-all"))

    def test_the_cache_of_release_1_8_is_used(self):
        wait_until_settled(self.file)
        self.larder("sync", self.file.parent, self.prefix, programs=build_release("3ec691d9"))

        self.assertFalse(self.reads_the_file(self.sync))

    def test_sync_uploads_a_changed_file_with_the_same_size_and_time(self):
        self.sync_and_remember()
        change_but_keep_size_and_time(self.file)

        self.assertEqual(self.sync(), [self.prefix + "large"])
        self.assertEqual(self.cluster.get(self.prefix + "large").body, self.file.read_bytes())

    def test_get_replaces_a_changed_file_with_the_same_size_and_time(self):
        original = self.file.read_bytes()
        self.sync_and_remember()
        change_but_keep_size_and_time(self.file)

        self.get()

        self.assertEqual(self.file.read_bytes(), original)

    def test_sync_notices_a_second_write_to_a_mapped_page(self):
        """The kernel sets the file's times only when a clean page becomes dirty."""
        with open(self.file, "r+b") as opened, mmap.mmap(opened.fileno(), SIZE) as mapped:
            mapped[:5] = b"first"
            self.sync_and_remember()

            mapped[:5] = b"again"

            self.assertEqual(self.sync(), [self.prefix + "large"])

    def test_a_file_that_is_open_for_writing_is_read_again(self):
        """A write with O_DIRECT may still be in progress, and would not set the file's times again."""
        with open(self.file, "r+b"):
            self.sync_and_remember()

        self.assertTrue(self.reads_the_file(self.sync))
        self.assertFalse(self.reads_the_file(self.sync))

    def test_sync_replaces_an_object_that_another_client_has_changed(self):
        self.sync_and_remember()
        self.expect(self.cluster.put(self.prefix + "large", os.urandom(SIZE)), 201)

        self.assertEqual(self.sync(), [self.prefix + "large"])

    def test_only_unused_entries_are_pruned(self):
        self.sync_and_remember()
        used, = self.cache.glob("*-*")
        backdate(used, days=40)
        for name, days in ("unused", 40), ("recent", 30):
            (self.cache / name).symlink_to("fingerprint")
            backdate(self.cache / name, days)
        backdate(self.cache / "pruned", days=2)

        self.sync()

        self.assertCountEqual(os.listdir(self.cache), [used.name, "recent", "pruned"])

    def test_a_sync_of_the_home_directory_does_not_report_the_cache(self):
        self.sync_and_remember()
        self.assertTrue(os.listdir(self.cache))

        finished = self.larder("sync", self.home, self.prefix)

        self.assertEqual(finished.output, self.prefix + "files/large\n")

    @unittest.skipUnless(os.geteuid() == 0, "needs root, to change a directory's owner")
    def test_root_leaves_no_cache_in_another_users_home(self):
        os.chown(self.home, NOBODY, NOBODY)

        self.sync_and_remember()

        self.assertEqual(os.listdir(self.home), ["files"])
