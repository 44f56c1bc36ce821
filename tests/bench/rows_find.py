"""The speed of `larder find` against `mc find` on MinIO, and its time and memory for ten times the objects.

Neither store is filled with PUTs, which would take many minutes. larder's search reads only the index, so
its objects have no files. MinIO keeps a small object in one file that does not contain the object's name,
so hard links to a real object's file make the other objects. That favours MinIO, which caches less."""
import contextlib
import os
import subprocess
import sys
import time
import unittest

import means
from means import Failed
from rows import Row

sys.path.append(os.path.join(os.path.dirname(means.HERE), "clients", "support"))
from real_minio import Minio  # noqa: E402

OBJECTS = 100000
PATTERN, MATCHES_ONE_IN = "*777", 1000
LINKS_PER_FILE = 50000  # ext4 allows 65,000.


@contextlib.contextmanager
def filled_store(b, objects):
    store = means.Store(b.folder(f"find{objects}"), volumes=1, subvolumes=1)
    try:
        store.fill(objects, varied=True)
        yield store.start()
    finally:
        store.stop()


def fill_minio(minio):
    bucket = minio.drives[0] + "/bench"
    minio.s3.put("/bench", b"")
    for first in range(0, OBJECTS, LINKS_PER_FILE):
        minio.s3.put(f"/bench/{first:010}", b"x")
        for number in range(first + 1, min(first + LINKS_PER_FILE, OBJECTS)):
            os.mkdir(f"{bucket}/{number:010}")
            os.link(f"{bucket}/{first:010}/xl.meta", f"{bucket}/{number:010}/xl.meta")


def seconds_of(search, objects):
    began = time.monotonic()
    found = len(search().splitlines())
    if found != objects // MATCHES_ONE_IN:
        raise Failed(f"a search of {objects} objects found {found}")
    return time.monotonic() - began


def command(store, *options):
    return [means.BIN + "/larder", "-m", store.url, "find", "bench/", *options]


def larder_seconds(store):
    return seconds_of(lambda: means.run(command(store, "--name", PATTERN), 600), store.filled)


def peak_memory(store):
    """Returns MiB. It reads /proc, because a child's ru_maxrss includes the memory of Python."""
    with subprocess.Popen(command(store, "--largest", "10000", "-s"), stdout=subprocess.PIPE) as process:
        process.stdout.read(1)  # The scan is over, and the full pipe keeps the process alive.
        with open(f"/proc/{process.pid}/status") as status:
            peaks = [int(line.split()[1]) for line in status if line.startswith("VmHWM")]
        process.stdout.read()
    if process.returncode or not peaks:
        raise Failed(f"larder find exited early, or with {process.returncode}")
    return peaks[0] / 1024


def minio_row(b, store):
    def minio_rate():
        return OBJECTS / seconds_of(lambda: minio.mc("find", "store/bench", "--name", PATTERN), OBJECTS)

    row = Row("find-minio", f"larder find among {OBJECTS:,} objects", "mc find on MinIO", 20.0, "/s")
    owner = unittest.TestCase()
    try:
        minio = Minio(owner)
        fill_minio(minio)
        b.row(row, lambda: OBJECTS / larder_seconds(store), minio_rate, after=lambda: None)
    except unittest.SkipTest as reason:
        b.row(row, need=str(reason))
    finally:
        owner.doCleanups()


def growth_rows(b, small):
    with filled_store(b, 10 * OBJECTS) as large:
        b.row(Row("find-growth", f"larder find among {large.filled:,} objects", f"among {OBJECTS:,}", 12.0,
                  "s", "ratio most"), lambda: larder_seconds(large), lambda: larder_seconds(small),
              after=lambda: None)
        b.row(Row("find-memory", f"peak memory of larder find --largest 10000 among {large.filled:,} objects",
                  "", 32.0, "MiB", "most"), lambda: peak_memory(large), turns=1)


def all_rows(b):
    if not b.wants("find-minio", "find-growth", "find-memory"):
        return
    with filled_store(b, OBJECTS) as store:
        if b.wants("find-growth", "find-memory"):
            growth_rows(b, store)
        if b.wants("find-minio"):
            minio_row(b, store)
