"""What a quota adds to the master's CPU time per PUT.

Two stores take turns, and only one of them has a quota. rows_cpu.py has the method."""
import json
import math
import os
import shutil
import tempfile

import means
import rows_cpu
from means import Failed, fetch, poll
from rows import Row

LIMIT = 1.03
WORKLOAD = rows_cpu.Workload("put", "put", "1K", 16, 5000, {})


class MasterOnly(rows_cpu.MeasuredStore):
    """Writes new objects in each run, or overwrites the same ones."""

    def __init__(self, folder, count, turns, quota, overwrites):
        super().__init__(means.Store(folder), WORKLOAD, count, turns)
        self.store.master.argv += ["--overwrite"]
        self.quota, self.overwrites = quota, overwrites
        self.counts[0] = count

    def cpu_seconds(self):
        return rows_cpu.process_cpu_seconds(self.store.master.pid)

    def prefix(self, run):
        return super().prefix(0 if self.overwrites else run)

    def usage(self):
        return json.loads(fetch("GET", self.store.url + "/admin/totals?quotas").body)["quotas"].get("bench")

    def fill(self):
        self.store.start()
        means.run([means.BIN + "/larder", "-m", self.store.url, "bucket", "bench", "--create",
                   *["--quota", "1T"] * self.quota], 60)
        if self.quota:
            poll("the bucket is counted", 60, lambda: self.usage() == 0)

    def measure(self):
        used = super().measure()
        expected = sum(self.counts[:1 if self.overwrites else self.runs]) * rows_cpu.SIZES[WORKLOAD.size]
        if self.quota and self.usage() != expected:
            raise Failed(f"the bucket's usage is {self.usage()} bytes instead of {expected}")
        return used


def quota_row(b, name, what, overwrites):
    if not b.wants(name):
        return
    folder = tempfile.mkdtemp(prefix=f"larder-{name}.", dir=rows_cpu.parent_directory(b, WORKLOAD))
    count, turns = math.ceil(WORKLOAD.count * b.seconds), 3 * b.turns
    sides = [MasterOnly(os.path.join(folder, str(quota)), count, turns, quota, overwrites)
             for quota in (True, False)]

    def with_quota():
        for side in sides:
            if not side.runs:
                side.fill()
                side.measure()  # This is the warm-up.
        return sides[0].measure()

    try:
        b.row(Row(name, f"the master's CPU time per {what}, with a quota", "without one", LIMIT, "µs",
                  "ratio most"), with_quota, sides[1].measure, turns=turns, after=lambda: None)
    finally:
        for side in sides:
            side.store.stop(remove=False)
        shutil.rmtree(folder, ignore_errors=True)


def all_rows(b):
    quota_row(b, "quota-put", "PUT of a new 1 KiB object", overwrites=False)
    quota_row(b, "quota-overwrite", "PUT that replaces a 1 KiB object", overwrites=True)
