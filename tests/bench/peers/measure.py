"""Measures the rows on one new store."""
import contextlib
import os
import shutil

import usage
from clients import source_of, upload
from servers import KIB, Failure, retry, run
from workload import LEAST_WRITE_RATE, exactly

# By default, ext4 would initialize its inode tables in the background, during the rows.
MKFS_OPTIONS = {"xfs": ["-m", "reflink=1"], "ext4": ["-E", "lazy_itable_init=0,lazy_journal_init=0"]}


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


def stop(store, logs):
    store.stop()
    for log in store.directory.glob("*.log"):
        shutil.copy(log, logs / f"{store.directory.name}-{log.name}")


def require_progress(writers, result):
    rate = result["ops"] / result["seconds"]
    if rate < LEAST_WRITE_RATE * writers:
        raise Failure(f"the writers made only {rate:.1f} PUTs per second")


def measure_upload(store, load, job, source):
    """Runs a job on a cluster, and waits for the work that the cluster has postponed."""
    read_before, written_before = store.disk_bytes()
    result = upload(store, job, source) if source else load.run(store, job)
    read_at_response, _ = store.disk_bytes()
    cpu_at_response = store.cpu_seconds()

    retry("the late MD5s", 600, store.require_md5s, pause=0.5)
    store.settle()
    read, written = store.disk_bytes()
    return result | {"written": written - written_before, "read": read_at_response - read_before,
                     "late_read": read - read_at_response, "late_cpu": store.cpu_seconds() - cpu_at_response}


def measure_row(store, load, row):
    if row.flush_ms:
        store.delay_flushes(*row.flush_ms)
    if row.fill:
        load.run(store, row.fill)
        store.settle()
    if row.before:
        load.run(store, row.before)
    if row.coded:
        store.encode(row.job["Keys"], row.job["Size"])
        load.run(store, row.job | {"Range": 64 * KIB})  # The restarted servers connect on demand.
        store.settle()
    if row.cold:
        store.evict()
    source = source_of(store, row.job) if "Client" in row.job else None
    with usage.watch_memory(store.machine_pids()) as peaks:
        cpu_before = store.cpu_seconds()
        if row.counts_calls:
            result = usage.syscall_counter()(store.pids(), lambda: load.run(store, row.job))
        elif row.counts_bytes:
            result = measure_upload(store, load, row.job, source)
        else:
            result = load.run(store, row.job)
        writes = row.job["Op"] in ("put", "multipart", "copy", "delete", "delete-one") or "Beside" in row.job
        if writes and not row.counts_bytes:
            store.settle()
        result["cpu"] = store.cpu_seconds() - cpu_before
    result["machine_memory"] = peaks
    if "Beside" in row.job:
        require_progress(row.job["Beside"]["Clients"], result["beside"])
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
        peaks = [max(peaks) for peaks in zip(*(r["machine_memory"] for r in results.values()
                                               if "machine_memory" in r))]
        results["store"] = ({"machine_memory": peaks} if store.machine_pids()
                            else {"memory": store.peak_memory()})
    except (Failure, OSError) as error:
        results = {"store": {"error": str(error)}}  # The rates of a store that misbehaved do not count.
    finally:
        stop(store, logs)
    return results


@contextlib.contextmanager
def loop_disk(directory, file_system="xfs"):
    """Mounts a new file system on a loop device at `directory`."""
    if os.getuid() != 0 or not shutil.which(f"mkfs.{file_system}"):
        raise Failure(f"they need root and mkfs.{file_system}")
    image = directory.with_suffix(".image")
    directory.mkdir()
    with open(image, "wb") as file:
        file.truncate(32 << 30)
    run(f"mkfs.{file_system}", "-q", *MKFS_OPTIONS[file_system], image, timeout=120)
    run("mount", "-o", "loop", image, directory)
    try:
        yield
    finally:
        # The children of a killed server keep their files open for a moment.
        retry("the unmount", 30, lambda: run("umount", directory, timeout=300))
        image.unlink()
