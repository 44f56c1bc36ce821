"""Rows that compare the master's CPU time per PUT in two stores, of which only one has a feature.

rows_cpu.py has the method."""
import math
import os
import shutil
import tempfile

import means
import rows_cpu
from rows import Row

WORKLOAD = rows_cpu.Workload("put", "put", "1K", 16, 5000, {})


class MasterOnly(rows_cpu.MeasuredStore):
    def __init__(self, folder, count, turns):
        super().__init__(means.Store(folder), WORKLOAD, count, turns)

    def cpu_seconds(self):
        return rows_cpu.process_cpu_seconds(self.store.master.pid)


def compare(b, name, what, reference, limit, new_store):
    """new_store(folder, count, turns, has_feature) returns a MasterOnly."""
    if not b.wants(name):
        return
    folder = tempfile.mkdtemp(prefix=f"larder-{name}.", dir=rows_cpu.parent_directory(b, WORKLOAD))
    count, turns = math.ceil(WORKLOAD.count * b.seconds), 3 * b.turns
    sides = [new_store(os.path.join(folder, str(has)), count, turns, has) for has in (True, False)]

    def with_feature():
        for side in sides:
            if not side.runs:
                side.fill()
                side.measure()  # This is the warm-up.
        return sides[0].measure()

    try:
        b.row(Row(name, f"the master's CPU time per {what}", reference, limit, "µs", "ratio most"),
              with_feature, sides[1].measure, turns=turns, after=lambda: None)
    finally:
        for side in sides:
            side.store.stop(remove=False)
        shutil.rmtree(folder, ignore_errors=True)
