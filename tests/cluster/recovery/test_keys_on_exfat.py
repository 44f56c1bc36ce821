"""A command that writes keys as files fails if two keys would get one file, and names both keys."""
import os

from kinds import succeeded
from loop_disk import LoopDisk, needs_fuse
from offsite_drill import Host, needs_rclone
from supervised import ServerTest

# Each object contains its own name. exFAT cannot tell the names of a pair apart.
PAIRS = [("IMG_1.JPG", "img_1.jpg"), ("Trip/a", "trip/a"), ("%C3%89", "%C3%A9")]
OTHERS = ["other", "trip/b"]
FILES = {"IMG_1.JPG": "IMG_1.JPG", "Trip/a": "Trip/a", "\u00c9": "%C3%89",
         "other": "other", "trip/b": "trip/b"}


@needs_rclone
@needs_fuse("mkfs.exfat", "mount.exfat-fuse")
class KeysOnExfat(ServerTest):
    def setUp(self):
        super().setUp()
        self.exfat = LoopDisk(self, ["mkfs.exfat"], ["mount.exfat-fuse"]).path
        self.store = Host(self).start_store()
        succeeded(self.store.s3.put("/photos"))
        for name in *sum(PAIRS, ()), *OTHERS:
            self.store.larder("put", "photos/" + name, "-", data=name)

    def assert_names_the_pairs(self, output):
        """A restore prints the second key without encoding it."""
        output = output.replace("\u00e9", "%C3%A9")
        for first, second in PAIRS:
            self.assertRegex(output, f"/photos/{second}.*/photos/{first} has the same")
        self.assertEqual(output.count("has the same file"), len(PAIRS), output)

    def assert_has_first_of_each_pair(self, directory):
        self.assertEqual({name: (directory / name).read_text() for name in FILES}, FILES)
        self.assertEqual(sum(path.is_file() for path in self.exfat.rglob("*")), len(FILES))

    def test_get(self):
        for _ in "first run", "repeated run":
            self.assert_names_the_pairs(self.store.larder("get", "-r", "photos/", self.exfat, exit_status=1))
            self.assert_has_first_of_each_pair(self.exfat)

        # A file system that respects case gets all keys.
        self.store.larder("get", "-r", "photos/", self.store.home / "all")
        self.assertEqual((self.store.home / "all/img_1.jpg").read_text(), "img_1.jpg")

        # A file whose name is spelt differently is no obstacle once a single key wants it.
        self.store.larder("rm", *("photos/" + first for first, _ in PAIRS))
        self.store.larder("get", "-r", "photos/", self.exfat)
        self.assertEqual((self.exfat / "img_1.jpg").read_text(), "img_1.jpg")

    def test_restore(self):
        self.store.larder("offsite", "setup", self.store.home / "copy", "--nightly")
        restore = "offsite", "restore", "--to", self.exfat / "new"

        self.assert_names_the_pairs(self.store.larder(*restore, "--dry-run", exit_status=1))
        self.assertEqual(os.listdir(self.exfat), [])

        for options in [], [], ["--overwrite"]:
            self.assert_names_the_pairs(self.store.larder(*restore, *options, exit_status=1))
            self.assert_has_first_of_each_pair(self.exfat / "new/photos")

    def test_follow(self):
        self.store.define_remote("store", self.store.s3)
        follow = "follow", "--once", "-m", self.store.server.url, "store:photos", self.exfat / "new"

        output = self.store.larder(*follow, exit_status=1)

        for first, second in PAIRS:
            self.assertIn(f'event=skipped key=/photos/{second} why="/photos/{first} has the same', output)
        self.assertIn("the copy is incomplete", output)

    def test_follow_keeps_the_files_of_folders_that_differ_only_in_case(self):
        self.store.define_remote("store", self.store.s3)
        self.store.larder("rm", *("photos/" + second for _, second in PAIRS))
        follow = "follow", "--once", "-m", self.store.server.url, "store:photos", self.exfat / "new"

        for _ in "first run", "repeated run":
            self.assertNotIn("event=removing", self.store.larder(*follow))
            self.assert_has_first_of_each_pair(self.exfat / "new")
