"""`larder recover` never permits erasing what the store uses, and root follows no other user's link.

The command copies missing objects from an old disk, and ends with a verdict. recovers(STATUS, ...) runs
`larder recover`, expects that exit status, and returns the output. Status 0 comes with the verdict "You may
erase". give_up() replaces volumes with empty ones, and returns a directory that contains the old disks.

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
        finished = store.run_larder("recover", store / "home", exit_status=1)
        self.assertRegex(finished.stdout, r"not objects, such as\s.*/secrets/")

        # With the old volume in a directory of its own, only that directory may be erased.
        for entry in [*(store / "home").glob("??"), store / "home/.larder"]:
            os.renames(entry, store / "home/store/volume" / entry.name)
        store.run_larder("rm", "/key")
        # Without its owner file, the old volume cannot show that the key was deleted, so it can return.
        (store / "home/store/volume/.larder/owner").unlink()
        store.settle()
        report = store.run_larder("recover", "--unknown", "key", store / "home").stdout
        named = re.search(r"You may erase (.*)\. The store", report)[1]
        self.assertEqual(named, str(store / "home/store/volume"))
        shutil.rmtree(named)

        store.stop()
        store.start(*args)
        self.assertEqual(store.run_larder("get", "/key").output, "value")


class Verdicts(OldDiskTest):
    def test_a_running_webdav_volume(self):
        store = self.cluster = self.new_cluster(volumes=1, subvolumes=1, nginx=True)
        self.expect(store.put("/key", "value"), 201)
        self.assertIn("WebDAV servers uses it", self.run_recover(1, store.volumes[0].dir))

    def test_an_open_index_beside_or_inside_the_old_volume(self):
        store = self.one_replica()
        old = self.copy_of(store.volumes[0], "mount/volume")
        os.symlink(store.path("index"), store.path("mount/index"))
        self.assertIn(f"You may erase {old}. ", self.run_recover(0, store.path("mount")))
        os.rename(store.path("mount/index"), old + "/index")
        self.assertIn("inside the old volume", self.run_recover(1, old))

    def test_a_running_disk_that_the_server_sees_at_another_path(self):
        """Without the lock, the directory looks as a container's subvolume does on the host."""
        store = self.one_replica()
        os.unlink(store.volumes[0].dir + "/.larder/lock")
        self.assertIn("a disk that the store is using", self.run_recover(1, store.volumes[0].dir))

    @unittest.skipIf(os.geteuid(), "only root can give a link to another user")
    def test_a_link_of_another_user(self):
        store = self.one_replica()
        self.put_random_objects("/key")
        private = shutil.move(self.give_up(store.volumes[0]), store.path("private"))
        link = store.path("mount/volume.old-1")
        os.mkdir(store.path("mount"))
        os.symlink(private, link)
        os.lchown(link, 1, 1)
        for directory in store.path("mount"), link:
            self.assertIn("belongs to another user", self.run_recover(2, directory))
        self.assertEqual(files_of(store, "/key"), [])
        os.lchown(link, 0, 0)
        self.run_recover(0, link)


class AccessKeys(ServerTest):
    def test_a_disk_is_needed_unless_its_access_keys_were_inherited(self):
        store = self.local_machine()
        args = ["a", "b", "--tls", "--replicas", "2"]
        store.start(*args)
        store.run_larder("key", "add", "first", "--permissions", "keys")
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
        finished = store.run_larder("recover", store / "old", exit_status=1)
        self.assertIn("some of these access keys", finished.stdout)
