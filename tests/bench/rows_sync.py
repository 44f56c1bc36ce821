"""Compares a repeated `larder sync`, which finds nothing to upload, with `mc mirror` on MinIO.

Both stores keep one copy. larder compares MD5s, whereas mc compares no checksums."""
import os
import sys
import time
import unittest
from pathlib import Path

import means
from means import MIB, Failed
from rows import Row

sys.path.append(os.path.join(os.path.dirname(means.HERE), "clients", "support"))
from real_minio import Minio  # noqa: E402

SETTLING_SECONDS = 3  # larder does not remember the MD5 of a file that has just changed.
FILES_PER_FOLDER = 100


def make_tree(top, count, size):
    for number in range(count):
        file = Path(top, str(number // FILES_PER_FOLDER), str(number))
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(os.urandom(size))
    time.sleep(SETTLING_SECONDS)


def seconds_of(sync, top):
    began = time.monotonic()
    output = sync()
    seconds = time.monotonic() - began

    if Path(top).name + "/0/0" in output:
        raise Failed("the repeated sync uploaded a file")
    return seconds


def measure(b, row, count, size):
    def sync():
        argv = [means.BIN + "/larder", "-m", store.url, "sync", top, f"bench/{row.name}/"]
        return means.run(argv, 600, os.environ | {"XDG_CACHE_HOME": store.dir}).decode()

    def mirror():
        return minio.mc("mirror", "--quiet", top, f"store/bench/{row.name}")

    top = b.folder(row.name)
    store = means.Store(top + "-store", volumes=1, subvolumes=1)
    owner = unittest.TestCase()
    try:
        minio = Minio(owner)
        minio.mc("mb", "store/bench")
        store.start()
        make_tree(top, count, size)
        sync()
        mirror()

        b.start_clock()
        b.row(row, lambda: seconds_of(sync, top), lambda: seconds_of(mirror, top))
    except unittest.SkipTest as reason:
        b.row(row, need=str(reason))
    finally:
        owner.doCleanups()
        store.stop()


def all_rows(b):
    large = Row("tool-sync-large", "a repeated `larder sync` of 512 MiB in 16 files", "mc mirror on MinIO",
                1.0, "s", "ratio most")
    small = Row("tool-sync-small", "a repeated `larder sync` of 3,000 files of 4 KiB", "mc mirror on MinIO",
                0.5, "s", "ratio most")
    if b.wants(large.name):
        measure(b, large, count=16, size=32 * MIB)
    if b.wants(small.name):
        measure(b, small, count=3000, size=4096)
