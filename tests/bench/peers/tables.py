"""Collects the results of the comparison and formats them as Markdown."""
import contextlib
import os
import statistics

import idle
from servers import MIB, Failure
from stores import STORES
from workload import (CLUSTER_TARGETS, IDLE_BASE, IDLE_CPU, IDLE_DISKS, IDLE_TARGETS, LATENCY, MEMORY_TARGET,
                      MULTIPART_TARGET, ONE_DISK, PUT_CPU_TARGET, READ_TARGET, SYSCALL_TARGET,
                      TWO_REPLICA_TARGETS, WRITER_TARGETS, WRITTEN_TARGET, XFS_TARGET)

SETUPS = ("one", "redundant")
CLUSTER = "cluster"  # This setup has its own rows and targets.
SLEEPING, ALERTING = "larder-sleep", "larder-alerts"  # These stores run only the idle rows.
TWO_REPLICAS = "larder-two"
VARIANTS = (SLEEPING, ALERTING, TWO_REPLICAS)  # These are this build with other settings.


def figure(number):
    if number is None:
        return "-"
    return f"{number:,.0f}" if number >= 100 else f"{number:.3g}"


def writers_rate(result):
    return result["beside"]["ops"] / result["beside"]["seconds"]


def table(headings, lines):
    rule = ["---"] + ["--:"] * (len(headings) - 1)
    return "\n".join("| " + " | ".join(cells) + " |" for cells in [headings, rule, *lines])


def heading(store, setup):
    if setup == CLUSTER:
        return STORES[store].title
    return f"{STORES[store].title}, {'1 copy' if setup == 'one' else STORES[store].redundancy}"


class Results:
    """A column is a pair of a store's name and a setup."""

    def __init__(self, columns, rows, xfs_rows):
        self.columns, self.rows, self.xfs_rows = columns, rows, xfs_rows
        self.records = []
        self.file_system = ""
        self.limits = []  # One result of limits.measure() for each turn.

    def add(self, column, turn, results):
        self.records += [{"column": column, "turn": turn, "row": row} | r for row, r in results.items()]

    @contextlib.contextmanager
    def recording_failure(self, column, row):
        try:
            yield
        except (Failure, OSError) as error:
            self.add(column, 1, {row: {"error": str(error)}})

    def failures(self):
        return [f"{heading(*r['column'])}, {r['row']}: {' '.join(r['error'].split())}"
                for r in self.records if "error" in r]

    def values(self, column, row, value):
        return [value(r) for r in self.records
                if (r["column"], r["row"]) == (column, row) and "error" not in r]

    def median(self, column, row, value):
        values = self.values(column, row, value)
        return statistics.median(values) if values else None

    def average(self, column, row, value=None):
        """The idle rows use the mean, because the median would hide work that only some turns contain."""
        values = self.values(column, row.name, value or row.value)
        return (statistics.mean if row.is_idle else statistics.median)(values) if values else None

    def average_with_spread(self, column, row):
        values, average = self.values(column, row.name, row.value), self.average(column, row)
        if len(values) < 2 or not average:
            return figure(average)
        return f"{figure(average)} ±{(max(values) - min(values)) / 2 / average:.0%}"

    def turns(self, column):
        return max(len(self.values(column, row.name, bool)) for row in self.rows)

    def memory(self, column):
        return self.values(column, "store", lambda r: r["memory"] / MIB)

    def per_machine(self, column, row, figures, pick):
        """Sorts each turn's machines by their figures, because any of them can be the leader."""
        turns = self.values(column, row, lambda r: sorted(figures(r), reverse=True))
        return " / ".join(figure(pick(values)) for values in zip(*turns)) or "-"

    def idle_per_machine(self, column, row):
        return self.per_machine(column, row.name,
                                lambda r: [100 * cpu / r["seconds"] for cpu in r["machine_cpu"]],
                                statistics.mean)

    def memory_per_machine(self, column):
        return self.per_machine(column, "store", lambda r: [peak / MIB for peak in r["machine_memory"]], max)

    def measurements(self):
        def line(title, unit, cell):
            return [title, unit, *map(cell, self.columns)]

        def detail(row, unit, value):
            return line("", unit, lambda c: figure(self.average(c, row, value)))

        def milliseconds(row, unit, seconds):
            return detail(row, unit, lambda r: 1000 * seconds(r))

        lines = [line("synced before the response", "", lambda c: STORES[c[0]].synced)]
        for row in self.rows:
            lines.append(line(f"**{row.title}** (`{row.name}`)", row.unit,
                              lambda c, row=row: self.average_with_spread(c, row)))
            if row.unit == IDLE_CPU:
                lines.append(line("", "each machine, % of a core",
                                  lambda c, row=row: self.idle_per_machine(c, row)))
            if row.unit == IDLE_DISKS:
                lines.append(detail(row, "index disk", lambda r: idle.accesses(r, "first_disks")))
            if not row.is_timed:
                continue
            if row.job.get("Max") != 1:
                lines.append(milliseconds(row, "p99, ms", lambda r: r["p99"]))
            if row.job["Op"] == "multipart":
                lines.append(milliseconds(row, "Complete, ms", lambda r: r["complete"]))
            if "Beside" in row.job:
                lines.append(detail(row, "GETs/s", lambda r: r["ops"] / r["seconds"]))
                lines.append(detail(row, "PUTs/s", writers_rate))
            else:
                lines.append(milliseconds(row, "CPU, ms/op", lambda r: r["cpu"] / r["ops"]))
            if row.counts_bytes:
                lines += [milliseconds(row, "of that, afterwards", lambda r: r["late_cpu"] / r["ops"]),
                          detail(row, "written per byte", row.per_byte("written")),
                          detail(row, "read per byte, meanwhile", row.per_byte("read")),
                          detail(row, "read per byte, afterwards", row.per_byte("late_read"))]
        if self.columns[0][1] == CLUSTER:
            lines.append(line("**peak memory of each machine**", "MiB", self.memory_per_machine))
        else:
            lines.append(line("**peak memory**", "MiB", lambda c: figure(max(self.memory(c), default=None))))
        lines.append(line("turns", "", lambda c: str(self.turns(c))))
        return table(["Row", "Unit", *(heading(*column) for column in self.columns)], lines)

    def ratio(self, row, store, setup, larder="larder", value=None):
        """Returns larder's figure divided by that of the other store, or None if either is missing."""
        own, other = (self.average((name, setup), row, value) for name in (larder, store))
        return own / other if own is not None and other else None

    def ratios(self, others):
        lines = [[f"`{row.name}`", row.unit, *(figure(self.ratio(row, *column)) for column in others)]
                 for row in self.rows]
        return table(["Row", "Unit", *(heading(*column) for column in others)], lines)

    def limit_lines(self):
        for title, unit in self.limits[0]:
            values = [turn[title, unit] for turn in self.limits]
            yield [title, unit, *(figure(pick(values)) for pick in (statistics.median, min, max))]

    def target_lines(self, column):
        def line(title, value, target, met):
            verdict = "not measured" if value is None else "met" if met(value) else "**missed**"
            return [title, heading(*column), figure(value), target, verdict]

        for row in self.rows:
            target = (CLUSTER_TARGETS.get(row.name) if column[1] == CLUSTER
                      else row.targets[SETUPS.index(column[1])])
            if target and row.unit == LATENCY:
                yield line(f"{row.title}, ratio to MinIO's latency", self.ratio(row, "minio", column[1]),
                           f"at most {target}", lambda ratio, target=target: ratio <= target)
            elif target:
                yield line(f"{row.title}, ratio to MinIO", self.ratio(row, "minio", column[1]),
                           f"at least {target}", lambda ratio, target=target: ratio >= target)
            if target := WRITER_TARGETS.get(row.name):
                yield line(f"{row.title}, ratio to MinIO's PUTs",
                           self.ratio(row, "minio", column[1], value=writers_rate),
                           f"at least {target}", lambda ratio, target=target: ratio >= target)
            if (TWO_REPLICAS, column[1]) in self.columns and (target := TWO_REPLICA_TARGETS.get(row.name)):
                yield line(f"{row.title}, with two replicas, ratio to MinIO",
                           self.ratio(row, "minio", column[1], TWO_REPLICAS),
                           f"at least {target}", lambda ratio, target=target: ratio >= target)
            if row.layout == ONE_DISK:
                for name, limit in ("written", WRITTEN_TARGET), ("read", READ_TARGET):
                    yield line(f"{row.title}, {name} per byte", self.average(column, row, row.per_byte(name)),
                               f"at most {limit}", lambda share, limit=limit: share <= limit)
            if target := IDLE_TARGETS.get(row.name):
                comparable = f"/{IDLE_BASE}" in os.environ.get("BENCH_BASE", "")
                ratio = self.ratio(row, "base", column[1]) if comparable else None
                yield line(f"{row.title}, ratio to `BASE={IDLE_BASE}`", ratio,
                           f"at most {target}", lambda ratio, target=target: ratio <= target)
            if row.unit == IDLE_DISKS:
                yield line(f"{row.title}, with `--wake-hours`", self.average((SLEEPING, column[1]), row),
                           "0", lambda accesses: accesses == 0)
                yield line(f"{row.title}, with `--wake-hours` and alerts",
                           self.average((ALERTING, column[1]), row), "0", lambda accesses: accesses == 0)
            if row.counts_calls:
                yield line(f"{row.title}, {row.unit}", self.average(column, row),
                           f"at most {SYSCALL_TARGET}", lambda calls: calls <= SYSCALL_TARGET)
        if column[1] == CLUSTER:
            return
        rows = {row.name: row for row in self.rows}
        if "put-large" in rows and column[1] == "redundant":
            own, minio = (self.median((name, column[1]), "put-large", lambda r: r["cpu"])
                          for name in ("larder", "minio"))
            yield line("CPU time of `put-large`, ratio to MinIO", own / minio if own and minio else None,
                       f"at most {PUT_CPU_TARGET}", lambda ratio: ratio <= PUT_CPU_TARGET)
        if self.file_system == "xfs" and {"multipart", "put-large"} <= set(rows):
            parts, single = (self.average(column, rows[name]) for name in ("multipart", "put-large"))
            yield line("`multipart`, ratio to `put-large`", parts / single if parts and single else None,
                       f"at least {MULTIPART_TARGET}", lambda ratio: ratio >= MULTIPART_TARGET)
        if self.rows:
            yield line("peak memory, MiB", max(self.memory(column), default=None),
                       f"under {MEMORY_TARGET // MIB}", lambda peak: peak < MEMORY_TARGET / MIB)
        for row in self.xfs_rows:
            took = self.median(column, row.name, lambda r: r.get("complete", r["seconds"]))
            yield line(f"{row.title} on XFS, seconds", took, f"under {XFS_TARGET}", lambda t: t < XFS_TARGET)

    def markdown(self, notes):
        parts = ["# larder compared with other stores", "\n".join(f"- {note}" for note in notes)]
        if self.rows:
            parts += ["## Measurements", self.measurements(),
                      "The figures are medians, or means in the idle rows, and ± is half the range of the "
                      "turns. Memory is the highest of all turns. tests/bench/README.md describes the "
                      "method."]
        others = [c for c in self.columns
                  if c[0] not in ("larder", *VARIANTS) and ("larder", c[1]) in self.columns]
        if self.rows and others:
            parts += ["## larder's figure divided by the other store's", self.ratios(others)]
        targets = [line for c in self.columns if c[0] == "larder" for line in self.target_lines(c)]
        if targets:
            parts += ["## Targets", table(["Row", "Store", "Result", "Target", "Outcome"], targets)]
        if self.limits:
            parts += ["## Limits of this machine",
                      table(["Without a store", "Unit", "Median", "Lowest", "Highest"], self.limit_lines()),
                      "A disk rate is that of one file, so it compares with the rate of an object."]
        if self.failures():
            parts += ["## Failures", "\n".join(f"- {failure}" for failure in self.failures())]
        return "\n\n".join(parts) + "\n"
