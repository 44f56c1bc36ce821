"""What a quota adds to the master's CPU time per PUT."""
import functools
import json

import means
import rows_cpu
from master_cost import WORKLOAD, MasterOnly, compare
from means import Failed, fetch
from waiting import wait_for

LIMIT = 1.03


class QuotaStore(MasterOnly):
    """Writes new objects in each run, or overwrites the same ones."""

    def __init__(self, folder, count, turns, quota, overwrites):
        super().__init__(folder, count, turns)
        self.store.master.argv += ["--overwrite"]
        self.quota, self.overwrites = quota, overwrites
        self.counts[0] = count

    def prefix(self, run):
        return super().prefix(0 if self.overwrites else run)

    def usage(self):
        return json.loads(fetch("GET", self.store.url + "/admin/totals?quotas").body)["quotas"].get("bench")

    def fill(self):
        self.store.start()
        means.run([means.BIN + "/larder", "-m", self.store.url, "bucket", "bench", "--create",
                   *["--quota", "1T"] * self.quota], 60)
        if self.quota:
            wait_for("the bucket is counted", lambda: self.usage() == 0)

    def measure(self):
        used = super().measure()
        expected = sum(self.counts[:1 if self.overwrites else self.runs]) * rows_cpu.SIZES[WORKLOAD.size]
        if self.quota and self.usage() != expected:
            raise Failed(f"the bucket's usage is {self.usage()} bytes instead of {expected}")
        return used


def quota_row(b, name, what, overwrites):
    compare(b, name, what + ", with a quota", "without one", LIMIT,
            functools.partial(QuotaStore, overwrites=overwrites))


def all_rows(b):
    quota_row(b, "quota-put", "PUT of a new 1 KiB object", overwrites=False)
    quota_row(b, "quota-overwrite", "PUT that replaces a 1 KiB object", overwrites=True)
