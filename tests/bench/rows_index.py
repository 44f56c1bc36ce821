"""What the master's index costs a request: on a slow disk, after many deletes, with many volumes, and,
with FULL=1, with 10^8 keys. The indexes are written directly, and their objects do not exist."""
import contextlib
import itertools
import os
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

import means
from means import MIB, Failed, fetch, load
from rows import Row
from rows_cpu import process_cpu_seconds
from rows_s3 import ask, enable_s3
from slow_reads import SlowReads
from waiting import wait_for

ACCESS_MS, COLD_PER_SECOND = 7, 100
COMPACTION_SECONDS = 30
HUGE_KEYS = int(os.environ.get("BENCH_HUGE_KEYS") or 10**8)
seeds = itertools.count(1)  # Each run asks for other keys, because earlier ones may be cached.


def new_store(b, stack, name, *options, **arguments):
    store = means.Store(b.folder(name), **arguments)
    stack.callback(store.stop)
    store.master.argv += ["--audit-days", "0", *options]  # An audit would find that the objects are missing.
    return store


def random_reads(store, keys, clients, seconds, op="get", **options):
    return load(store.url, op, clients, seconds, keys=keys, order="random", check="none",
                seed=next(seeds), **options)


def cpu_per_request(b, store, keys, op="get"):
    """Returns the master's CPU time for a request, in microseconds."""
    before = process_cpu_seconds(store.master.pid)
    requests = random_reads(store, keys, 32, b.seconds, op)["operations"]
    return (process_cpu_seconds(store.master.pid) - before) / requests * 1e6


def slow_disk_row(b, stack):
    """Both masters have one event loop, which has to serve the cached and the uncached keys."""
    keys = 300_000
    slow, fast = (new_store(b, stack, name, "--threads", "1", "--cache", "8M", volumes=1)
                  for name in ("index-slow", "index-fast"))
    disk = SlowReads(os.path.join(slow.dir, "disk"))
    disk.apply_to(slow.master)
    for store in slow, fast:
        store.fill(keys)
        load(store.start().url, "get", 1, keys=100, count=100, check="none")
    disk.delay(ACCESS_MS)
    stack.callback(disk.delay, 0)
    results = {slow: [], fast: []}

    def cached_beside_uncached(store):
        with ThreadPoolExecutor(1) as pool:
            uncached = pool.submit(random_reads, store, keys, 8, b.seconds, rate=COLD_PER_SECOND)
            cached = random_reads(store, 100, 4, b.seconds)
        results[store].append((cached["latency_us"]["p99"], uncached.result()["latency_us"]["p50"]))
        return cached
    what = f"GET → 302 of cached keys beside {COLD_PER_SECOND} index reads a second, {ACCESS_MS} ms each"
    row = b.row(Row("index-slow-read", what, "beside fast reads", 0.9, "/s"),
                lambda: cached_beside_uncached(slow), lambda: cached_beside_uncached(fast))
    if row.a:
        (p99, uncached), (fast_p99, _) = results[slow][-1], results[fast][-1]
        row.notes.append(f"99th percentile: {p99:.0f} µs against {fast_p99:.0f} µs; "
                         f"an uncached key took {uncached / 1000:.1f} ms")


def list_buckets_ms(store):
    began = time.monotonic()
    if b"<Name>zebra</Name>" not in ask("GET", store.s3 + "/").body:
        raise Failed("ListBuckets left out a bucket")
    return (time.monotonic() - began) * 1000


def deletes_row(b, stack):
    """The keys are deleted through the master. Their bucket sorts right after the bucket markers."""
    keys = 1_000_000 if b.full else 200_000
    emptied, fresh = (enable_s3(new_store(b, stack, name, volumes=1))
                      for name in ("index-emptied", "index-fresh"))
    emptied.fill(keys)
    for store in emptied, fresh:
        ask("PUT", store.start().s3 + "/zebra")
    load(emptied.url, "delete", 128, keys=keys)
    began, first = time.monotonic(), list_buckets_ms(emptied)

    def median_ms(store):
        return statistics.median(list_buckets_ms(store) for _ in range(21))
    while time.monotonic() - began < COMPACTION_SECONDS and median_ms(emptied) > 2 * median_ms(fresh):
        time.sleep(0.5)
    waited = time.monotonic() - began
    row = b.row(Row("index-deletes", f"ListBuckets, at most {COMPACTION_SECONDS} s after {keys:,} deletes",
                    "in a new store", 2.0, "ms", "ratio most"),
                lambda: median_ms(emptied), lambda: median_ms(fresh))
    row.notes.append(f"measured after {waited:.0f} s; the first request took {first:.1f} ms")


def volumes_rows(b, stack):
    """The cache holds about an eighth of the keys."""
    keys = 200_000
    many, few = (new_store(b, stack, f"index-{count}-volumes", "--cache", "2M", volumes=count, subvolumes=1)
                 for count in (120, 12))
    for store in many, few:
        store.fill(keys)
        store.start()
    for name, what, count in ("cached", "cached keys", 1000), ("uncached", "mostly uncached keys", keys):
        b.row(Row("index-volumes-" + name, f"CPU time of GET → 302 with 120 volumes, {what}",
                  "with 12 volumes", 1.5, "µs", "ratio most"),
              lambda count=count: cpu_per_request(b, many, count),
              lambda count=count: cpu_per_request(b, few, count))


def seconds_until_ready(store):
    if store.master.running():
        store.master.stop(60)
    began = time.monotonic()
    store.master.start()
    wait_for("the master can write",
             lambda: fetch("GET", store.url + "/admin/ready").status == 200, within=600, every=0.01)
    return time.monotonic() - began


def huge_rows(b, stack):
    """The page cache holds both indexes only if the machine has enough memory."""
    huge, large = (new_store(b, stack, name) for name in ("index-huge", "index-large"))
    title, tenth = f"{HUGE_KEYS:,} keys", f"with {HUGE_KEYS // 10:,} keys"
    ready = Row("index-huge-ready", f"time until the master is ready, {title}", "", 5.0, "s", "most")
    need = b.space(HUGE_KEYS * 200 >> 30)
    if need:
        b.row(ready, need=need)
        return
    for store, keys in (huge, HUGE_KEYS), (large, HUGE_KEYS // 10):
        store.fill(keys, varied=True)
    for volume in huge.volumes:
        volume.start()
    large.start()
    b.start_clock()
    b.row(ready, lambda: seconds_until_ready(huge))
    if not huge.master.running():
        huge.master.start()
    began = time.monotonic()
    huge.wait_for_scans()
    ready.notes.append(f"the first count of the keys took {time.monotonic() - began:.0f} s")
    b.start_clock()
    for store in huge, large:  # The record cache is full before anything is measured.
        random_reads(store, store.filled, 32, None, count=min(store.filled, 3_000_000))
    # Only the smaller index fits in the default key filter, so the row for missing keys has no target.
    for name, op, target in ("302", "get", 1.25), ("404", "missing", None):
        b.row(Row("index-huge-" + name, f"CPU time of GET → {name}, {title}", tenth, target,
                  "µs", "ratio most"),
              lambda op=op: cpu_per_request(b, huge, huge.filled, op),
              lambda op=op: cpu_per_request(b, large, large.filled, op))
    millions = (huge.filled - large.filled) / 1e6
    row = b.row(Row("index-huge-memory", f"memory of the master for each further million keys, {title}", "",
                    None, "MiB", "most"),
                lambda: (huge.memory()[1] - large.memory()[1]) / millions, turns=1)
    row.notes.append(f"{huge.memory()[1]:.0f} MiB in all, and {large.memory()[1]:.0f} MiB {tenth}")
    b.row(Row("index-huge-disk", f"disk space of the index for each million keys, {title}", "", None,
              "MiB", "most"),
          lambda: sum(file.stat().st_size for file in os.scandir(huge.db)) / MIB / (huge.filled / 1e6),
          turns=1)


def all_rows(b):
    groups = [(slow_disk_row, ["index-slow-read"]), (deletes_row, ["index-deletes"]),
              (volumes_rows, ["index-volumes-cached", "index-volumes-uncached"])]
    if b.full:
        figures = "ready", "302", "404", "memory", "disk"
        groups.append((huge_rows, ["index-huge-" + figure for figure in figures]))
    for measure, names in groups:
        if b.wants(*names):
            with contextlib.ExitStack() as stack:
                measure(b, stack)
