"""Compares the rate of a drain with that of an earlier build (BASE=).

Each store has three replicas on four volumes, which are drained in turn. After the warm-up, every drain
therefore moves one replica of every object. A drain ends when the old files have been removed."""
import itertools
import json
import math
import time

import means
from means import Failed, fetch, load
from rows import Row
from waiting import wait_for

LIMIT = 0.83  # A drain may take a fifth longer.
# The name, the size of an object, and the number of objects with BENCH_SECONDS=1.
WORKLOADS = [("drain-4K", "4K", 2000), ("drain-1M", "1M", 100)]


class DrainedStore:
    def __init__(self, folder, programs):
        self.store = means.Store(folder, "full", volumes=4, subvolumes=1, programs=programs)
        self.store.master.argv += ["--grace", "0s"]
        self.turns = itertools.cycle(self.store.volumes)

    def admin(self, method, route, body=None):
        response = fetch(method, f"{self.store.url}/admin/{route}", body)
        if response.status != 200:
            raise Failed(f"{method} /admin/{route} returned {response.status}")
        return response.body

    def keys_on(self, volume):
        return json.loads(self.admin("GET", "volume-keys?volume=" + volume.address))["keys"]

    def is_empty(self, volume):
        """Counting the keys reads the whole index, so it waits until the queue is empty."""
        return not json.loads(self.admin("GET", "status"))["work"] and not self.keys_on(volume)

    def drain(self):
        """Drains the next volume, and returns the number of keys per second."""
        volume = next(self.turns)
        keys, began = self.keys_on(volume), time.monotonic()
        self.admin("POST", "drain", volume.url.encode())
        wait_for("the volume is empty", lambda: self.is_empty(volume), within=300, every=0.03)
        rate = keys / (time.monotonic() - began)
        self.admin("POST", "drain?stop", volume.url.encode())
        return rate


def all_rows(b):
    for name, size, count in WORKLOADS:
        if not b.wants(name):
            continue
        sides = [DrainedStore(b.folder(f"{name}-{build}"), programs)
                 for build, programs in (("this", means.BIN), ("base", b.base))]
        try:
            for side in sides:
                load(side.store.start().url, "put", 32, count=math.ceil(count * b.seconds), size=size)
            what = f"drain of objects of {size[:-1]} {size[-1]}iB, 3 replicas on 4 volumes, synced"
            b.row(Row(name, what, "the earlier build", LIMIT, "/s"), *[side.drain for side in sides])
        finally:
            for side in sides:
                side.store.stop(remove=False)
