"""`larder verify --old-disk` finds the objects that a rebuilt index has never known."""
import json
import pathlib
import re
import shutil

from harness import file_path
from supervised import ServerTest, objects, snapshot


class OldDisksTest(ServerTest):
    def replace_first(self, store, *args):
        store.stop()
        (store / "a").rename(store / "old")
        store.run(*args, "--replace", "a", "--setup-only")
        store.start(*args)
        store.until("the store is intact", lambda: "all is well" in store.larder(
            "verify", "--settle", "1ms", status=None))

    def verify(self, store, directory, status, *options):
        return store.larder("verify", "--settle", "1ms", "--old-disk", store / directory, *options,
                            status=status)

    def test_a_rebuild_has_missed_the_only_replicas(self):
        store, args = self.local_machine(), ["a", "b", "--replicas", "1"]
        store.start(*args)
        stored = self.fill(store, objects(40))
        store.settle()
        lost = store.holds("a", stored)
        self.replace_first(store, *args)
        before = snapshot(store / "old")

        said = self.verify(store, "old", 1)
        found = re.findall(r"(?m)^unknown +(/photos/\S+) on ([^:,]+).*, in (\S+)$", said)
        self.assertEqual({key for key, _, _ in found}, lost)
        self.assertEqual(json.loads(self.verify(store, "old/volume", 1, "--json"))["problems"]["unknown"],
                         len(lost))
        self.fill(store, {key: pathlib.Path(disk, path).read_bytes() for key, disk, path in found})
        self.assert_readable(store, stored)
        self.assertIn("all is well", self.verify(store, "old", 0))
        self.assertEqual(snapshot(store / "old"), before)

        (store / "unmounted").mkdir()
        part = "old/volume" + file_path(min(lost))[:3]
        for directory in "a", "unmounted", "old/volume/.larder", part:
            self.assertIn("no volume with objects", " ".join(self.verify(store, directory, 2).split()))
        self.assertIn("No such file", store.larder("verify", "--old-disk", "", status=2))
        self.assertIn("needs a directory", store.larder("verify", "--old-disk", status=2))
        for option in "--repair", "--without=127.0.0.1:1":
            self.assertIn("cannot be used", self.verify(store, "old", 2, option))

    def test_old_disks_in_disorder(self):
        store = self.local_machine()
        store.start("a")
        self.fill(store, {"/kept": b"intact"})
        store.settle()
        for disk, generation in ("one", 7), ("one", 9), ("two", 8), ("two", 9):
            path = store / f"{disk}/sv00{file_path('/lost')}.{generation}"
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text("object")
        (store / "two/sv01").mkdir()
        (store / "two/lost+found").mkdir()
        (store / "two/lost+found/#12").write_text("object")
        said = self.verify(store, "one", 2, store / "two")
        self.assertEqual(re.findall(r"unknown +/lost .*generation (\d+)", said), ["9"])
        for cause in "is not mounted", "fsck", "the check is not complete":
            self.assertIn(cause, " ".join(said.split()))

        shutil.copytree(store / "a/volume", store / "copy", ignore=shutil.ignore_patterns(".larder"))
        self.verify(store, "copy", 0)
        (store / f"a/volume{file_path('/kept')}").write_text("rotten")
        self.assertIn("/kept", self.verify(store, "copy", 1))
