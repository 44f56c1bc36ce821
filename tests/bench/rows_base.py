"""Compares this build with an earlier build (BASE=). A store of each build gets the same load in turns. A row
misses its target if its median ratio is below 0.95, and no turn has reached a ratio of 1."""
import os
import subprocess
import time

import means
import rows_import
from command_runner import ANY, run_command
from means import Failed, load
from rows import Row

KEYS = 1000000


class Beside(Row):
    """A ratio to the earlier build's figure."""

    def __init__(self, name, what):
        super().__init__(name, what, "the earlier build", 0.95, "/s")

    def reached(self):
        return super().reached() or (max(self.values()) >= 1 if self.values() else None)


def compare(b, name, what, measure, stores):
    b.row(Beside(name, what), *[lambda s=s: measure(s) for s in stores])


def index_rows(b, stores):
    options = {"keys": KEYS, "order": "random", "check": "none"}
    for name, op, what in (("get-302", "get", "GET → 302"), ("get-404", "missing", "GET → 404")):
        compare(b, name, what + ", 100 connections, 1 million keys",
                lambda s, op=op: load(s.url, op, 100, b.seconds, **options), stores)
    compare(b, "list", "lists of 1,000 keys, 4 connections",
            lambda s: load(s.url, "list", 4, b.seconds, keys=KEYS - 1000, order="random", page=1000),
            stores)


def volume_rows(b, stores):
    for size, count in (("1M", 64), ("64K", 512), ("1K", 1000)):
        if not b.wants("volume-" + size):
            continue
        options = {"prefix": "/f%s/" % size, "size": size, "keys": count}
        for store in stores:
            load(store.volumes[0].url, "put", 4, **options)
        compare(b, "volume-" + size, "volume GET %siB, 16 connections" % size,
                lambda s: load(s.volumes[0].url, "get", 16, b.seconds, check="none", **options),
                stores)


def memory_row(b, stores):
    """Compares the masters' memory after the other rows. Mapped files are left out, because they vary."""
    b.row(Row("memory", "memory of the master after that, without mapped files", "the earlier build",
              1.05, "MiB", "ratio most"), *[lambda s=s: s.memory()[1] for s in stores], turns=1)


def rebuild_row(b):
    if not b.wants("rebuild"):
        return
    keys = 50000
    store = means.Store(b.folder("rebuild"), volumes=1, subvolumes=1)
    os.makedirs(store.volumes[0].dir)
    means.run([means.TOOLS + "/tool_fill", "volume", store.volumes[0].dir, str(keys)], 900)

    def rebuild(programs):
        began = time.monotonic()
        done = run_command(programs + "/larder", "rebuild", "--db", store.db, "--volumes",
                           store.volumes[0].address, "--replicas", "1", "--subvolumes", "1",
                           exit_status=ANY, stderr=subprocess.STDOUT, timeout=900)
        if done.exit_status:
            raise Failed("larder rebuild: " + done.stdout[-300:])
        return keys / (time.monotonic() - began)
    try:
        store.volumes[0].start()
        b.row(Beside("rebuild", "rebuild of 50,000 keys from one volume"),
              lambda: rebuild(means.BIN), lambda: rebuild(b.base))
    finally:
        store.stop(remove=False)


def with_stores(b, names, *parts, sync="none", keys=0):
    """Starts a store of each build, and calls each function in `parts` with both stores."""
    if not b.wants(*names):
        return
    stores = []
    try:
        for build, programs in (("this", means.BIN), ("base", b.base)):
            store = means.Store(b.folder("%s-%s" % (names[0], build)), sync=sync, programs=programs)
            stores.append(store)
            if keys:
                store.fill(keys)
            store.start()
        for part in parts:
            part(b, stores)
    finally:
        for store in stores:
            store.stop(remove=False)


def unsynced_rows(b, stores):
    compare(b, "put-1K", "PUT 1 KiB, 3 replicas, 16 connections, not synced",
            lambda s: b.puts(s.url, "1K", 16), stores)


def synced_rows(b, stores):
    compare(b, "put-1K-synced", "PUT 1 KiB, 3 replicas, 64 connections, synced",
            lambda s: b.puts(s.url, "1K", 64), stores)
    compare(b, "put-1M", "PUT 1 MiB, 3 replicas, 16 connections, synced",
            lambda s: b.puts(s.url, "1M", 16), stores)


def cycle_row(b, stores):
    compare(b, "cycle", "write, read, delete of 1 KiB, 16 connections, not synced",
            lambda s: load(s.url, "cycle", 16, b.seconds, prefix=b.prefix()), stores)


def all_rows(b):
    with_stores(b, ("get-302", "get-404", "list", "memory"), index_rows, memory_row, keys=KEYS)
    with_stores(b, ("volume-1M", "volume-64K", "volume-1K", "put-1K"), volume_rows, unsynced_rows)
    with_stores(b, ("put-1K-synced", "put-1M"), synced_rows, sync="full")
    rebuild_row(b)
    with_stores(b, ("cycle",), cycle_row)
    rows_import.base_rows(b, compare)
