"""`larder recover` never permits erasing what the store uses, and root follows no other user's link.

The command copies missing objects from an old disk, and ends with a verdict. run_recover() takes the expected
exit status, and returns the output. It checks that only SUCCESS comes with the verdict "You may erase".
one_replica() starts a store with a single volume. give_up() replaces volumes with empty ones, and returns a
directory that contains the old disks.

local_machine() runs `larder server`, whose disks are directories with short names such as "a". `store / NAME`
is a path beside them.
"""
import os
import re
import shutil
import unittest

from coding import files_of
from old_disks import OldDiskTest
from supervised import ServerTest

# The exit statuses of `larder recover`.
SUCCESS = 0
KEEP_THE_DISK = 1
REFUSED = 2


class Secrets(ServerTest):
    def test_the_secrets_directory_is_never_erased(self):
        store = self.local_machine()
        args = ["a", "--tls", "--secrets-dir", "home/secrets"]
        (store / "home").mkdir()
        store.start(*args)
        store.run_larder("put", "/key", "-", data=b"value")
        store.stop()

        # The old volume's files lie in the directory that also has the secrets.
        shutil.copytree(store / "a/volume", store / "home", dirs_exist_ok=True)
        store.start(*args)
        finished = store.run_larder("recover", store / "home", exit_status=KEEP_THE_DISK)
        self.assertRegex(finished.stdout, r"not objects, such as\s.*/secrets/")

        # Without its owner file, the old volume cannot show that the key was deleted, so it can return.
        # That unknown object does not keep the verdict from naming the secrets.
        store.run_larder("rm", "/key")
        (store / "home/.larder/owner").unlink()
        store.settle()
        finished = store.run_larder("recover", store / "home", exit_status=KEEP_THE_DISK)
        self.assertIn("listed as 'unknown'", finished.stdout)
        self.assertRegex(finished.stdout, r"not objects, such as\s.*/secrets/")

        # With the old volume in a directory of its own, only that directory may be erased.
        for entry in [*(store / "home").glob("??"), store / "home/.larder"]:
            os.renames(entry, store / "home/store/volume" / entry.name)
        report = store.run_larder("recover", "--unknown", "key", store / "home").stdout
        named = re.search(r"You may erase (.*)\. The store", report)[1]
        self.assertEqual(named, str(store / "home/store/volume"))
        shutil.rmtree(named)

        # The store still has its secrets, so it starts again.
        store.stop()
        store.start(*args)
        download = store.run_larder("get", "/key")
        self.assertEqual(download.stdout, "value")
        self.assertEqual(download.stderr, "")


class Verdicts(OldDiskTest):
    def test_a_running_webdav_volume_may_not_be_erased(self):
        store = self.new_cluster(volumes=1, subvolumes=1, nginx=True)
        self.cluster = store
        self.expect(store.put("/key", "value"), 201)

        report = self.run_recover(KEEP_THE_DISK, store.volumes[0].dir)

        self.assertIn("WebDAV servers uses it", report)

    def test_the_verdict_leaves_out_an_open_index_beside_the_old_volume(self):
        store = self.one_replica()
        old_volume = self.copy_of(store.volumes[0], name="mount/volume")
        os.symlink(store.path("index"), store.path("mount/index"))

        report = self.run_recover(SUCCESS, store.path("mount"))

        self.assertIn(f"You may erase {old_volume}. ", report)

    def test_an_old_volume_that_contains_an_open_index_may_not_be_erased(self):
        store = self.one_replica()
        old_volume = self.copy_of(store.volumes[0], name="mount/volume")
        os.symlink(store.path("index"), old_volume + "/index")

        report = self.run_recover(KEEP_THE_DISK, old_volume)

        self.assertIn("inside the old volume", report)

    def test_a_running_disk_without_a_lock_file_may_not_be_erased(self):
        """Without the lock file, the directory looks as a container's disk does on the host."""
        store = self.one_replica()
        os.unlink(store.volumes[0].dir + "/.larder/lock")

        report = self.run_recover(KEEP_THE_DISK, store.volumes[0].dir)

        self.assertIn("a disk that the store is using", report)

    @unittest.skipIf(os.geteuid(), "only root can give a link to another user")
    def test_root_follows_only_its_own_links(self):
        store = self.one_replica()
        self.put_random_objects("/key")
        old_disk = self.give_up(store.volumes[0])
        private_directory = shutil.move(old_disk, store.path("private"))
        link = store.path("mount/volume.old-1")
        os.mkdir(store.path("mount"))
        os.symlink(private_directory, link)

        # Another user's link is refused, whether the command finds it or gets it as an argument.
        os.lchown(link, uid=1, gid=1)
        for directory in store.path("mount"), link:
            report = self.run_recover(REFUSED, directory)
            self.assertIn("belongs to another user", report)
        self.assertEqual(files_of(store, "/key"), [])

        # The same link is followed once it belongs to root.
        os.lchown(link, uid=0, gid=0)
        self.run_recover(SUCCESS, link)


class AccessKeys(ServerTest):
    def test_a_disk_is_needed_unless_its_access_keys_were_inherited(self):
        store = self.local_machine()
        args = ["a", "b", "--tls", "--replicas", "2"]
        store.start(*args)

        # The first access key only goes into a file, and restarts the store. The next one reaches the disks.
        store.run_larder("key", "add", "first", "--permissions", "keys")
        store.await_banner(count=2)
        self.assertIn("to the store", store.run_larder("key", "add", "next", "--permissions", "read").stdout)
        store.settle()
        store.stop()

        # The disk with the index is replaced. The new index inherits the access key.
        (store / "a").rename(store / "old")
        store.run(*args, "--replace", "a", "--setup-only")
        store.start(*args)
        store.settle()
        store.run_larder("recover", store / "old")

        # After more access keys have been added, the command can no longer tell whether it has done so.
        for name in "second", "third":
            store.run_larder("key", "add", name, "--permissions", "read")
        finished = store.run_larder("recover", store / "old", exit_status=KEEP_THE_DISK)
        self.assertIn("some of these access keys", finished.stdout)
