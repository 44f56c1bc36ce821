"""File systems on loop devices, including those that FUSE mounts."""
import os
import shutil
import unittest

from block_devices import can_mount, works
from command_runner import run_command
from offsite_drill import new_directory
from s3 import MIB
from waiting import wait_for


def needs_fuse(*programs):
    is_possible = can_mount() and os.path.exists("/dev/fuse") and all(map(shutil.which, programs))
    return unittest.skipUnless(is_possible, f"needs root, loop devices, FUSE and {programs[-1]}")


class LoopDisk:
    """A new file system, which the command `make` creates and the command `mount` mounts on `path`."""

    def __init__(self, test, make, mount):
        folder = new_directory(test)
        self.test, self.mount, self.path = test, mount, folder / "disk"
        self.path.mkdir()
        with open(folder / "image", "wb") as image:
            image.truncate(128 * MIB)

        self.device = run_command("losetup", "--find", "--show", folder / "image").stdout.strip()
        test.addCleanup(works, "losetup", "--detach", self.device)
        run_command(*make, self.device)
        test.assertTrue(works(*mount, self.device, self.path))
        test.addCleanup(works, "umount", "--lazy", self.path)

    def mount_again(self):
        """Makes the next listing show the names as the disk has stored them."""
        wait_for("the disk is unmounted", lambda: works("umount", self.path))
        wait_for("the disk is mounted", lambda: works(*self.mount, self.device, self.path))
