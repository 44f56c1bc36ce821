"""What a night without changes costs `larder offsite` in reads, time, memory and space.

NIGHT_OBJECTS sets the number of objects. The CPU time excludes the store's. `night-reads` needs a file system
with access times. The `night-base` rows build 1.7.0, unless NIGHT_BASE names the directory of its programs.
"""

import collections
import contextlib
import datetime
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time

import means
from means import MIB, Failed
from rows import Row
from rows_import import new_store

OBJECTS = int(os.environ.get("NIGHT_OBJECTS", "200000"))
FOLDER_OBJECTS, LIMIT_SECONDS = min(1000, OBJECTS // 10), 3600
LARDER = means.BIN + "/larder"
LAST_MIRROR = "92c5e61c"  # This is 1.7.0, the last release whose copy is a mirror.

Usage = collections.namedtuple("Usage", "seconds cpu_seconds peak_mib")


def largest_peak(pid):
    """Returns the highest peak memory of a process and its descendants, in MiB."""
    try:
        peak = int(pathlib.Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    except (OSError, IndexError):
        return 0
    return max([peak, *map(largest_peak, children)])


def watch(argv, environment):
    """Runs a command, and returns its usage, which includes that of its children."""
    began, peak = time.monotonic(), 0
    with tempfile.TemporaryFile() as errors:
        process = subprocess.Popen(argv, env=environment, stdin=subprocess.DEVNULL,
                                   stdout=subprocess.DEVNULL, stderr=errors)
        while not (ending := os.wait4(process.pid, os.WNOHANG))[0]:
            peak = max(peak, largest_peak(process.pid))
            if time.monotonic() > began + LIMIT_SECONDS:
                process.kill()
            time.sleep(0.01)

        _, status, usage = ending
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode:
            errors.seek(0)
            raise Failed(f"exit status {process.returncode}: {errors.read().decode(errors='replace')}")
    return Usage(time.monotonic() - began, usage.ru_utime + usage.ru_stime, peak)


def new_home(home, store):
    """Returns the environment of a new machine that uses the store."""
    home.mkdir()
    return {"PATH": os.environ["PATH"], "HOME": str(home), "LARDER_CONFIG_DIR": str(home),
            "LARDER_MASTER": store.url}


class Copy:
    """A nightly copy of a store, which the `larder` among the store's programs makes."""

    def __init__(self, store, objects):
        home = pathlib.Path(store.dir).resolve() / "home"
        self.larder, self.objects, self.target = store.programs + "/larder", objects, home / "copy"
        self.environment = new_home(home, store)
        self.last = None

        for folder in range(objects // FOLDER_OBJECTS):
            means.load(store.url, "put", 16, size="4K", keys=FOLDER_OBJECTS, prefix=f"/photos/{folder}/IMG_")
        watch([self.larder, "offsite", "setup", self.target, "--local", "--nightly"], self.environment)

    def backdate_lists(self):
        """Makes the lists a day older, because only a day's first night checks some of the files."""
        for path in list(self.target.glob("@larder/lists/*.gz")):
            stamp = re.search(r"\d{8}T", path.name)[0]
            earlier = datetime.datetime.strptime(stamp, "%Y%m%dT") - datetime.timedelta(days=1)
            path.rename(path.with_name(path.name.replace(stamp, earlier.strftime("%Y%m%dT"))))

    def night(self):
        self.backdate_lists()
        os.sync()
        self.last = watch([self.larder, "offsite", "run", "--once"], self.environment)
        return self.last

    def peak_mib(self):
        return (self.last or self.night()).peak_mib

    def percent_read(self):
        files = list(self.target.glob("photos/*/*"))
        for file in files:
            os.utime(file, ns=(0, file.stat().st_mtime_ns))

        self.night()
        count = sum(file.stat().st_atime > 0 for file in files)
        if not count:
            raise Failed("no file was read, or the file system keeps no access times")
        return 100 * count / len(files)

    def space_per_million(self):
        return max(self.target.glob("@larder/lists/*")).stat().st_size / MIB * 1e6 / self.objects


@contextlib.contextmanager
def new_copy(b, name, objects, programs=means.BIN):
    with new_store(b, name, programs) as store:
        yield Copy(store, objects)


def measure(b, row, *sides):
    b.start_clock()
    b.row(row, *sides, turns=None if row.is_ratio else 1, after=lambda: None)


def growth_rows(b, copy, what):
    if not b.wants("night-growth", "night-object-memory"):
        return

    with new_copy(b, "night-tenth", OBJECTS // 10) as tenth:
        measure(b, Row("night-growth", "time of " + what, "a tenth of the objects", 12, "s", "ratio most"),
                lambda: copy.night().seconds, lambda: tenth.night().seconds)
        measure(b, Row("night-object-memory", "its peak memory per further object", "", 100, "bytes", "most"),
                lambda: (copy.peak_mib() - tenth.peak_mib()) * MIB / (copy.objects - tenth.objects))


def find_mirror_programs():
    if not shutil.which("rclone"):
        raise Failed("1.7.0 needs rclone, which is missing (tools/deps.sh bench)")
    return os.environ.get("NIGHT_BASE") or means.run(
        [means.ROOT + "/tools/internal/build-commit.sh", LAST_MIRROR], LIMIT_SECONDS).decode().strip()


def mirror_rows(b, copy, what):
    cpu = Row("night-base-cpu", "CPU time of " + what, "1.7.0", 0.25, "s", "ratio most")
    memory = Row("night-base-memory", "peak memory of its largest process", "1.7.0", 1.0, "MiB", "ratio most")
    if not b.wants(cpu.name, memory.name):
        return

    try:
        programs = find_mirror_programs()
    except Failed as failure:
        for row in cpu, memory:
            b.row(row, need=str(failure))
        return

    with new_copy(b, "night-mirror", OBJECTS, programs) as mirror:
        measure(b, cpu, lambda: copy.night().cpu_seconds, lambda: mirror.night().cpu_seconds)
        b.row(memory, copy.peak_mib, mirror.peak_mib, turns=1, after=lambda: None)


def all_rows(b):
    if not b.wants("night-reads", "night-space", "night-growth", "night-object-memory", "night-base-cpu",
                   "night-base-memory"):
        return

    what = f"a night without changes, {OBJECTS:,} objects"
    with new_copy(b, "night", OBJECTS) as copy:
        measure(b, Row("night-reads", "data read by " + what, "", 5, "%", "most"), copy.percent_read)
        measure(b, Row("night-space", "a night's space per million objects", "", None, "MiB", "most"),
                copy.space_per_million)
        growth_rows(b, copy, what)
        mirror_rows(b, copy, what)
