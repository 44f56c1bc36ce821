"""`larder recover` brings back what only an old disk has, and says whether that disk may be erased.

The tests use these methods of OldDiskTest:

one_replica()         starts a store with a single volume, and makes it `self.cluster`.
put_random_objects()  stores objects, and notes them in `self.values`. delete_and_wait() removes the note.
is_intact()           verifies the store, and reads every object in `self.values`.
survives_a_rebuild()  does that before and after a rebuild of the index. Its arguments must stay absent.
give_up()             replaces volumes with empty ones, and returns a directory that contains the old disks.
run_recover()         takes the expected exit status, and returns the output. Except in a dry run, SUCCESS
                      must come with the verdict "You may erase". erase() deletes what that verdict names.
wait_for_owners()     waits until each disk has saved how far the index had got. The command needs that to
                      prove that an object was deleted later.
"""
import os
import pathlib
import shutil
import time

from coding import files_of
from corruption import flip_in_file
from harness import fetch, file_path
from healing import wait_state
from locks import HOLD
from old_disks import OldDiskTest, snapshot
from shards import ShardsTest

MIB = 1024 * 1024

# The exit statuses of `larder recover`.
SUCCESS = 0
KEEP_THE_DISK = 1
REFUSED = 2

# A file's name is its key in base64.
KEY_WITH_SLASH_IN_BASE64 = "/???"
LONG_KEY = "/" + "long" * 100  # Its file's name is split into directories.


class Replicas(OldDiskTest):
    def test_a_disk_that_was_given_up(self):
        store = self.one_replica(subvolumes=4)
        self.put_random_objects("/twice")
        self.put_random_objects("/twice")
        self.put_random_objects(KEY_WITH_SLASH_IN_BASE64, LONG_KEY, "/deleted", "/reused", "/unlinked")
        self.put_random_objects("/large", size=2 * MIB)

        # put() stores a version in a bucket with object lock. A newer version hides the one with the hold.
        held_version = self.put({HOLD: "ON"})
        self.put()

        # UNLINK hides a key, but keeps its object.
        self.expect(store.request("UNLINK", "/unlinked"), 204)
        del self.values["/unlinked"]
        self.wait_for_owners()

        # After the disk has been given up, one key is deleted, one is reused and one loss is acknowledged.
        old_disk = self.give_up(store.volumes[0])
        self.delete_and_wait("/deleted")
        self.delete_and_wait("/reused")
        self.put_random_objects("/reused")
        store.run_larder("lost", "--acknowledge", "large")
        old_files = snapshot(old_disk)

        # A dry run copies nothing.
        report = self.run_recover(SUCCESS, "--dry-run", old_disk + "/larder/")
        self.assertRegex(report, r"(?s)found +/large\n.*would copy")
        self.assertEqual(files_of(store, "/large"), [])

        # The recovery skips the deleted objects, and does not change the old disk.
        report = self.run_recover(SUCCESS, old_disk)
        self.assertRegex(report, r"(?s)Recovered \d+ objects.*1 file of objects that were deleted")
        self.assertEqual(snapshot(old_disk), old_files)

        # Without the old disk, a rebuild still has the objects, the unlinked key and the lock.
        self.erase(report)
        self.survives_a_rebuild("/deleted", "/unlinked")
        self.assertEqual(store.list(what="unlinked")["keys"], ["/unlinked"])
        self.is_locked(held_version)

    def test_the_disk_of_an_offline_volume_is_recovered_but_may_not_be_erased(self):
        store = self.one_replica()
        self.put_random_objects("/key")
        offline = store.volumes[0]
        new_volume = store.new_volume()
        store.run_larder("add-volume", new_volume.address)
        offline.stop()
        wait_state(store, offline, "down")

        report = self.run_recover(KEEP_THE_DISK, offline.dir)

        self.assertIn(offline.address + " is unavailable", report)
        self.assert_reads(store, "/key", self.values["/key"])

    def test_corruption_that_the_store_has_not_noticed(self):
        store = self.one_replica()
        self.put_random_objects("/small")
        self.put_random_objects("/large", size=2 * MIB)
        volume = store.volumes[0]
        corrupt_disk = self.copy_of(volume, name="bad")
        intact_disk = self.copy_of(volume, name="good")
        for key in "/small", "/large":
            flip_in_file(corrupt_disk + file_path(key), at=7)
            flip_in_file(volume.dir + file_path(key), at=7)

        report = self.run_recover(SUCCESS, corrupt_disk, intact_disk)

        self.assertRegex(report, "copied +/small")
        self.assertNotIn("skipped", report)
        self.is_intact()

    def check_that_a_predecessor_stays_out(self, *master_options):
        """The old disk has only an earlier object under a reused key. That file must not be copied."""
        store = self.one_replica(*master_options)
        self.put_random_objects("/reused", "/kept")
        old_disk = self.copy_of(store.volumes[0])
        self.delete_and_wait("/reused")
        self.put_random_objects("/reused")
        self.give_up(store.volumes[0])

        report = self.run_recover(KEEP_THE_DISK, old_disk)

        self.assertRegex(report, r"(?s)skipped +/reused.*lost +/reused.*cannot read 1 object")
        self.assertEqual(files_of(store, "/reused"), [])

        # Once the lost object has been deleted, the store is healthy.
        self.delete_and_wait("/reused")
        self.survives_a_rebuild("/reused")

    def test_a_deleted_predecessor_stays_out(self):
        self.check_that_a_predecessor_stays_out()

    def test_a_deleted_predecessor_stays_out_without_md5s(self):
        self.check_that_a_predecessor_stays_out("--no-md5sum")


class Fragments(OldDiskTest):
    """start_store() starts three volumes. A coded object has a fragment on each, and needs any two."""

    def test_two_disks_that_were_given_up(self):
        store = self.start_store()
        self.write_coded("/coded")
        old_disks = self.give_up(store.volumes[0], store.volumes[1])

        report = self.run_recover(SUCCESS, old_disks)

        self.assertIn("Recovered 1 object", report)
        self.survives_a_rebuild()

    def test_a_second_run_with_another_disk_completes_an_object(self):
        store = self.start_store()
        self.write_coded("/coded", LONG_KEY, "/deleted")
        self.wait_for_owners()
        first_disk = self.copy_of(store.volumes[0], name="old-volume1")
        second_disk = self.copy_of(store.volumes[1], name="old-volume2")
        third_disk = self.copy_of(store.volumes[2], name="old-volume3")
        fragment_pattern = file_path("/coded").removeprefix("/") + "*"
        for fragment in pathlib.Path(second_disk).glob(fragment_pattern):
            flip_in_file(str(fragment), at=7)

        # The store loses all its files, and one object is then deleted.
        store.client.close()
        store.master.stop()
        for volume in store.volumes:
            self.wipe(volume)
        store.start_master()
        self.delete_and_wait("/deleted")

        # Two disks are not enough for the object with a corrupt fragment.
        report = self.run_recover(KEEP_THE_DISK, first_disk, second_disk)
        self.assertRegex(report, "(?s)fragment is corrupt.*cannot read 1 object")

        # The third disk completes it.
        report = self.run_recover(SUCCESS, third_disk)
        self.assertRegex(report, "(?s)Recovered 1 object.*were deleted")
        self.survives_a_rebuild("/deleted")


class Mistakes(OldDiskTest):
    def test_wrong_directories(self):
        """One wrong directory stops the command before it copies from the right one."""
        other_store = self.one_replica()
        disk_of_other_store = self.copy_of(other_store.volumes[0])
        store = self.one_replica()
        self.put_random_objects("/key")
        old_disk = self.give_up(store.volumes[0])
        os.mkdir(store.path("unmounted"))

        def assert_refused(wrong_directory, message):
            report = self.run_recover(REFUSED, old_disk, wrong_directory)
            self.assertIn(message, report)

        assert_refused(store.path("typo"), "No such file")
        assert_refused(store.path("unmounted"), "disk is mounted")
        assert_refused(store.path("index"), "a running store")
        assert_refused(store.master.log, "contains no volume")
        assert_refused(store.volumes[0].dir, "a running store uses it")
        assert_refused(disk_of_other_store, "another store")

        self.assertEqual(files_of(store, "/key"), [])

    def test_the_verdict_leaves_out_a_running_volume(self):
        store = self.one_replica()
        self.put_random_objects("/key")
        old_disk = self.copy_of(store.volumes[0], name="volume.old-1")

        # This directory contains both the running volume and the old disk.
        report = self.run_recover(SUCCESS, store.dir)

        self.assertRegex(report, f"(?s)nothing to copy.*You may erase {old_disk}\\. ")

    def test_a_disk_without_objects_may_be_erased(self):
        store = self.one_replica()
        self.put_random_objects("/key")
        old_disk = self.copy_of(store.volumes[0], name="volume.old-1")
        for object_directory in pathlib.Path(old_disk).glob("??"):
            shutil.rmtree(object_directory)

        report = self.run_recover(SUCCESS, old_disk)

        self.assertIn("has no objects", report)

    def test_links_and_other_files_in_the_volume_are_left_alone(self):
        store = self.one_replica()
        self.put_random_objects("/linked", "/occupied")
        old_disk = self.give_up(store.volumes[0])
        new_volume = store.volumes[0]

        # A link takes the place of the first directory in one object's path.
        link_target = store.path("elsewhere")
        os.mkdir(link_target)
        first_directory = file_path("/linked").split("/")[1]
        os.symlink(link_target, os.path.join(new_volume.dir, first_directory))

        # An unrelated file has the name of the other object's file.
        unrelated_file = pathlib.Path(new_volume.dir + file_path("/occupied"))
        unrelated_file.parent.mkdir(parents=True)
        unrelated_file.write_text("other")

        report = self.run_recover(KEEP_THE_DISK, old_disk)

        self.assertIn("cannot copy /linked", report)
        self.assertEqual(os.listdir(link_target), [])
        self.assertEqual(unrelated_file.read_text(), "other")


class Announcements(OldDiskTest):
    """The command announces a file to the master before it puts the file into a volume's directory."""

    def announce(self, store, key, **changes):
        """Sends a valid announcement of the key's replica, except for the parameters in `changes`."""
        # `files` is a bit mask, in which only 1 is valid for a replica.
        parameters = {"arrival": store.volumes[0].address, "files": 1, "md5": store.record(key)["md5"]}
        query = "".join(f"&{name}={value}" for name, value in (parameters | changes).items())
        return fetch("POST", f"{store.url}/admin/findings?key={key}{query}", b"")

    def test_a_malformed_announcement_is_refused(self):
        store = self.one_replica()
        self.put_random_objects("/key")

        self.expect(self.announce(store, "/key", arrival="nowhere"), 400)
        self.expect(self.announce(store, "/key", files=2), 400)
        self.expect(self.announce(store, "/key", code="9"), 400)
        self.expect(self.announce(store, "/key", md5="x"), 400)
        self.expect(self.announce(store, "/key", size="x"), 400)

    def test_an_announcement_of_another_generation_is_refused(self):
        store = self.one_replica()
        self.put_random_objects("/key")  # The first object of a key has the generation 0.

        self.expect(self.announce(store, "/key", generation=1), 412)

    def test_a_deletion_waits_for_the_announced_file(self):
        lock_seconds = 5  # An announcement locks the key for this long.
        store = self.one_replica()
        self.put_random_objects("/key")

        began = time.monotonic()
        self.expect(self.announce(store, "/key"), 204)
        self.expect(store.delete("/key"), 204)

        self.assertGreater(time.monotonic() - began, lock_seconds - 0.5)


class Shards(OldDiskTest, ShardsTest):
    def test_each_shard_takes_its_files(self):
        store = self.new_store(shards=2, volumes=1)
        self.cluster = store
        self.values = {}
        for number in range(12):
            self.put_random_objects(f"/k{number}")
        old_disk = self.copy_of(store.volumes[0])
        self.wipe(store.volumes[0])

        report = self.run_recover(SUCCESS, old_disk)

        self.assertIn("Recovered 12 objects", report)
        self.is_intact()
