"""A file system on a simulated disk that has a write cache, slow flushes and power cuts; see slow_disk.c.
It needs root. The benchmarks use it too, so it imports nothing from the fault suite.

    with SlowDisk(folder, "a", "ext4", flush_ms=8) as disk:
        ...                  # Use disk.path.
        disk.cut(50)         # Half of the unflushed blocks are lost, and every access fails.
        ...                  # End the processes that use the disk.
        disk.mount_again()
"""
import atexit
import ctypes
import mmap
import os
import shutil
import subprocess
import threading

from command_runner import ANY, run_command
from compiler import compile_c

HERE = os.path.dirname(os.path.abspath(__file__))
SOURCE = os.path.join(HERE, "slow_disk.c")
PROGRAM = os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(HERE))), "build", "slow_disk")
PATH = os.environ["PATH"] + ":/usr/sbin:/sbin"
# Lazy initialization would keep ext4 busy after it is mounted. XFS needs at least 300 MB.
FORMATS = {"ext4": ["mkfs.ext4", "-q", "-F", "-b", "4096", "-I", "256", "-E",
                    "nodiscard,lazy_itable_init=0,lazy_journal_init=0"],
           "xfs": ["mkfs.xfs", "-q", "-f", "-K"]}
HOLD_NONE, HOLD_NEXT, HOLD_REACHED = range(3)


class Control(ctypes.Structure):
    """`struct control` of slow_disk.c."""
    _fields_ = [(name, ctypes.c_uint64) for name in (
        "flush_us", "spin_up_us", "keep_percent", "cuts", "hold", "reads", "writes", "flushes",
        "lost_blocks", "bad_start", "bad_end")]


def run(*argv):
    """Runs a command and returns its output. It raises OSError if the command fails."""
    done = run_command(*argv, exit_status=ANY, variables={"PATH": PATH}, timeout=120)
    if done.exit_status:
        raise OSError(f"{' '.join(argv)}: exit status {done.exit_status}: {done.stderr.strip()}")
    return done.stdout.strip()


def missing(kind="xfs"):
    """Returns why there can be no slow disk on this machine, or None."""
    programs = ("losetup", FORMATS[kind][0])
    if os.getuid() != 0 or not all(shutil.which(name, path=PATH) for name in programs):
        return "needs root, " + ", ".join(programs)
    try:
        run("unshare", "-m", "mount", "-t", "tmpfs", "none", "/mnt")
        run("losetup", "-f")
        os.close(os.open("/dev/fuse", os.O_RDWR))
    except OSError:
        return "needs mounts, loop devices and FUSE, which are not allowed here"
    return None


def compile_program():
    if os.path.exists(PROGRAM) and os.path.getmtime(PROGRAM) >= os.path.getmtime(SOURCE):
        return
    os.makedirs(os.path.dirname(PROGRAM), exist_ok=True)
    temporary = f"{PROGRAM}.{threading.get_native_id()}"  # Other tests may compile it at the same time.
    compile_c("-D_GNU_SOURCE", "-O2", "-pthread", "-o", temporary, SOURCE)
    os.replace(temporary, PROGRAM)


def is_mounted(path):
    # os.path.ismount() fails on a disk without power.
    with open("/proc/self/mounts") as f:
        return any(line.split(" ")[1] == path for line in f)


class SlowDisk:
    """An empty file system of `kind`, mounted at `path`, which is `name` in `folder`. The disk takes as
    much memory as has been written to it."""

    def __init__(self, folder, name, kind="xfs", megabytes=512, flush_ms=0, mkfs_options=(),
                 mount_options=()):
        self.kind, self.path = kind, os.path.join(os.path.realpath(folder), name)
        # Another mount namespace may still hold the XFS from before a power cut, which has the same UUID.
        self._mount_options = [*mount_options, *(["nouuid"] if kind == "xfs" else [])]
        self._fuse, self._process = self.path + ".fuse", None
        compile_program()
        os.makedirs(self.path)
        os.makedirs(self._fuse)
        with open(self.path + ".control", "w+b") as f:
            f.truncate(ctypes.sizeof(Control))
            self._control = Control.from_buffer(mmap.mmap(f.fileno(), 0))
        atexit.register(self.close)
        try:
            # In its own session, the disk survives Ctrl-C until it has been unmounted.
            self._process = subprocess.Popen([PROGRAM, self._fuse, str(megabytes), f.name],
                                             stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                             start_new_session=True)
            if not self._process.stdout.readline():
                raise OSError(f"{PROGRAM} did not start")
            self._mount(mkfs=[*FORMATS[kind], *mkfs_options])
        except BaseException:
            self.close()
            raise
        finally:
            os.unlink(f.name)
        self.flush_ms = flush_ms

    def _mount(self, mkfs=None):
        self.device = run("losetup", "--find", "--show", self._fuse + "/disk")
        try:
            if mkfs:
                run(*mkfs, self.device)
            run("mount", "-t", self.kind, "-o", ",".join(["rw", *self._mount_options]), self.device,
                self.path)
        finally:
            run("losetup", "--detach", self.device)  # This takes effect when it is unmounted.

    @property
    def flush_ms(self):
        """The time that a flush takes, if anything was written since the previous flush."""
        return self._control.flush_us / 1000

    @flush_ms.setter
    def flush_ms(self, milliseconds):
        self._control.flush_us = round(milliseconds * 1000)

    def counts(self):
        """Returns the numbers of reads, writes and flushes so far. A flush counts only if anything was
        written since the previous flush."""
        return {name: getattr(self._control, name) for name in ("reads", "writes", "flushes")}

    def lost_blocks(self):
        """Returns the number of blocks that power cuts have discarded, up to the last mount_again()."""
        return self._control.lost_blocks

    def spin_up(self, seconds):
        """Makes the next read or write wait that long."""
        self._control.spin_up_us = round(seconds * 1e6)

    def fail_reads(self, start=0, end=1 << 62):
        """Makes the reads of this range of bytes fail, and those of all other bytes succeed."""
        self._control.bad_start, self._control.bad_end = start, end

    def hold_next_flush(self):
        """Makes the next flush last until cut(), so that the cut finds unflushed blocks."""
        self._control.hold = HOLD_NEXT

    def is_holding(self):
        """Returns True once that flush has begun."""
        return self._control.hold == HOLD_REACHED

    def cut(self, keep_percent=50):
        """Cuts the power at once, even during a flush. Each unflushed block survives with a chance of
        `keep_percent`. Every access fails until mount_again()."""
        self._control.keep_percent = keep_percent
        self._control.cuts += 1
        self._control.hold = HOLD_NONE

    def mount_again(self):
        """Unmounts the file system, which must not be in use, and mounts it with the power on."""
        run("umount", self.path)
        self._mount()

    def close(self):
        """Unmounts the disk, and discards its contents."""
        atexit.unregister(self.close)
        self._control.flush_us = self._control.spin_up_us = 0
        self._control.hold = HOLD_NONE
        for path in (self.path, self._fuse):
            if is_mounted(path):
                run("umount", "--lazy", path)
        process, self._process = self._process, None
        if process:
            process.communicate(timeout=60)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
