"""Measures the rows on one new store."""
import contextlib
import os
import shutil
import time

from servers import KIB, Failure, retry, run
from workload import exactly


def start(store, load):
    store.directory.mkdir()
    store.start()
    store.check()
    if not store.creates_bucket:
        retry("the bucket", 40, lambda: load.run(store, {"Op": "bucket", "Max": 1, "Timeout": 10}))
    retry("all disks", 60, lambda: store.require_all_disks(load), pause=1)
    for clients in (1, 8, 32):  # SeaweedFS responds to some of its first PUTs with 500.
        job = {"Op": "put", "Name": f"warm{clients}", "Size": 4 * KIB, "Clients": clients, "Timeout": 20}
        retry("the first PUTs", 40, lambda job=job, n=clients: load.run(store, job | exactly(n)))
    store.sync()


def measure_idle(store, seconds):
    time.sleep(seconds)  # The work that follows the start and the first writes does not count.
    before = store.cpu_seconds()
    time.sleep(seconds)
    return {"cpu": store.cpu_seconds() - before, "seconds": seconds}


def measure_row(store, load, row):
    if row.job["Op"] == "idle":
        return measure_idle(store, row.job["Seconds"])
    if row.before:
        load.run(store, row.before)
    if row.cold:
        store.evict()
    cpu_before = store.cpu_seconds()
    result = load.run(store, row.job)
    if row.job["Op"] in ("put", "multipart", "copy", "delete"):
        store.settle()
    result["cpu"] = store.cpu_seconds() - cpu_before
    if row.check:
        load.run(store, row.check)
    return result


def measure_store(store, load, rows, logs):
    """Returns the result of each row by its name, and under "store" the peak memory or a general error."""
    results = {}
    try:
        start(store, load)
        for row in rows:
            try:
                results[row.name] = measure_row(store, load, row)
            except Failure as error:
                results[row.name] = {"error": str(error)}
        store.check()
        results["store"] = {"memory": store.peak_memory()}
    except (Failure, OSError) as error:
        results = {"store": {"error": str(error)}}  # The rates of a store that misbehaved do not count.
    finally:
        store.stop()
        for log in store.directory.glob("*.log"):
            shutil.copy(log, logs / f"{store.directory.name}-{log.name}")
    return results


@contextlib.contextmanager
def xfs(directory):
    """Mounts a new XFS file system on a loop device at `directory`."""
    if os.getuid() != 0 or not shutil.which("mkfs.xfs"):
        raise Failure("they need root and mkfs.xfs")
    image = directory.with_suffix(".image")
    directory.mkdir()
    with open(image, "wb") as file:
        file.truncate(32 << 30)
    run("mkfs.xfs", "-q", "-m", "reflink=1", image, timeout=120)
    run("mount", "-o", "loop", image, directory)
    try:
        yield
    finally:
        # The children of a killed server keep their files open for a moment.
        retry("the unmount", 30, lambda: run("umount", directory, timeout=300))
        image.unlink()
