"""Long downloads through S3 from disks with latency (disk_stores.py). Nothing is in the page cache when a
measurement begins.

The `paused-` rows check that a download keeps its rate. The `hard-` rows compare larder with MinIO, or with
an earlier build, on four hard disks. larder keeps three replicas, and MinIO two data and two parity
fragments."""
import contextlib
import os
import random
import shutil
import statistics
import sys
import time
from functools import partial
from pathlib import Path

import disk_stores
import hard_disks
import means
from disk_stores import Download, Larder, Minio, object_path
from means import MIB, Failed
from rows import Row

sys.path.append(os.path.join(means.HERE, "peers"))
import load as s3load  # noqa: E402
import switch  # noqa: E402
from servers import Failure, retry  # noqa: E402
from workload import exactly  # noqa: E402
from waiting import wait_for  # noqa: E402

LINK_RATE = 110  # MiB per second, which is what Gigabit Ethernet carries
LATENCY = {"access_ms": 5, "parallel": True}
FILM_MIB = 400
OBJECTS, OBJECT_MIB = 8, 96
PARTS, PART_MIB = 48, 8
SEEKS = 20


def upload(load, store, name, mebibytes, count=1, operation="put"):
    job = {"Op": operation, "Name": name, "Size": mebibytes * MIB, "Keys": count, "Clients": min(count, 2)}
    load.run(store, job | exactly(count) | {"Timeout": 600})


# --- Pauses ---

def quarters(store, pause_seconds):
    """Returns the rate of each quarter of a download, which pauses after the first."""
    store.evict()
    with Download(store, object_path("film", 0)) as download:
        first = download.read(FILM_MIB // 4, LINK_RATE)
        time.sleep(pause_seconds)
        return [first] + [download.read(FILM_MIB // 4, LINK_RATE) for _ in range(3)]


def convert(store):
    def is_coded():
        store.command("rebalance")
        files = [file for disk in store.all_disks() for file in disk.glob("larder/**/??/??/*")]
        return all(file.stat().st_size < FILM_MIB * MIB for file in files)
    wait_for("only fragments are left", is_coded, within=300, every=1)


def paused_row(b, row, network, load):
    is_coded = row.name == "paused-coded"
    disks, options = (6, ["--erasure", "4+2"]) if is_coded else (1, [])
    with disk_stores.running(Larder, means.BIN, b.folder(row.name), network, load, disks, options=options,
                             disk_options=LATENCY) as store:
        upload(load, store, "film", FILM_MIB)
        if is_coded:
            convert(store)
        rates = []

        def later_rate():
            rates[:] = quarters(store, 0 if is_coded else 2)
            return rates[3] if is_coded else statistics.harmonic_mean(rates[1:])

        b.start_clock()
        b.row(row, later_rate, lambda: rates[0], after=lambda: None)


# --- Hard disks ---

def read_job(objects):
    return {"Op": "get", "Name": "long", "Size": OBJECT_MIB * MIB, "Keys": objects}


def whole_objects(count, clients, store, load, **more):
    result = load.run(store, read_job(count) | exactly(count) | {"Clients": clients} | more)
    return count * OBJECT_MIB / result["seconds"]


def parts(clients, store, load):
    """Reads ranges of the AWS CLI's size, at random offsets."""
    job = read_job(OBJECTS) | exactly(PARTS) | {"Clients": clients, "Range": PART_MIB * MIB}
    return PARTS * PART_MIB / load.run(store, job)["seconds"]


one_by_one = partial(whole_objects, 2, 1)


def after_a_preview(store, load):
    """larder reads an object through the page cache if its first block is there."""
    for number in range(2):
        with Download(store, object_path("long", number), f"0-{MIB - 1}") as download:
            download.read(1)
    return one_by_one(store, load)


def seek_ms(store, _load):
    """A player requests the rest of the object, fills its buffer, and disconnects to seek again."""
    times, rng = [], random.Random(1)
    for _ in range(SEEKS):
        path, offset = object_path("long", rng.randrange(2)), rng.randrange((OBJECT_MIB - 2) * MIB)
        began = time.monotonic()
        with Download(store, path, f"{offset}-") as download:
            download.read(2)
        times.append(1000 * (time.monotonic() - began))
    return statistics.mean(times)


def beside_an_upload(store, load):
    writes = {"Op": "put", "Name": "beside", "Size": OBJECT_MIB * MIB, "Keys": 4, "Max": 4}
    return one_by_one(store, load, Beside=writes)


def beside_the_md5(store, load):
    """larder reads a multipart object once more after its upload, and MinIO does not."""
    upload(load, store, "parts", 2 * OBJECT_MIB, operation="multipart")
    store.evict()
    rate = one_by_one(store, load)
    retry("the MD5", 120, store.require_md5s, pause=0.5)
    return rate


def beside_a_scrub(store, load):
    """MinIO runs no scrub."""
    if isinstance(store, Minio):
        return one_by_one(store, load)

    store.command("scrub", "--volumes-only", "--no-wait")
    rate = one_by_one(store, load)
    store.command("scrub", "--volumes-only", "--wait")
    return rate


WORKLOADS = {
    "hard-get-one": ("one download at a time", one_by_one),
    "hard-get-eight": ("eight downloads at once", partial(whole_objects, OBJECTS, OBJECTS)),
    "hard-get-parts": ("ranges of 8 MiB, ten at once", partial(parts, 10)),
    "hard-get-many": ("ranges of 8 MiB, 32 at once", partial(parts, 32)),
    "hard-get-previewed": ("a download whose first MiB was read before", after_a_preview),
    "hard-get-seek": ("a player's wait for 2 MiB after a seek", seek_ms),
    "hard-get-upload": ("a download beside an upload", beside_an_upload),
    "hard-get-md5": ("a download right after a multipart upload", beside_the_md5),
    "hard-get-scrub": ("a download beside a forced scrub", beside_a_scrub),
}


def measure_cold(workload, store, load):
    try:
        store.evict()
        return workload(store, load)
    except Failure as failure:
        raise Failed(str(failure)) from None


def hard_rows(b, rows, network, load):
    other = (Larder, b.base) if b.base else (Minio, os.path.dirname(shutil.which("minio")))
    with contextlib.ExitStack() as stack:
        stores = [stack.enter_context(disk_stores.running(*build, b.folder(f"hard{n}"), network, load, 4))
                  for n, build in enumerate([(Larder, means.BIN), other])]
        for store in stores:
            upload(load, store, "long", OBJECT_MIB, OBJECTS)

        for row in rows:
            sides = [partial(measure_cold, WORKLOADS[row.name][1], store, load) for store in stores]
            b.start_clock()
            b.row(row, *sides, after=lambda: None)


# --- The rows ---

def measure_rows(b, rows, measure, need=None):
    """Calls measure(network, load), or reports why the rows cannot be measured."""
    if not b.wants(*(row.name for row in rows)):
        return

    need = need or switch.missing() or hard_disks.missing() or b.space(12)
    try:
        if not need:
            binary = Path(b.folder("s3load"))
            s3load.build(binary)
            with switch.Switch() as network, s3load.Load(binary, FILM_MIB * MIB) as load:
                measure(network, load)
    except (Failure, Failed, OSError) as failure:
        need = str(failure)
        for row in rows:
            row.notes.append(f"the setup failed: {failure}")

    for row in rows:
        if row not in b.rows:
            b.row(row, need=need)


def hard_row(name, against):
    what = WORKLOADS[name][0] + ", on four hard disks"
    if name == "hard-get-seek":
        return Row(name, what, against, 1.1, "ms", "ratio most")
    targets = {"hard-get-one": 1.3, "hard-get-eight": 1, "hard-get-upload": 1, "hard-get-scrub": None}
    return Row(name, what, against, targets.get(name, 0.9), "MiB/s")


def all_rows(b):
    how = f"of {FILM_MIB} MiB at up to {LINK_RATE} MiB/s, from disks with 5 ms of latency"
    for row in (Row("paused-replica", f"a download {how}, after a pause of 2 s", "before it", 0.95, "MiB/s"),
                Row("paused-coded", f"the last quarter {how}, with 4+2", "the first", 0.95, "MiB/s")):
        measure_rows(b, [row], partial(paused_row, b, row))

    rows = [hard_row(name, "the earlier build" if b.base else "MinIO") for name in WORKLOADS]
    need = None if b.base or shutil.which("minio") else "minio is not in PATH; see tests/bench/README.md"
    measure_rows(b, rows, partial(hard_rows, b, rows), need)
