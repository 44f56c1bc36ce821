"""The times of a first off-site copy and of its restore, against restic's for the same files.

restic reads and writes a directory, whereas larder reads and writes a store with one replica. The restored
store syncs each write, as a user's does, and each time includes a final sync. OFFSITE_SMALL and OFFSITE_LARGE
set the numbers of objects.
"""

import os
import pathlib
import shutil
import time

import means
from means import MIB
from rows import Row
from rows_import import new_store
from rows_nights import LARDER, LIMIT_SECONDS, new_home, watch

SMALL_OBJECTS = int(os.environ.get("OFFSITE_SMALL", "100000"))
LARGE_OBJECTS = int(os.environ.get("OFFSITE_LARGE", "16"))
SMALL_SIZE, LARGE_SIZE = 4096, 128 * MIB


def seconds_until_synced(argv, environment):
    """Returns the time of a command, and its usage."""
    os.sync()
    began = time.monotonic()
    usage = watch(argv, environment)
    os.sync()
    return time.monotonic() - began, usage


class Contest:
    """A directory of random files, a store with the same objects, and each program's last copy."""

    def __init__(self, b, store, count, size):
        self.b, self.store, self.top = b, store, pathlib.Path(store.dir).resolve()
        self.files, self.turn, self.peak_mib = self.top / "files", 0, 0
        self.copy = self.repository = None

        for number in range(count):
            folder = self.files / str(number // 1000)
            folder.mkdir(parents=True, exist_ok=True)
            (folder / f"{number}.jpg").write_bytes(os.urandom(size))
        means.run([LARDER, "-m", store.url, "put", "-r", str(self.files), "photos/"], LIMIT_SECONDS)

    def new_folder(self):
        """No turn deletes its files, because that would make the next turn slow; see means.py."""
        self.turn += 1
        return self.top / f"turn{self.turn}"

    def larder_copy(self):
        self.copy = self.new_folder()
        environment = new_home(self.new_folder(), self.store)
        argv = [LARDER, "offsite", "setup", self.copy, "--local", "--nightly", "--name", self.copy.name]
        return seconds_until_synced(argv, environment)[0]

    def larder_restore(self):
        if not self.copy:
            self.larder_copy()

        with new_store(self.b, "offsite-restored", sync="full") as empty:
            argv = [LARDER, "offsite", "restore", "--local", "--yes", "--from", self.copy]
            seconds, usage = seconds_until_synced(argv, new_home(self.new_folder(), empty))
        self.peak_mib = max(self.peak_mib, usage.peak_mib)
        return seconds

    def restore_memory(self):
        if not self.peak_mib:
            self.larder_restore()
        return self.peak_mib

    def restic(self, *words):
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.top), "RESTIC_PASSWORD": "bench"}
        return seconds_until_synced(["restic", "--repo", self.repository, *words], environment)[0]

    def restic_copy(self):
        self.repository = self.new_folder()
        self.restic("init")
        return self.restic("backup", self.files)

    def restic_restore(self):
        if not self.repository:
            self.restic_copy()
        return self.restic("restore", "latest", "--target", self.new_folder())


def compare(b, name, count, size, what):
    copy = Row("offsite-copy-" + name, "time of a first copy of " + what, "restic backup", 1.0, "s",
               "ratio most")
    restore = Row("offsite-restore-" + name, "time of a restore of " + what, "restic restore", 1.0, "s",
                  "ratio most")
    memory = Row("offsite-memory-" + name, "peak memory of that restore", "", 64, "MiB", "most")
    if not b.wants(copy.name, restore.name, memory.name):
        return

    # Besides the files and the store, each turn keeps two copies and restic's restored files.
    need = b.space((3 + 3 * b.turns) * count * size / (1 << 30))
    if need or not shutil.which("restic"):
        for row in copy, restore, memory:
            b.row(row, need=need or "restic is missing (tools/deps.sh bench)")
        return

    with new_store(b, "offsite-" + name) as store:
        contest = Contest(b, store, count, size)
        for row, *sides in [(copy, contest.larder_copy, contest.restic_copy),
                            (restore, contest.larder_restore, contest.restic_restore),
                            (memory, contest.restore_memory)]:
            b.start_clock()
            b.row(row, *sides, turns=None if row.is_ratio else 1, after=lambda: None)


def all_rows(b):
    compare(b, "small", SMALL_OBJECTS, SMALL_SIZE, f"{SMALL_OBJECTS:,} objects of 4 KiB")
    compare(b, "large", LARGE_OBJECTS, LARGE_SIZE, f"{LARGE_OBJECTS:,} objects of 128 MiB")
