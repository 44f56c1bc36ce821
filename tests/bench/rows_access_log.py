"""What the access log adds to the master's CPU time per PUT.

Two stores take turns, and only one of them logs changes. rows_cpu.py has the method."""
import math
import os
import shutil
import tempfile

import means
import rows_cpu
from means import Failed, fetch
from rows import Row

NAME, LIMIT = "access-log-put", 1.05
WORKLOAD = rows_cpu.Workload("put", "put", "1K", 16, 5000, {})


class MasterOnly(rows_cpu.MeasuredStore):
    def __init__(self, folder, count, turns, what):
        super().__init__(means.Store(folder), WORKLOAD, count, turns)
        self.store.master.argv += ["--access-log", what, "--access-log-dir", os.path.join(folder, "log")]

    def cpu_seconds(self):
        return rows_cpu.process_cpu_seconds(self.store.master.pid)

    def measure(self):
        used = super().measure()
        metrics = fetch("GET", self.store.url + "/admin/metrics").body
        if b"\nlarder_access_log_changes_dropped_total 0\n" not in metrics:
            raise Failed("the access log has dropped lines")
        return used


def all_rows(b):
    if not b.wants(NAME):
        return
    folder = tempfile.mkdtemp(prefix=f"larder-{NAME}.", dir=rows_cpu.parent_directory(b, WORKLOAD))
    count, turns = math.ceil(WORKLOAD.count * b.seconds), 3 * b.turns
    sides = [MasterOnly(os.path.join(folder, what), count, turns, what) for what in ("changes", "off")]

    def with_log():
        for side in sides:
            if not side.runs:
                side.fill()
                side.measure()  # This is the warm-up.
        return sides[0].measure()

    try:
        b.row(Row(NAME, "the master's CPU time per PUT of 1 KiB, with the access log", "without it", LIMIT,
                  "µs", "ratio most"), with_log, sides[1].measure, turns=turns, after=lambda: None)
    finally:
        for side in sides:
            side.store.stop(remove=False)
        shutil.rmtree(folder, ignore_errors=True)
