"""What a PUT of 4 KiB costs with one replica: its disk space, and its time if it is synced and alone.

The stores and the load are those of `put-4K-c01` in peers/. MinIO is the program `minio` in PATH."""
import base64
import contextlib
import itertools
import os
import random
import shutil
import sys
import time
import zlib
from pathlib import Path

import means
from means import Failed, fetch
from rows import Row
from rows_s3 import ask, enable_s3

sys.path.append(os.path.join(means.HERE, "peers"))
import load as s3load  # noqa: E402
import measure  # noqa: E402
import stores  # noqa: E402
from servers import Failure  # noqa: E402

SIZE = 4096
INTENT_BYTES, RECORD_BYTES = 117, 189  # What a PUT appends to the index's log.
RATE_ROWS = ("small-put-minio", "small-put-syncs", "small-put-limit", "small-put-base")


def space_row(b):
    def kib_per_replica():
        headers = {"x-amz-checksum-crc32": base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()}
        for n in range(100):
            response = fetch("PUT", f"{store.s3}/bench/photos/{n}", data, headers)
            if response.status != 200:
                raise Failed(f"PUT: {response!r}")
        files = [path.stat() for path in Path(store.volumes[0].dir).glob("sv*/??/??/*")]
        blocks = [file.st_blocks for file in files if file.st_size == SIZE]
        return sum(blocks) / 2 / len(blocks)

    row = Row("small-put-space", "disk space of a replica of 4 KiB with a CRC32", "", 4.0, "KiB", "most")
    if not b.wants(row.name):
        return
    if means.file_system(b.root) != "ext4":
        b.row(row, need="TMPDIR is not on ext4")
        return
    data = os.urandom(SIZE)
    store = enable_s3(means.Store(b.folder("small-put-space"), volumes=1))
    try:
        store.start()
        ask("PUT", store.s3 + "/bench")
        b.row(row, kib_per_replica, turns=1)
    finally:
        store.stop(remove=False)


def sync_directory(path):
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    os.fsync(fd)
    os.close(fd)


def has_journal(folder):
    """Decides as volume/disk/disk.c does."""
    device = os.stat(folder).st_dev
    name = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve().name
    task = Path(f"/sys/fs/ext4/{name}/journal_task")
    return task.read_text()[:1].isdigit() if task.exists() else means.file_system(folder) == "xfs"


class BareSyncs:
    """Makes only the changes and the syncs that the promises need, in larder's order: the intent, the
    file, its final name, and the record. Without a journal, the parent of a new directory is synced too.
    Nothing is sent or hashed."""

    def __init__(self, folder):
        self.folder, self.names, self.data = folder, itertools.count(), os.urandom(SIZE)
        os.makedirs(folder + "/tmp")
        self.has_journal = has_journal(folder)
        for first in range(256):
            os.mkdir(f"{folder}/{first:02x}")

    def put(self, log):
        name = next(self.names)
        temp = f"{self.folder}/tmp/{name}"
        directory = f"{self.folder}/{random.randrange(256):02x}/{random.randrange(256):02x}"
        log.write(self.data[:INTENT_BYTES])
        os.fdatasync(log)
        fd = os.open(temp, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
        os.write(fd, self.data)
        os.fsync(fd)
        os.close(fd)
        is_new = not os.path.exists(directory)
        if is_new:
            os.mkdir(directory)
        os.rename(temp, f"{directory}/{name}")
        sync_directory(directory)
        if is_new and not self.has_journal:
            sync_directory(os.path.dirname(directory))
        log.write(self.data[:RECORD_BYTES])
        os.fdatasync(log)

    def rate(self, seconds):
        with open(self.folder + "/log", "ab", buffering=0) as log:
            began, count = time.monotonic(), 0
            while time.monotonic() - began < seconds:
                self.put(log)
                count += 1
            return count / (time.monotonic() - began)


def rate_rows(b, stack):
    binary, names = Path(b.folder("s3load")), itertools.count()
    s3load.build(binary)
    load = stack.enter_context(s3load.Load(binary, SIZE))

    def puts_at(kind, programs):
        store = stores.STORES[kind](Path(programs), Path(b.folder("small-put-" + kind)), False)
        stack.callback(store.stop)
        measure.start(store, load)

        def rate():
            try:
                result = load.run(store, {"Op": "put", "Name": f"lone{next(names)}", "Size": SIZE,
                                          "Keys": 10**6, "Seconds": b.seconds})
            except Failure as failure:
                raise Failed(str(failure)) from None
            return result["ops"] / result["seconds"]
        return rate

    def bare_syncs():
        return bare.rate(b.seconds)

    what, bare = "S3 PUT of 4 KiB, one client, one replica, synced", BareSyncs(b.folder("small-put-bare"))
    larder, program = puts_at("larder", means.BIN), shutil.which("minio")
    minio = puts_at("minio", os.path.dirname(program)) if program else None
    need = None if minio else "minio is not in PATH; see tests/bench/README.md"
    b.row(Row("small-put-minio", what, "MinIO", 1.0, "/s"), larder, minio, need=need)
    b.row(Row("small-put-syncs", what, "its syncs alone", None, "/s"), larder, bare_syncs)
    b.row(Row("small-put-limit", "the syncs of a PUT alone", "MinIO's whole PUT", None, "/s"),
          bare_syncs, minio, need=need)
    if b.base:
        b.row(Row("small-put-base", what, "the earlier build", 0.95, "/s"), larder, puts_at("base", b.base))


def all_rows(b):
    space_row(b)
    if not b.wants(*RATE_ROWS):
        return
    if not shutil.which("go"):
        b.row(Row(RATE_ROWS[0], "a lone PUT", "", None, ""), need="the load generator needs Go 1.27")
        return
    with contextlib.ExitStack() as stack:
        try:
            rate_rows(b, stack)
        except Failure as failure:
            row = Row(RATE_ROWS[0], "a lone PUT", "", None, "")
            row.notes.append("the setup failed")
            b.row(row, need=str(failure))
