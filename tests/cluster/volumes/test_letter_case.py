"""Disks that ignore the case of letters. The tests mount exFAT through FUSE, which needs root."""
import os
import shutil
import tempfile
import unittest

from block_devices import can_mount, works
from command_runner import run_command
from harness import ClusterTest, fetch, file_path
from waiting import wait_for, wait_for_log

# The paths of these keys' files differ only in case.
FIRST = "/bkt/012885G"
SECOND = "/bkt/012885a"
REASON = "ignores the case of letters"
MIB = 1 << 20


@unittest.skipUnless(can_mount() and os.path.exists("/dev/fuse") and shutil.which("mkfs.exfat")
                     and shutil.which("mount.exfat-fuse"), "needs root, loop devices, FUSE and exFAT")
class LetterCase(ClusterTest):
    """In each test, a new exFAT file system is mounted on the directory `self.exfat`."""

    def setUp(self):
        super().setUp()
        self.assertEqual(file_path(FIRST).lower(), file_path(SECOND).lower())

        folder = tempfile.mkdtemp()
        self.addCleanup(shutil.rmtree, folder)
        self.exfat = folder + "/disk"
        os.mkdir(self.exfat)
        image = folder + "/image"
        with open(image, "wb") as file:
            file.truncate(64 * MIB)

        self.assertTrue(works("mkfs.exfat", image))
        device = run_command("losetup", "-f", "--show", image).stdout.strip()
        self.addCleanup(works, "losetup", "-d", device)
        self.assertTrue(works("mount.exfat-fuse", device, self.exfat))
        self.addCleanup(works, "umount", "-l", self.exfat)

    def test_a_new_directory_is_refused(self):
        volume = self.new_cluster(volumes=0, start=False).new_volume(start=False, directory=self.exfat)

        for _ in range(2):  # The first attempt must not leave anything that lets the second succeed.
            refusal = run_command(*volume.argv, exit_status=1)
            self.assertIn(REASON, refusal.stderr)

    def test_a_new_disk_is_refused(self):
        volume = self.new_cluster(volumes=0, start=False).new_volume()
        os.symlink(self.exfat, volume.dir + "/sv00")

        self.expect(fetch("PUT", volume.url + "/sv00" + file_path(FIRST), b"first"), 503)

        wait_for("the disk is missing",
                 lambda: b'"missing"' in fetch("GET", volume.url + "/admin/health").body)
        wait_for_log(volume, REASON)
        self.assertEqual(os.listdir(self.exfat), [".larder"])

    def test_an_existing_store_keeps_its_keys_apart(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        volume = store.volumes[0]
        self.expect(store.put(FIRST, "first"), 201)

        # The volume's directory moves to exFAT.
        store.master.stop()
        volume.stop()
        run_command("cp", "-r", volume.dir + "/.", self.exfat)
        shutil.rmtree(volume.dir)
        os.symlink(self.exfat, volume.dir)
        volume.start()
        store.client.close()
        store.start_master()
        self.soon(lambda: store.put("/other", "other"), 201)

        # The second key cannot be written while the first exists, and does not harm it.
        self.assertGreaterEqual(store.put(SECOND, "second").status, 400)
        self.expect(store.get(SECOND), 404)
        store.wait_idle()  # The master has removed what the failed PUT may have left.
        self.assertEqual(self.expect(store.get(FIRST), 200).body, b"first")

        # The second key can be written after the first is deleted. soon() repeats a request that gets 409.
        self.expect(store.delete(FIRST), 204)
        self.soon(lambda: store.put(SECOND, "second"), 201)
        self.assertEqual(self.expect(store.get(SECOND), 200).body, b"second")

    def test_existing_files_are_found_only_by_their_exact_names(self):
        in_other_case = {"/3e/7f/Name": "/3e/7f/nAME", "/3e/7f/Dir/name": "/3e/7f/dIR/name"}
        for path in in_other_case:
            os.makedirs(os.path.dirname(self.exfat + path), exist_ok=True)
            with open(self.exfat + path, "w") as file:
                file.write(path)
        volume = self.new_cluster(volumes=0, start=False).new_volume(directory=self.exfat)

        # A PUT replaces the files at the top of the volume (204), but creates them in a subvolume (201).
        put_statuses = {volume.url: 204, volume.url + "/sv00": 201}
        for url, put_status in put_statuses.items():
            for path, other in in_other_case.items():
                self.expect(fetch("PUT", url + path, path.encode()), put_status)

                # A name that differs only in case can neither read, delete nor overwrite the file.
                for method in "GET", "HEAD", "DELETE", "UNLINK":
                    self.expect(fetch(method, url + other), 404)
                self.expect(fetch("PUT", url + other, b"other"), 409)
                self.assertEqual(self.expect(fetch("GET", url + path), 200).body, path.encode())

        # The volume's own directory cannot be reached in upper case either.
        self.expect(fetch("GET", volume.url + "/.LARDER/id"), 404)


if __name__ == "__main__":
    unittest.main()
