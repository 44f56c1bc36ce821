"""What a night without changes costs `larder offsite` in reads, time, memory and space."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import time

import means
from means import MIB, Failed
from rows import Row
from rows_import import new_store

OBJECTS = int(os.environ.get("NIGHT_OBJECTS", "200000"))
FOLDER_OBJECTS, OLD_NIGHTS, LIMIT_SECONDS = min(1000, OBJECTS // 10), 30, 3600
LARDER = means.BIN + "/larder"


def peak_of_children(pid):
    """Returns the peak memory of the job's attempt in MiB. rclone is a grandchild."""
    try:
        child = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0]
        return int(pathlib.Path(f"/proc/{child}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024
    except (OSError, IndexError):
        return 0


class Copy:
    """A nightly copy of a store that has `objects` objects."""

    def __init__(self, store, objects):
        self.home, self.objects, self.peak = pathlib.Path(store.dir).resolve() / "home", objects, 0
        self.target, self.nights = self.home / "copy", self.home / "copy/@larder/nights"
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.home),
                            "LARDER_CONFIG_DIR": str(self.home), "LARDER_MASTER": store.url}
        self.home.mkdir()

        for folder in range(objects // FOLDER_OBJECTS):
            self.larder("bench", "--op", "put", "--size", "4K", "--keys", FOLDER_OBJECTS,
                        "--prefix", f"/photos/{folder}/IMG_")
        self.larder("offsite", "setup", self.target, "--local", "--nightly")

    def larder(self, *words):
        means.run([LARDER, *map(str, words)], LIMIT_SECONDS, self.environment)

    def seconds(self):
        """Runs a night, and removes it again."""
        began = time.monotonic()
        with subprocess.Popen([LARDER, "offsite", "run", "--once"], env=self.environment,
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as job:
            while job.poll() is None:
                self.peak = max(self.peak, peak_of_children(job.pid))
                if time.monotonic() > began + LIMIT_SECONDS:
                    job.kill()
                time.sleep(0.02)
        seconds = time.monotonic() - began

        if job.returncode:
            raise Failed(f"larder offsite run exited with {job.returncode}")
        shutil.rmtree(max(self.nights.iterdir()))
        os.sync()
        return seconds

    def seconds_with_old_nights(self):
        first, = self.nights.iterdir()
        times = (time.gmtime(time.time() - 43200 * age) for age in range(1, OLD_NIGHTS + 1))
        old = [self.nights / time.strftime("%Y-%m-%dT%H:%M:%SZ", at) for at in times]
        for night in old:
            means.run(["cp", "-al", str(first), str(night)], LIMIT_SECONDS)
        os.sync()

        seconds = self.seconds()
        for night in old:
            shutil.rmtree(night)
        os.sync()
        return seconds

    def percent_read(self):
        files = list(self.target.glob("photos/*/*"))
        for file in files:
            os.utime(file, ns=(0, file.stat().st_mtime_ns))

        self.seconds()
        count = sum(file.stat().st_atime > 0 for file in files)
        if not count:
            raise Failed("no file was read, or the file system keeps no access times")
        return 100 * count / len(files)

    def memory(self):
        self.seconds()
        return self.peak

    def space_per_million(self):
        """A night has its own directories and its own list."""
        night = min(self.nights.iterdir())
        own = [*(top for top, _, _ in os.walk(night)), *night.glob("@larder/*")]
        return sum(os.stat(path).st_blocks for path in own) * 512 / MIB * 1e6 / self.objects


@contextlib.contextmanager
def new_copy(b, objects):
    with new_store(b, f"night{objects}") as store:
        yield Copy(store, objects)


def all_rows(b):
    if not b.wants("night-reads", "night-growth", "night-history", "night-memory", "night-space"):
        return
    what = f"a night without changes, {OBJECTS:,} objects"
    reads = Row("night-reads", "data read by " + what, "", 5, "%", "most")
    if not shutil.which("rclone"):
        b.row(reads, need="rclone is missing")
        return

    with new_copy(b, OBJECTS // 10) as small, new_copy(b, OBJECTS) as large:
        rows = [
            (reads, large.percent_read),
            (Row("night-growth", "time of " + what, "a tenth of the objects", 12, "s", "ratio most"),
             large.seconds, small.seconds),
            (Row("night-history", f"time after {OLD_NIGHTS} more nights, {small.objects:,} objects",
                 "after one night", 1.2, "s", "ratio most"), small.seconds_with_old_nights, small.seconds),
            (Row("night-memory", "larder's peak memory in " + what, "", 64, "MiB", "most"), large.memory),
            (Row("night-space", "a night's space per million objects", "", None, "MiB", "most"),
             large.space_per_million)]
        for row, *sides in rows:
            b.start_clock()
            b.row(row, *sides, turns=None if row.is_ratio else 1, after=lambda: None)
