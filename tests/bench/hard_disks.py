"""Simulated hard disks: ext4 on a block device that takes 7 ms for each access, and serves one access
at a time. They need root.

The kernel merges adjacent requests into one access, as it does for a real disk. An access costs the
same wherever it is, so sorting requests gains nothing here, although it does on a real disk.

    with HardDisks(folder, 4) as disks:
        ...                  # Fill each disk.path at full speed, and stop the servers.
        disks.mount(slow=True)
        ...                  # Start the servers, and measure.
"""
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

from means import Failed, run  # This import also puts tests/support on the path.
from command_runner import ANY, run_command
from waiting import wait_for

ACCESS_MS = 7
PROGRAMS = ("nbdkit", "nbdfuse", "fusermount3", "losetup", "mkfs.ext4")


def works(*argv):
    return run_command(*argv, exit_status=ANY).exit_status == 0


def missing():
    """Returns why hard disks cannot be simulated here, or None. It suits `need` of Bench.row()."""
    if os.getuid() != 0 or not all(map(shutil.which, PROGRAMS)):
        return "needs root, " + ", ".join(PROGRAMS)
    if not (works("unshare", "-m", "mount", "-t", "tmpfs", "none", "/mnt") and works("losetup", "-f")
            and os.path.exists("/dev/fuse")):
        return "needs mounts, loop devices and FUSE, which are not allowed here"
    return None


def drop_cache(folder):
    for home, _, names in os.walk(folder):
        for name in names:
            try:
                fd = os.open(os.path.join(home, name), os.O_RDONLY)
            except FileNotFoundError:
                continue
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            os.close(fd)


class HardDisk:
    """A file system at `path`, kept in the sparse file `image`. Both are in `folder`."""

    def __init__(self, folder, size="1G", access_ms=ACCESS_MS, parallel=False):
        """With `parallel`, it serves many accesses at once, like a disk behind a network."""
        self.access_ms, self.parallel = access_ms, parallel
        self.path, self.image, self.file = (os.path.join(folder, name) for name in ("disk", "image", "nbd"))
        self.size = size
        self.device = self.fuse = None
        os.makedirs(self.path)

    def format(self):
        """Leaves the disk empty and unmounted."""
        self.unmount()
        run(["truncate", "-s", "0", self.image], 60)
        run(["truncate", "-s", self.size, self.image], 60)
        # Lazy initialization would keep the disk busy after it is mounted.
        run(["mkfs.ext4", "-q", "-F", "-b", "4096", "-I", "256", "-i", "8192", "-E",
             "lazy_itable_init=0,lazy_journal_init=0", self.image], 60)

    def save(self, file):
        """Unmounts the disk, and copies it to `file`."""
        self.unmount()
        run(["cp", "--sparse=always", self.image, file], 120)

    def restore(self, file):
        """Unmounts the disk, and gives it the contents that save() wrote to `file`."""
        self.unmount()
        run(["cp", "--sparse=always", file, self.image], 120)

    def mount(self, slow, keep=True):
        """Mounts the disk, with or without the delay. If it was mounted, it must not be in use, and is
        unmounted first, so nothing of it remains in the kernel's caches. Without `keep`, a slow disk
        forgets all changes when it is unmounted."""
        self.unmount()
        if slow:
            self._serve(keep)
        # Without direct I/O, the kernel would cache the device's file and read ahead in it.
        backing = ["--direct-io=on", self.file] if slow else [self.image]
        self.device = run(["losetup", "-f", "--show", *backing], 60).decode().strip()
        run(["mount", "-o", "noatime,no_prefetch_block_bitmaps", self.device, self.path], 60)

    def _serve(self, keep):
        open(self.file, "w").close()
        # fuamode=discard keeps the speed of the real disk below the image out of the measurement.
        self.fuse = subprocess.Popen(
            ["nbdfuse", self.file, "--command", "nbdkit", "-s", "--exit-with-parent",
             *([] if self.parallel else ["--filter=noparallel"]),
             "--filter=delay", "--filter=fua", *([] if keep else ["--filter=cow"]), "file", self.image,
             *([] if keep else ["cow-block-size=4096"]),
             *([] if self.parallel else ["serialize=all-requests"]),
             f"rdelay={self.access_ms}ms", f"wdelay={self.access_ms}ms", "fuamode=discard"],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_for("nbdfuse serves the disk", lambda: os.path.getsize(self.file) > 0)

    def drop_cache(self):
        """Evicts the contents of the files from the page cache. The disk may be in use. Inodes and
        directories stay cached; mount() evicts those too."""
        drop_cache(self.path)

    def _statistics(self):
        with open(f"/sys/block/{os.path.basename(self.device)}/stat") as f:
            return [int(field) for field in f.read().split()]

    def accesses(self):
        """Returns the numbers of reads and writes that the device has completed."""
        fields = self._statistics()
        return fields[0], fields[4]

    def busy_seconds(self):
        """Returns the total time for which the device has had a request in progress."""
        return self._statistics()[9] / 1000

    def unmount(self):
        busy = os.path.ismount(self.path) and not works("umount", self.path)
        if busy:
            works("umount", "--lazy", self.path)
        if self.device:
            works("losetup", "-d", self.device)
        fuse, self.device, self.fuse = self.fuse, None, None
        if fuse:
            works("fusermount3", "-u", "-z", self.file)
            try:
                fuse.wait(30)
            except subprocess.TimeoutExpired:
                fuse.kill()
                fuse.wait()
        if busy:
            raise Failed(f"{self.path} was still in use when it was unmounted")


class HardDisks(list):
    """`count` empty disks below `folder`, mounted without the delay. Use it in a `with` statement."""

    def __init__(self, folder, count, size="1G"):
        super().__init__(HardDisk(os.path.join(folder, f"hd{i}"), size) for i in range(count))

    def each(self, action):
        """Calls `action` for all disks at once, and waits for all calls even if one fails."""
        with ThreadPoolExecutor(len(self)) as pool:
            calls = [pool.submit(action, disk) for disk in self]
        return [call.result() for call in calls]

    def mount(self, slow, keep=True):
        self.each(lambda disk: disk.mount(slow, keep))

    def __enter__(self):
        try:
            self.each(HardDisk.format)
            self.mount(slow=False)
        except BaseException:
            self.each(HardDisk.unmount)
            raise
        return self

    def __exit__(self, *_):
        self.each(HardDisk.unmount)
