"""`larder recover` never permits erasing what the store uses, and root follows no other user's link."""
import os
import re
import shutil
import unittest

from coding import files_of
from old_disks import OldDiskTest
from supervised import ServerTest


class Secrets(ServerTest):
    def test_the_secrets_directory_is_never_erased(self):
        store, args = self.local_machine(), ["a", "--tls", "--secrets-dir", "home/secrets"]
        (store / "home").mkdir()
        store.start(*args)
        store.larder("put", "/key", "-", data=b"value")
        store.stop()
        shutil.copytree(store / "a/volume", store / "home", dirs_exist_ok=True)
        store.start(*args)
        self.assertRegex(store.larder("recover", store / "home", status=1),
                         r"not objects, such as\s.*/secrets/")

        for entry in [*(store / "home").glob("??"), store / "home/.larder"]:
            os.renames(entry, store / "home/store/volume" / entry.name)
        store.larder("rm", "/key")
        (store / "home/store/volume/.larder/owner").unlink()
        store.settle()
        said = store.larder("recover", "--unknown", "key", store / "home")
        named = re.search(r"You may erase (.*)\. The store", said)[1]
        self.assertEqual(named, str(store / "home/store/volume"))
        shutil.rmtree(named)

        store.stop()
        store.start(*args)
        self.assertEqual(store.larder("get", "/key"), "value")


class Verdicts(OldDiskTest):
    def test_a_running_webdav_volume(self):
        c = self.cluster = self.new_cluster(volumes=1, subvolumes=1, nginx=True)
        self.expect(c.put("/key", "value"), 201)
        self.assertIn("WebDAV servers uses it", self.recovers(1, c.volumes[0].dir))

    def test_an_open_index_beside_or_inside_the_old_volume(self):
        c = self.one_replica()
        old = self.copy_of(c.volumes[0], "mount/volume")
        os.symlink(c.path("index"), c.path("mount/index"))
        self.assertIn(f"You may erase {old}. ", self.recovers(0, c.path("mount")))
        os.rename(c.path("mount/index"), old + "/index")
        self.assertIn("inside the old volume", self.recovers(1, old))

    def test_a_running_disk_that_the_server_sees_at_another_path(self):
        """Without the lock, the directory looks as a container's subvolume does on the host."""
        c = self.one_replica()
        os.unlink(c.volumes[0].dir + "/.larder/lock")
        self.assertIn("a disk that the store is using", self.recovers(1, c.volumes[0].dir))

    @unittest.skipIf(os.geteuid(), "only root can give a link to another user")
    def test_a_link_of_another_user(self):
        c = self.one_replica()
        self.upload("/key")
        private = shutil.move(self.give_up(c.volumes[0]), c.path("private"))
        link = c.path("mount/volume.old-1")
        os.mkdir(c.path("mount"))
        os.symlink(private, link)
        os.lchown(link, 1, 1)
        for directory in c.path("mount"), link:
            self.assertIn("belongs to another user", self.recovers(2, directory))
        self.assertEqual(files_of(c, "/key"), [])
        os.lchown(link, 0, 0)
        self.recovers(0, link)


class AccessKeys(ServerTest):
    def test_a_rebuilt_store_must_have_inherited_them(self):
        store, args = self.local_machine(), ["a", "b", "--tls", "--replicas", "2"]
        store.start(*args)
        store.larder("key", "add", "first", "--permissions", "keys")
        store.settle()
        store.stop()
        (store / "a").rename(store / "old")
        store.run(*args, "--replace", "a", "--setup-only")
        store.start(*args)
        store.settle()
        store.larder("recover", store / "old")

        for name in "second", "third":
            store.larder("key", "add", name, "--permissions", "read")
        self.assertIn("some of these access keys", store.larder("recover", store / "old", status=1))
