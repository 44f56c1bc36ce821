"""`larder recover` brings back what only an old disk has, and says whether that disk may be erased.

one_replica() starts a store with a single volume. put_random_objects() stores random objects and notes them in
`self.values`, and delete_and_wait() deletes an object and its note. is_intact() and survives_a_rebuild() read all
noted objects back, and the arguments of survives_a_rebuild() are keys that must stay absent.

recovers(STATUS, ...) runs `larder recover`, expects that exit status, and returns the output. Except in a dry
run, status 0 comes with the verdict "You may erase", and erase() deletes the directories that the verdict
names. give_up() replaces volumes with empty ones, and returns a directory that contains the old disks.
wait_for_owners() waits until each disk has saved its owner file, which records how far the index had got. The
command needs that to prove that an object was deleted later.
"""
import os
import pathlib
import shutil
import time

from coding import files_of
from corruption import flip_in_file
from harness import build_release, fetch, file_path, from_release
from healing import wait_state
from locks import HOLD
from old_disks import OldDiskTest, snapshot
from shards import ShardsTest

RELEASE_1_4 = "7081097b"  # A commit of that release.


class Replicas(OldDiskTest):
    def test_a_disk_that_was_given_up(self):
        store = self.one_replica(subvolumes=4)
        # A file's name is its key in base64. "/???" gives a name with "/", and the long name is split.
        self.put_random_objects("/twice", "/twice", "/???", "/" + "long" * 100, "/deleted", "/reused", "/unlinked")
        self.put_random_objects("/large", size=2 << 20)
        held = self.put({HOLD: "ON"})  # This is a version in a bucket with object lock.
        self.put()
        self.expect(store.request("UNLINK", "/unlinked"), 204)
        del self.values["/unlinked"]
        self.wait_for_owners()

        # After the disk has been given up, one key is deleted, one is reused and one loss is acknowledged.
        old = self.give_up(store.volumes[0])
        self.delete_and_wait("/deleted")
        self.delete_and_wait("/reused")
        self.put_random_objects("/reused")
        store.run_larder("lost", "--acknowledge", "large")

        # A dry run copies nothing.
        before = snapshot(old)
        self.assertRegex(self.run_recover(0, "--dry-run", old + "/larder/"), r"(?s)found +/large\n.*would copy")
        self.assertEqual(files_of(store, "/large"), [])

        # The recovery skips the deleted objects, and does not change the old disk.
        report = self.run_recover(0, old)
        self.assertRegex(report, r"(?s)Recovered \d+ objects.*1 file of objects that were deleted")
        self.assertEqual(snapshot(old), before)

        # Without the old disk, a rebuild still has the objects, the unlinked key and the lock.
        self.erase(report)
        self.survives_a_rebuild("/deleted", "/unlinked")
        self.assertEqual(store.list(what="unlinked")["keys"], ["/unlinked"])
        self.is_locked(held)

    def test_a_volume_is_down(self):
        """The object is recovered, but the disk may not be erased while its volume is still in the store."""
        store = self.one_replica()
        self.put_random_objects("/key")
        down = store.volumes[0]
        store.run_larder("add-volume", store.new_volume().address)
        down.stop()
        wait_state(store, down, "down")
        self.assertIn(down.address + " is unavailable", self.run_recover(1, down.dir))
        self.assert_reads(store, "/key", self.values["/key"])

    def test_corruption_that_the_store_has_not_noticed(self):
        store = self.one_replica()
        self.put_random_objects("/small")
        self.put_random_objects("/large", size=2 << 20)

        # The store's files and those of one old disk are corrupt. The other old disk is intact.
        bad, good = (self.copy_of(store.volumes[0], name) for name in ("bad", "good"))
        for key in self.values:
            for directory in bad, store.volumes[0].dir:
                flip_in_file(directory + file_path(key), 7)
        report = self.run_recover(0, bad, good)
        self.assertRegex(report, "copied +/small")
        self.assertNotIn("skipped", report)
        self.is_intact()

    def check_predecessor(self, *master_options):
        """The old disk has only an earlier object under a reused key. That file must not be copied."""
        store = self.one_replica(*master_options)
        self.put_random_objects("/reused", "/kept")
        old = self.copy_of(store.volumes[0])
        self.delete_and_wait("/reused")
        self.put_random_objects("/reused")
        self.give_up(store.volumes[0])
        self.assertRegex(self.run_recover(1, old), r"(?s)skipped +/reused.*lost +/reused.*cannot read 1 object")
        self.assertEqual(files_of(store, "/reused"), [])
        self.delete_and_wait("/reused")
        self.survives_a_rebuild("/reused")

    def test_a_deleted_predecessor_stays_out(self):
        self.check_predecessor()

    def test_a_deleted_predecessor_stays_out_without_md5s(self):
        self.check_predecessor("--no-md5sum")


class Fragments(OldDiskTest):
    """start_store() starts three volumes. A coded object has a fragment on each, and needs any two."""

    def test_two_disks_that_were_given_up(self):
        store = self.start_store()
        self.write_coded("/coded")
        self.assertIn("Recovered 1 object", self.run_recover(0, self.give_up(*store.volumes[:2])))
        self.survives_a_rebuild()

    def test_one_disk_after_the_other(self):
        store = self.start_store()
        self.write_coded("/coded", "/" + "long" * 100, "/deleted")
        self.wait_for_owners()
        first, second, third = (self.copy_of(volume, "old-" + volume.name) for volume in store.volumes)
        for path in pathlib.Path(second).glob(file_path("/coded")[1:] + "*"):
            flip_in_file(str(path), 7)

        store.client.close()
        store.master.stop()
        for volume in store.volumes:
            self.wipe(volume)
        store.start_master()
        self.delete_and_wait("/deleted")

        # Two disks are not enough for the object with a corrupt fragment. The third disk completes it.
        self.assertRegex(self.run_recover(1, first, second), "(?s)fragment is corrupt.*cannot read 1 object")
        self.assertRegex(self.run_recover(0, third), "(?s)Recovered 1 object.*were deleted")
        self.survives_a_rebuild("/deleted")


class Mistakes(OldDiskTest):
    def test_wrong_directories(self):
        foreign = self.copy_of(self.one_replica().volumes[0])
        store = self.one_replica()
        self.put_random_objects("/key")
        old = self.give_up(store.volumes[0])
        os.mkdir(store.path("unmounted"))

        # One wrong directory stops the command before it copies from the right one.
        cases = [
            (store.path("typo"), "No such file"),
            (store.path("unmounted"), "disk is mounted"),
            (store.path("index"), "a running store"),
            (store.master.log, "contains no volume"),
            (store.volumes[0].dir, "a running store uses it"),
            (foreign, "another store"),
        ]
        for directory, why in cases:
            self.assertIn(why, self.run_recover(2, old, directory))
        self.assertEqual(files_of(store, "/key"), [])

    def test_the_verdict_leaves_out_a_running_volume(self):
        store = self.one_replica()
        self.put_random_objects("/key")
        old = self.copy_of(store.volumes[0], "volume.old-1")
        self.assertRegex(self.run_recover(0, store.dir), f"(?s)nothing to copy.*You may erase {old}\\. ")
        for branch in pathlib.Path(old).glob("??"):
            shutil.rmtree(branch)
        self.assertIn("has no objects", self.run_recover(0, old))

    def test_links_and_other_files_in_the_volume_are_left_alone(self):
        store = self.one_replica()
        self.put_random_objects("/linked", "/occupied")
        old = self.give_up(store.volumes[0])

        # A link and another file are in the way of the two objects.
        os.mkdir(store.path("elsewhere"))
        # The link replaces the first directory in the object's path, such as /ab.
        os.symlink(store.path("elsewhere"), store.volumes[0].dir + file_path("/linked")[:3])
        other = pathlib.Path(store.volumes[0].dir + file_path("/occupied"))
        other.parent.mkdir(parents=True)
        other.write_text("other")

        self.assertIn("cannot copy /linked", self.run_recover(1, old))
        self.assertEqual((os.listdir(store.path("elsewhere")), other.read_text()), ([], "other"))

    def test_an_earlier_master_gets_no_files(self):
        store = self.one_replica()
        self.put_random_objects("/key")
        old = self.give_up(store.volumes[0])
        store.client.close()
        store.master.stop()
        store.master.argv = from_release(build_release(RELEASE_1_4), store.master.argv)
        store.start_master()
        self.assertIn("upgrade it", self.run_recover(2, old))
        self.assertEqual(files_of(store, "/key"), [])


class Announcements(OldDiskTest):
    """The command announces a file to the master before it puts the file into a volume's directory."""

    def test_a_deletion_waits_for_the_announced_file(self):
        store = self.one_replica()
        self.put_random_objects("/key")

        def announce(**changes):
            query = {"arrival": store.volumes[0].address, "files": 1, "md5": store.record("/key")["md5"],
                     **changes}
            return fetch("POST", store.url + "/admin/findings?key=/key" + "".join(
                f"&{name}={value}" for name, value in query.items()), b"")

        # Malformed and outdated announcements are refused. `files` is a bit mask, in which only 1 is valid
        # for a replica. The object's generation, which is the number of its version, is 0.
        for bad in {"arrival": "nowhere"}, {"files": 2}, {"code": "9"}, {"md5": "x"}, {"size": "x"}:
            self.expect(announce(**bad), 400)
        self.expect(announce(generation=1), 412)

        # A valid announcement locks the key for five seconds.
        began = time.monotonic()
        self.expect(announce(), 204)
        self.expect(store.delete("/key"), 204)
        self.assertGreater(time.monotonic() - began, 4.5)


class Shards(OldDiskTest, ShardsTest):
    def test_each_shard_takes_its_files(self):
        store = self.cluster = self.new_store(shards=2, volumes=1)
        self.values = {}
        self.put_random_objects(*("/k%d" % i for i in range(12)))
        old = self.copy_of(store.volumes[0])
        self.wipe(store.volumes[0])
        self.assertIn("Recovered 12 objects", self.run_recover(0, old))
        self.is_intact()
