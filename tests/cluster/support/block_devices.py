"""Loop devices, and disks that a test can make hang. They need root."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import unittest

from command_runner import ANY, run_command
from waiting import wait_for


def can_mount():
    if os.getuid() != 0 or not shutil.which("mkfs.ext4") or not shutil.which("losetup"):
        return False
    return works("losetup", "-f")


def works(*command):
    """Runs a command, and returns whether it has succeeded."""
    # A command that leaves a daemon behind would keep a pipe open.
    finished = run_command(*command, exit_status=ANY, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return finished.exit_status == 0


@contextlib.contextmanager
def partitioned_drive(image, mount_points):
    """Makes a loop device with one partition for each mount point, and mounts ext4 on each."""
    sectors = 64 * 2048  # A partition has 64 MiB.
    with open(image, "wb") as file:
        file.truncate(512 * sectors * len(mount_points))

    with contextlib.ExitStack() as cleanups:
        device = run_command("losetup", "--find", "--show", "--partscan", image).stdout.strip()
        cleanups.callback(works, "losetup", "--detach", device)

        for number, mount_point in enumerate(mount_points, 1):
            run_command("addpart", device, str(number), str((number - 1) * sectors), str(sectors))
            partition = f"{device}p{number}"
            if not os.path.exists(partition):  # A container's /dev does not show new devices.
                numbers = pathlib.Path("/sys/class/block", os.path.basename(partition), "dev").read_text()
                run_command("mknod", partition, "b", *numbers.strip().split(":"))
                cleanups.callback(os.remove, partition)

            os.makedirs(mount_point, exist_ok=True)
            run_command("mkfs.ext4", "-q", "-F", partition)
            run_command("mount", partition, mount_point)
            cleanups.callback(works, "umount", "--lazy", mount_point)
        yield


class Disk:
    """ext4 on a block device whose server can be stopped, which blocks every access to the disk."""

    def __init__(self, folder):
        self.path, self.file = folder + "/disk", folder + "/nbd"
        os.makedirs(self.path)
        open(self.file, "w").close()
        self.pid_file = folder + "/nbdkit.pid"
        self.fuse = subprocess.Popen(
            ["nbdfuse", self.file, "--command", "nbdkit", "-s", "-P", self.pid_file, "memory", "64M"],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.device = None
        wait_for("the block device is there", lambda: os.path.getsize(self.file) > 0)
        with open(self.pid_file) as f:
            self.pid = int(f.read())
        self.device = run_command("losetup", "-f", "--show", self.file).stdout.strip()
        run_command("mkfs.ext4", "-q", "-F", self.device)
        run_command("mount", self.device, self.path)

    def hang(self):
        """Returns once all threads have stopped. Until the first of them runs, the others still serve."""
        os.kill(self.pid, signal.SIGSTOP)
        wait_for("the disk hangs", lambda: all(
            path.read_text().rpartition(") ")[2].startswith("T")
            for path in pathlib.Path(f"/proc/{self.pid}/task").glob("*/stat")), every=0.001)

    def go_on(self):
        os.kill(self.pid, signal.SIGCONT)

    def mount_again(self):
        """Unmounts and mounts the disk, so that nothing of it remains in memory."""
        run_command("umount", self.path)
        run_command("mount", self.device, self.path)

    def close(self):
        self.go_on()
        works("umount", self.path)
        if self.device:
            works("losetup", "-d", self.device)
        # The file stays busy while another test's mount namespace has a copy of the disk's mount.
        works("fusermount3", "-u", "-z", self.file)
        self.fuse.wait()


def need_disks():
    if os.getuid() != 0 or not all(map(shutil.which, ("nbdfuse", "nbdkit", "losetup", "mkfs.ext4"))):
        raise unittest.SkipTest("needs root, nbdfuse, nbdkit, losetup and mkfs.ext4")
    if not works("unshare", "-m", "mount", "-t", "tmpfs", "none", "/mnt") or \
            not works("losetup", "-f") or not os.path.exists("/dev/fuse"):
        raise unittest.SkipTest("needs mounts, loop devices and FUSE, which are not allowed here")
