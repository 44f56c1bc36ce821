"""File systems that lose their power: images on loop devices, shut down without writing anything, then
mounted again. Those disks keep every block that the kernel has sent, whereas SlowDisks lose some."""
import os
import tempfile

import means  # first: it says where the harness is
import slow_disk
from harness import poll
from means import run

# XFS makes none below 300 MB; the images are sparse.
FORMATS = {"ext4": ("64M", ["mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=1"]),
           "ext3": ("64M", ["mkfs.ext3", "-q", "-F", "-E", "lazy_itable_init=1"]),
           "xfs": ("320M", ["mkfs.xfs", "-q", "-f"])}


class Disk:
    """One file system at `path`."""

    def __init__(self, folder, name, kind, size=None):
        self.kind, self.path = kind, os.path.join(folder, name)
        self.image = self.path + ".image"
        usual_size, make = FORMATS[kind]
        run("truncate", "-s", size or usual_size, self.image)
        run(*make, self.image)
        os.makedirs(self.path)
        self.undo = means.undo_later(self.unmount)
        self.mount()

    def mount(self):
        # XFS would refuse the copy of an image that is still mounted somewhere; see mount_copy().
        run("mount", "-o", "loop,nouuid" if self.kind == "xfs" else "loop", self.image, self.path)

    def is_mounted(self):
        # os.path.ismount() is of no use: a disk without power answers EIO.
        with open("/proc/self/mounts") as f:
            return any(line.split(" ")[1] == self.path for line in f)

    def unmount(self):
        if self.is_mounted():
            run("umount", self.path)

    def mount_again(self):
        """After cut(). While anything else holds a mount of it (a process that has just made a mount
        namespace has copies of all), it stays the file system that was shut down."""
        def works():
            self.unmount()
            self.mount()
            try:
                with open(os.path.join(self.path, "probe"), "w"):
                    pass
                os.unlink(os.path.join(self.path, "probe"))
            except OSError:
                return False
            return True
        poll("%s is there again" % self.path, 20, works, 0.05)

    def mount_copy(self):
        """Works like mount_again(), even if another test's mount namespace keeps the original image."""
        self.unmount()
        run("cp", self.image, self.image + ".copy")
        os.replace(self.image + ".copy", self.image)
        self.mount()

    def cut(self):
        """From now on nothing reaches the disk, not even what was on its way."""
        run("xfs_io", "-x", "-c", "shutdown", self.path)

    def close(self):
        self.unmount()
        means.undo_now(self.undo)
        os.unlink(self.image)


def stands_still(pid):
    """True where no thread of a stopped process runs any more (or the process has ended)."""
    try:
        for thread in os.listdir("/proc/%d/task" % pid):
            with open("/proc/%d/task/%s/stat" % (pid, thread)) as f:
                if f.read().rpartition(")")[2].split()[0] in "RSD":
                    return False
    except OSError:
        pass
    return True


class Disks:
    """A disk for each server; `place` goes to Store as the place of their directories."""

    def __init__(self, folder, kind):
        self.folder, self.kind, self.disks = folder, kind, {}
        os.makedirs(folder, exist_ok=True)
        # What is unmounted below a shared mount is so in all namespaces that others have made
        # meanwhile; else theirs would keep the file system, with what it has in memory.
        run("mount", "--bind", folder, folder)
        # The kernel releases a loop device, and its image in this folder, some time after the unmount.
        self.undo = means.undo_later(run, "umount", "--lazy", folder)
        run("mount", "--make-shared", folder)

    def place(self, name, size=None, kind=None):
        if name not in self.disks:
            self.disks[name] = Disk(self.folder, name, kind or self.kind, size)
        return self.disks[name].path + "/data"

    def power_off(self, servers, rng, names=None):
        """The processors stop, then the disks (all of them, or those that `names` has), then the
        processes are gone and the disks come back.

        The processes must stand still first: a sync that is under way when a file system is shut
        down may say that it succeeded (seen with ext4 and XFS), and in a real power loss nobody
        would be left to hear it."""
        alive = [s for s in servers if s.process is not None]
        for server in alive:
            server.pause(wait=False)
        for server in alive:
            poll("%s stands still" % server.name, 10, lambda s=server: stands_still(s.pid), 0.001)
        disks = [d for name, d in self.disks.items() if names is None or name in names]
        rng.shuffle(disks)
        for disk in disks:
            disk.cut()
        for server in alive:
            server.asked = server.running()  # Otherwise, a quick death would count as a crash.
            server.process.kill()
        for server in alive:
            server.kill()
        for disk in disks:
            disk.mount_again()

    def close(self):
        for disk in self.disks.values():
            disk.close()
        means.undo_now(self.undo)


class SlowDisks(Disks):
    """Disks with a write cache (slow_disk.py). `options` go to each SlowDisk."""

    def place(self, name, **options):
        if name not in self.disks:
            self.disks[name] = slow_disk.SlowDisk(self.folder, name, self.kind, **options)
        return self.disks[name].path + "/data"

    def cut(self, servers, during, keep_percent):
        """Cuts the power of all disks during the next flush of the disk named `during`. The servers must
        be busy, and are killed. Each disk keeps about `keep_percent` of its unflushed blocks."""
        self.disks[during].hold_next_flush()
        poll("%s flushes" % during, 60, self.disks[during].is_holding, 0.001)
        for name, disk in self.disks.items():
            if name != during:
                disk.hold_next_flush()
        for server in servers:
            server.pause(wait=False)
        for disk in self.disks.values():
            disk.cut(keep_percent)
        for server in servers:
            server.kill()

    def mount_again(self):
        for disk in self.disks.values():
            disk.mount_again()


def disks_for(test, kind, slow=False):
    """Disks for the servers of a test, which is skipped where there can be none; gone at its end."""
    means.need_loop_devices()
    means.need_tools("mkfs." + kind)
    if slow and (why := slow_disk.missing(kind)):
        means.skip(why)
    folder = tempfile.TemporaryDirectory(prefix="larder-power.")
    test.addCleanup(folder.cleanup)
    disks = (SlowDisks if slow else Disks)(folder.name, kind)
    test.addCleanup(disks.close)
    return disks
