"""`larder verify --old-disk` finds the objects that a rebuilt index has never known.

The command reports such an object as "unknown". The store is a `larder server`, whose disks are directories
with short names. The first disk, "a", also has the index. `store / NAME` is a path beside the disks.
"""
import pathlib
import re
import shutil

from command_runner import ANY
from harness import file_path
from supervised import ServerTest, objects, snapshot
from waiting import wait_for


def unwrapped(text):
    return " ".join(text.split())


class OldDisksTest(ServerTest):
    def replace_first_disk(self, store, *args):
        """Renames the disk "a" to "old", and replaces it with an empty one, which rebuilds the index."""
        store.stop()
        (store / "a").rename(store / "old")
        store.run(*args, "--replace", "a", "--setup-only")
        store.start(*args)

        def is_intact():
            verify = store.run_larder("verify", "--settle", "1ms", exit_status=ANY)
            return "all is well" in verify.stdout

        wait_for("the store is intact", is_intact, every=0.1, ignoring=OSError)

    def verify_old_disk(self, store, directory, *more_arguments, **options):
        return store.run_larder("verify", "--settle", "1ms", "--old-disk", store / directory, *more_arguments,
                                **options)

    def test_objects_that_a_rebuild_has_missed_are_named_with_their_files(self):
        store = self.local_machine()
        args = ["a", "b", "--replicas", "1"]
        store.start(*args)
        stored = self.fill(store, objects(40))
        store.settle()
        lost = store.holds("a", stored)  # These keys have their only replica on that disk.
        self.replace_first_disk(store, *args)
        before = snapshot(store / "old")

        # `verify` names each missed object, with its disk and its file.
        report = self.verify_old_disk(store, "old", exit_status=1).stdout
        found = re.findall(r"(?m)^unknown +(/photos/\S+) on ([^:,]+).*, in (\S+)$", report)
        self.assertEqual({key for key, _, _ in found}, lost)
        summary = self.verify_old_disk(store, "old/volume", "--json", exit_status=1).json()
        self.assertEqual(summary["problems"]["unknown"], len(lost))

        # Once those files have been uploaded, the old disk has nothing more to offer.
        old_objects = {key: pathlib.Path(disk, path).read_bytes() for key, disk, path in found}
        self.fill(store, old_objects)
        self.assert_readable(store, stored)
        self.assertIn("all is well", self.verify_old_disk(store, "old").stdout)
        self.assertEqual(snapshot(store / "old"), before)

        # A directory that is not the top of an old volume is refused.
        (store / "unmounted").mkdir()
        first_directory = file_path(min(lost)).split("/")[1]
        wrong_directories = {
            "the running store's own disk": "a",
            "an empty mount point": "unmounted",
            "the volume's hidden directory": "old/volume/.larder",
            "a part of the volume": "old/volume/" + first_directory,
        }
        for name, directory in wrong_directories.items():
            with self.subTest(name):
                refusal = self.verify_old_disk(store, directory, exit_status=2)
                self.assertIn("no volume with objects", unwrapped(refusal.stderr))

        # The option needs a directory, and excludes two other options.
        refusal = store.run_larder("verify", "--old-disk", "", exit_status=2)
        self.assertIn("No such file", refusal.stderr)
        refusal = store.run_larder("verify", "--old-disk", exit_status=2)
        self.assertIn("needs a directory", refusal.stderr)
        for option in "--repair", "--without=127.0.0.1:1":
            refusal = self.verify_old_disk(store, "old", option, exit_status=2)
            self.assertIn("cannot be used", refusal.stderr)

    def test_old_disks_in_disorder(self):
        store = self.local_machine()
        store.start("a")
        self.fill(store, {"/kept": b"intact"})
        store.settle()

        # Two old disks have several generations of one object, an empty mount point, and a file from fsck.
        for disk, generation in ("one", 7), ("one", 9), ("two", 8), ("two", 9):
            path = store / f"{disk}/sv00{file_path('/lost')}.{generation}"
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text("object")
        (store / "two/sv01").mkdir()
        (store / "two/lost+found").mkdir()
        (store / "two/lost+found/#12").write_text("object")

        verify = self.verify_old_disk(store, "one", store / "two", exit_status=2)

        # The object is reported once, with its newest generation, which is the suffix of a file's name.
        self.assertEqual(re.findall(r"unknown +/lost .*generation (\d+)", verify.stdout), ["9"])
        self.assertIn("is not mounted", unwrapped(verify.stderr))
        self.assertIn("fsck", verify.stderr)
        self.assertIn("the check is not complete", unwrapped(verify.stdout))

        # A copy without .larder is needed only once the store's own file is corrupt.
        shutil.copytree(store / "a/volume", store / "copy", ignore=shutil.ignore_patterns(".larder"))
        self.verify_old_disk(store, "copy")
        (store / f"a/volume{file_path('/kept')}").write_text("rotten")
        verify = self.verify_old_disk(store, "copy", exit_status=1)
        self.assertIn("/kept", verify.stdout)
