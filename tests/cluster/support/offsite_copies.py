"""Examines the copy in a TARGET directory without larder, and runs its job; see larder-files(5).

A *night* lists the whole store, a *changes list* replaces the lines of some keys, and a *hold* keeps the
state after a list. A file is identified by the *tag* in its name.
"""
import calendar
import contextlib
import dataclasses
import gzip
import json
import os
import pathlib
import re
import shutil
import subprocess
import time

from block_devices import works
from command_runner import run_command
from harness import BIN, COMPLAINTS, file_path
from kinds import succeeded
from offsite_drill import Host, configure, new_directory
from s3 import texts
from supervised import ServerTest
from waiting import wait_for


@dataclasses.dataclass(frozen=True, order=True)
class List:
    number: int
    time: int
    kind: str  # "night", "incomplete" or "changes"
    path: pathlib.Path

    @property
    def is_night(self):
        return self.kind != "changes"

    @property
    def at(self):
        """The value of --at that selects this list."""
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.time))

    def head(self):
        return json.loads(gzip.decompress(self.path.read_bytes()).partition(b"\n")[0])

    def lines(self):
        """Returns the lines that follow the head."""
        return [json.loads(line) for line in gzip.decompress(self.path.read_bytes()).splitlines()[1:]]


def lists_in(target):
    """Returns the lists in the order of their numbers."""
    found = []
    for path in target.glob("@larder/lists/*.gz"):
        number, written, kind = re.fullmatch(r"(\d+)-(\w+)-?(\w*)\.gz", path.name).groups()
        seconds = calendar.timegm(time.strptime(written, "%Y%m%dT%H%M%SZ"))
        found.append(List(int(number), seconds, kind or "night", path))
    return sorted(found)


def nights_in(target):
    return [entry for entry in lists_in(target) if entry.is_night]


def holds_in(target):
    """Returns the numbers of the held lists."""
    return {int(path.name.partition("-")[0]) for path in target.glob("@larder/lists/*-held")}


def files_in(target):
    """Returns the path of each content by its tag."""
    matches = {path: re.search(r"~([a-z2-7]{16})(\.\w+)?$", path.name) for path in target.rglob("*~*")}
    return {match[1]: path for path, match in matches.items() if match}


def tree_below(directory):
    """Returns the content of each file by its key."""
    return {f"/{path.relative_to(directory)}": path.read_bytes()
            for path in directory.rglob("*") if path.is_file()}


def flip_bit(path):
    """Corrupts a file, and keeps its times, as bit rot would."""
    before = path.stat()
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def killer(syscall, count):
    """Returns the words that run a command, and kill each process before its `count`th such call."""
    return ["strace", "-f", "-o", os.devnull, "-e", f"trace={syscall}",
            "-e", f"inject={syscall}:signal=KILL:when={count}",
            "-E", "LSAN_OPTIONS=detect_leaks=0"]  # LeakSanitizer cannot run under strace.


def rebuild_without(machine, keys):
    """Loses the index of a store on one disk, and the files of those keys, and rebuilds the index."""
    machine.settle()
    machine.stop()
    for key in keys:
        for path in machine.top.glob(f"disk/volume{file_path(key)}*"):  # An overwrite adds a suffix.
            path.unlink()
    machine.run_larder("rebuild", "--yes")
    machine.start("disk")
    machine.settle()


@contextlib.contextmanager
def continuous_job(host, program=BIN + "/larder"):
    """Runs the job of a copy that is not nightly, and enters the block after the job's first night."""
    stamp, log = host.home / "stamp", host.home / "job.log"
    stamp.unlink(missing_ok=True)
    with open(log, "w") as output:
        job = subprocess.Popen([program, "offsite", "run", "--stamp", stamp], env=host.env,
                               stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        wait_for("the job has made its first night", stamp.exists, explain=log.read_text)
        yield
    finally:
        job.terminate()
        job.wait()
    host.test.assertNotRegex(log.read_text(), COMPLAINTS)


class UsbDisk:
    """ext4 on a loop device of 16 MiB, which is mounted at `point`. It needs can_mount()."""

    def __init__(self, test):
        self.image, self.point = new_directory(test) / "image", new_directory(test)
        run_command("mkfs.ext4", "-q", "-m0", self.image, "16M")
        self.mount()
        test.addCleanup(works, "umount", self.point)

    def mount(self):
        # The journal commits only every 10 minutes, or on a sync.
        run_command("mount", "-o", "loop,commit=600", self.image, self.point)

    def swap_with(self, other):
        """Exchanges the disks at the two mount points."""
        run_command("umount", self.point, other.point)
        self.image, other.image = other.image, self.image
        self.mount()
        other.mount()

    def fill(self, spare):
        """Leaves only `spare` bytes free, and returns the file that takes the rest."""
        filler = self.point / "filler"
        run_command("sync", "--file-system", self.point)
        run_command("fallocate", "--length", shutil.disk_usage(self.point).free - spare, filler)
        return filler

    def commit_journal(self):
        """Makes the names of new files durable, but not their data, as ext4 does every five seconds."""
        with open(self.point / "other", "w") as file:
            file.write("Another program has written this.")
            file.flush()
            os.fsync(file.fileno())

    def cut_power(self):
        """Loses what is only in the file system's cache, and mounts the disk again."""
        durable = self.image.with_name("durable")
        shutil.copy(self.image, durable)
        run_command("umount", self.point)
        durable.rename(self.image)
        self.mount()


class CopyTest(ServerTest):
    """Each test has a `host` with a store, its client `s3`, the bucket "docs", and an empty `target`."""

    def setUp(self):
        super().setUp()
        self.host = Host(self)
        self.s3 = self.start_store()
        self.target = new_directory(self)
        configure(self.s3, "docs", {})

    def start_store(self):
        """Returns a client of the store's S3 endpoint."""
        return self.host.start_store().s3

    def offsite(self, *args, **options):
        return self.host.larder("offsite", *args, **options)

    def put(self, objects, headers=None):
        """Stores a dictionary of names and contents in the bucket, and returns that dictionary."""
        for name, body in objects.items():
            succeeded(self.s3.put("/docs/" + name, body, headers or {}))
        return objects

    def delete(self, *names):
        for name in names:
            succeeded(self.s3.delete("/docs/" + name))

    def set_up_nightly_copy(self, *names, keep="30d"):
        """Stores "content of NAME" under each name, makes the first copy, and returns the objects."""
        stored = self.put({name: b"content of " + name.encode() for name in names})
        self.offsite("setup", self.target, "--nightly", "--keep", keep)
        return stored

    def run_night(self, *args, **options):
        return self.offsite("run", "--once", *args, **options)

    def nights(self):
        return nights_in(self.target)

    def age_nights(self, days):
        """Makes all nights that much older."""
        for night in self.nights():
            written = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(night.time - days * 24 * 3600))
            night.path.rename(night.path.with_name(re.sub(r"\d+T\d+Z", written, night.path.name)))

    def file_of(self, name):
        """Returns the file of an object that has had only one content."""
        [path] = self.target.glob(f"docs/{name}~*")
        return path

    def objects_in_store(self):
        names = texts(succeeded(self.s3.get("/docs")), "Contents/Key")
        return {name: self.s3.get("/docs/" + name).body for name in names}

    def objects_in_copy(self, *args, **options):
        """Restores the copy into a directory, and returns the objects of the bucket."""
        directory = new_directory(self)
        self.offsite("restore", "--to", directory, *args, **options)
        return {key[1:]: body for key, body in tree_below(directory / "docs").items()}


class OpenCopyTest(CopyTest):
    """The store has neither TLS nor access keys, which makes each command much cheaper."""

    def start_store(self):
        return self.host.start_open_store().server.s3()
