"""Compares the CPU time per operation of this build with that of an earlier build (BASE=).

Each row starts a new store for each build. In every turn, both stores receive the same number of
operations on the same keys from this build's load generator.

The servers' user and system time counts from idle to idle, so it includes background work. A row passes if
the median of its turns' ratios is within its limit. The `cpu12-` rows use 12 volumes instead of three, which
makes the master's batches smaller. Only the `cpu-synced-` rows sync; see parent_directory() for the others.
"""
import ctypes
import json
import math
import os
import re
import shutil
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import means
from means import MIB, Failed, fetch, load
from rows import Row
from rows_s3 import SIGNED, ask, enable_s3
from waiting import wait_for

SIZES = {"1K": 1024, "4K": 4096, "1M": MIB, "64M": 64 * MIB}
# The read rows cycle through this many objects.
READ_KEYS = {"1K": 100, "4K": 10000, "1M": 16, "64M": 1}
# A volume server may verify a copy's MD5 on the first read, and a GET can go to any of the three
# copies. The warm-up reads each object this many times so that it almost certainly reaches them all.
WARM_UP_READS = 20
WRITES = ("put", "overwrite", "delete")
DOWNLOADS = ("s3-get", "get-follow")
TITLES = {"put": "PUT", "overwrite": "overwrite", "delete": "DELETE", "s3-get": "S3 GET",
          "get-follow": "native GET",
          "redirect": "GET → 302", "signed-head": "signed S3 HEAD", "signed-get": "signed S3 GET"}
# The clients of the signed- rows are divided among these accounts.
ACCOUNTS = [{"LARDER_ACCESS_KEY": f"user{n}", "LARDER_SECRET_KEY": f"the-secret-of-user-{n}"}
            for n in range(4)]
# Against any other build than those with limits of their own, a row may be this much worse.
TOLERANCE = 1.05
TMPFS = "/dev/shm"

# A store is idle if it uses less than this share of one core during one window. Health checks alone
# take about 2% with 12 volumes.
IDLE_SHARE, IDLE_WINDOW_SECONDS = 0.05, 0.03


class Workload(NamedTuple):
    name: str
    op: str
    size: str
    clients: int
    count: int  # This is the number of operations per turn with BENCH_SECONDS=1.
    limits: dict  # The limits against particular commits. None means that there is no limit.
    sync: str = "none"


# d0d497b has neither libcurl nor block checksums, so it needs limits of its own.
# Client counts have two digits so that no row name is a prefix of another.
WORKLOADS = [
    Workload("put-1K-c01", "put", "1K", 1, 500, {"d0d497b": 1.3}),
    Workload("put-1K-c16", "put", "1K", 16, 1200, {"d0d497b": 0.9}),
    Workload("put-1K-c64", "put", "1K", 64, 1200, {"d0d497b": 0.9}),
    Workload("overwrite-c16", "overwrite", "1K", 16, 1200, {"d0d497b": None}),
    Workload("delete-c01", "delete", "1K", 1, 500, {"d0d497b": None}),
    Workload("delete-c16", "delete", "1K", 16, 1200, {"d0d497b": 1.1}),
    Workload("delete-c64", "delete", "1K", 64, 1200, {"d0d497b": 1.1}),
    Workload("get-1K-c01", "s3-get", "1K", 1, 1500, {"d0d497b": None}),
    Workload("get-1K-c16", "s3-get", "1K", 16, 4000, {"d0d497b": 1.1}),
    Workload("get-1K-c64", "s3-get", "1K", 64, 4000, {"d0d497b": 1.1}),
    Workload("large-put-1M", "put", "1M", 16, 48, {"d0d497b": 1.1}),
    Workload("large-get-1M", "s3-get", "1M", 16, 320, {"d0d497b": 1.1}),
    Workload("large-put-64M", "put", "64M", 1, 1, {"d0d497b": 1.1}),
    Workload("large-get-64M", "s3-get", "64M", 1, 4, {"d0d497b": 1.1}),
    Workload("redirect", "redirect", "1K", 64, 30000, {"d0d497b": 1.05}),
    Workload("native-get", "get-follow", "1K", 16, 10000, {"d0d497b": None, "4fd1e56": 1.02}),
    Workload("signed-head", "signed-head", "4K", 32, 40000, {"d0d497b": None, "d51e1cb": 0.7}),
    Workload("signed-get", "signed-get", "4K", 32, 20000, {"d0d497b": None, "d51e1cb": 0.8}),
]
SYNCED_WORKLOADS = [
    Workload("synced-put-c16", "put", "1K", 16, 400, {"d0d497b": None}, "full"),
    Workload("synced-put-c64", "put", "1K", 64, 400, {"d0d497b": None}, "full"),
]


def limit_for(b, limits, default=TOLERANCE):
    """Chooses the limit for the earlier build. tools/internal/build-commit.sh names a directory in its path
    after the commit."""
    for commit, limit in limits.items():
        if re.search(f"/{commit}[0-9a-f]*(/|$)", b.base):
            return limit
    return default


class CpuRow(Row):
    """A row that misses its target if any turn failed, regardless of the other turns."""

    def __init__(self, name, what, limit, unit="µs"):
        super().__init__(name, what, "the earlier build", limit, unit, "ratio most")

    def failed(self):
        return any("failed" in note for note in self.notes)

    def reached(self):
        return False if self.failed() else super().reached()


def process_cpu_seconds(pid):
    """Returns the user and system time of all threads of a process, with nanosecond resolution."""
    clock = ctypes.c_int()
    error = ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock))
    if error:
        raise Failed(f"cannot read the CPU clock of process {pid}: {os.strerror(error)}")
    return time.clock_gettime(clock.value)


class MeasuredStore:
    """Runs one workload on the store of one build."""

    def __init__(self, store, workload, count, turns):
        self.store, self.workload = store, workload
        # The first run is a warm-up, which opens connections and fills caches.
        warm_up = WARM_UP_READS * READ_KEYS[workload.size] if workload.op in DOWNLOADS else count / 3
        self.counts = [math.ceil(warm_up)] + [count] * turns
        self.runs = 0
        self.filled = 0
        self.last_result = None

    def cpu_seconds(self):
        servers = [self.store.master, *self.store.volumes]
        for server in servers:
            if not server.running():
                raise Failed(f"{server.name} has exited: {' '.join(server.log_text()[-200:].split())}")
        return sum(process_cpu_seconds(server.pid) for server in servers)

    def wait_until_idle(self):
        """Returns the CPU time that the store had used when it became idle."""
        deadline = time.monotonic() + 30
        while time.monotonic() < deadline:
            before = self.cpu_seconds()
            time.sleep(IDLE_WINDOW_SECONDS)
            if self.cpu_seconds() - before < IDLE_SHARE * IDLE_WINDOW_SECONDS:
                return before
        raise Failed("the servers were still busy 30 seconds after the last request")

    def check_volumes(self):
        """A write can succeed with two copies, so the client does not see every volume error."""
        for line in fetch("GET", self.store.url + "/admin/metrics").body.decode().splitlines():
            if line.startswith("larder_volume_errors_total") and float(line.split()[-1]):
                raise Failed(f"a request to a volume server failed: {line}")

    def prefix(self, run):
        """Reads use the same objects in every run, and writes use different ones."""
        return f"/bench/{run if self.workload.op in WRITES else 'read'}/"

    def fill(self):
        """Starts the store and writes the objects that all runs will read or delete."""
        op, size = self.workload.op, self.workload.size
        if op == "s3-get":
            enable_s3(self.store)
        if op == "overwrite":  # Without a grace period, the run includes the removal of the old files.
            self.store.master.argv += ["--overwrite", "--grace", "0s"]
        self.store.start()
        if op == "s3-get":
            ask("PUT", self.store.s3 + "/bench")
        counts = [] if op == "put" else self.counts if op in WRITES else [READ_KEYS[size]]
        for run, count in enumerate(counts):
            load(self.store.url, "put", min(32, count), count=count, size=size, prefix=self.prefix(run))
        self.filled = sum(counts)

    def wait_for_background_work(self):
        """After writes, the master empties its work queue and counts its keys again."""
        def finished():
            status = json.loads(fetch("GET", self.store.url + "/admin/status").body)
            census = status["census"]
            return (not status["work"] and census["whole"] and not census["below"]
                    and census["keys"] >= self.filled)
        if self.filled:
            wait_for("the master has finished the background work of the fill", finished, every=0.1)

    def measure(self):
        """Performs the next run, and returns the CPU time per operation in microseconds."""
        op, size = self.workload.op, self.workload.size
        count, prefix = self.counts[self.runs], self.prefix(self.runs)
        self.runs += 1
        url, env = (self.store.s3, SIGNED) if op == "s3-get" else (self.store.url, None)
        reads = op in ("s3-get", "redirect")
        op = "put" if op == "overwrite" else op

        self.wait_until_idle()
        began = self.cpu_seconds()
        result = load(url, "get" if reads else op, self.workload.clients, env=env, count=count,
                      keys=READ_KEYS[size] if reads or op in DOWNLOADS else count, size=size, prefix=prefix)
        if self.workload.op == "overwrite":
            self.wait_for_background_work()
        used = self.wait_until_idle() - began

        # The load generator accepts both an object and a redirect as the response to a GET.
        expected_bytes = count * SIZES[size] if op in ("put", *DOWNLOADS) else 0
        if (result["operations"], result["bytes"]) != (count, expected_bytes):
            raise Failed(f"expected {count} operations and {expected_bytes} bytes, but there were "
                         f"{result['operations']} operations and {result['bytes']} bytes")
        self.check_volumes()
        if op == "put" and SIZES[size] >= MIB:
            load(url, "delete", 1, keys=count, prefix=prefix)  # This bounds the space used.
        self.last_result = result
        return 1e6 * used / count


class SignedStore(MeasuredStore):
    """Reads many objects in random order through S3, with several access keys at once."""

    def __init__(self, store, workload, count, turns):
        super().__init__(store, workload, count, turns)
        self.counts[0] = 4 * READ_KEYS[workload.size]  # This reaches 98% of the objects.

    def fill(self):
        enable_s3(self.store)
        with open(os.path.join(self.store.dir, "credentials"), "a") as file:
            file.writelines(" ".join(account.values()) + " read\n" for account in ACCOUNTS)
        self.store.start()
        ask("PUT", self.store.s3 + "/bench")
        self.filled = READ_KEYS[self.workload.size]
        load(self.store.s3, "put", 32, env=SIGNED, count=self.filled, size=self.workload.size,
             prefix=self.prefix(0))

    def measure(self):
        op, size = self.workload.op.removeprefix("signed-"), self.workload.size
        count = math.ceil(self.counts[self.runs] / len(ACCOUNTS))
        self.runs += 1

        def read(number):
            return load(self.store.s3, op, self.workload.clients // len(ACCOUNTS), env=ACCOUNTS[number],
                        count=count, keys=self.filled, size=size, prefix=self.prefix(0), order="random")

        self.wait_until_idle()
        began = self.cpu_seconds()
        with ThreadPoolExecutor(len(ACCOUNTS)) as pool:
            results = list(pool.map(read, range(len(ACCOUNTS))))
        used = self.wait_until_idle() - began
        expected = (count, count * SIZES[size] if op == "get" else 0)
        for result in results:
            if (result["operations"], result["bytes"]) != expected:
                raise Failed(f"expected {expected[0]} operations and {expected[1]} bytes, but there were "
                             f"{result['operations']} operations and {result['bytes']} bytes")
        self.check_volumes()
        self.last_result = results[0]
        return 1e6 * used / (count * len(ACCOUNTS))


def needed_gib(b):
    return math.ceil(2 * max(1, b.seconds) * max(1, b.turns / 9))


def parent_directory(b, workload):
    """Prefers tmpfs for unsynced rows, because a disk file system adds much CPU time and noise."""
    if (workload.sync == "none" and "TMPDIR" not in os.environ and os.access(TMPFS, os.W_OK)
            and shutil.disk_usage(TMPFS).free >= needed_gib(b) << 30):
        return TMPFS
    return b.root


def describe(workload, volumes, parent):
    clients = "1 client" if workload.clients == 1 else f"{workload.clients} clients"
    return (f"CPU time per {TITLES[workload.op]}, {workload.size[:-1]} {workload.size[-1]}iB, {clients}, "
            f"3 replicas on {volumes} volumes, {'not synced' if workload.sync == 'none' else 'synced'}, "
            f"{means.file_system(parent)}")


def cpu_row(b, name, workload, volumes, limit):
    if not b.wants(name):
        return
    parent = parent_directory(b, workload)
    row = CpuRow(name, describe(workload, volumes, parent), limit)
    count = math.ceil(workload.count * b.seconds)
    folder = tempfile.mkdtemp(prefix=f"larder-{name}.", dir=parent)
    kind = SignedStore if workload.op.startswith("signed-") else MeasuredStore
    sides = []

    def set_up():
        for build, programs in (("this", means.BIN), ("base", b.base)):
            store = means.Store(os.path.join(folder, build), workload.sync, volumes, programs=programs)
            sides.append(kind(store, workload, count, b.turns))
            sides[-1].fill()
        for side in sides:
            side.wait_for_background_work()
        for side in sides:
            side.measure()

    def this_build():
        # The first turn does the setup, so that Bench.row() reports a setup failure like any other.
        if row.failed():
            raise Failed("not run because of the earlier failure")
        if not sides:
            set_up()
        return sides[0].measure()

    def keep_latencies():
        row.detail = sides[0].last_result

    try:
        # Passing `after` also disables the warm-up of Bench.row(), which set_up() replaces.
        b.row(row, this_build, lambda: sides[1].measure(), after=keep_latencies,
              need=None if parent == TMPFS else b.space(needed_gib(b)))
    finally:
        for side in sides:
            side.store.stop(remove=False)
        # Synced stores stay until the benchmark ends: on ext4, removing them slows down the next row.
        if workload.sync == "none":
            shutil.rmtree(folder, ignore_errors=True)


def all_rows(b):
    for workload in WORKLOADS + SYNCED_WORKLOADS:
        cpu_row(b, "cpu-" + workload.name, workload, 3, limit_for(b, workload.limits))
    for workload in WORKLOADS:
        cpu_row(b, "cpu12-" + workload.name, workload, 12, limit_for(b, {"d0d497b": None}))
