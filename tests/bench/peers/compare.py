"""Compares larder with MinIO, Garage and SeaweedFS through S3. `make bench PEERS=DIR` runs this program.
tests/bench/README.md describes the settings and the method."""
import argparse
import contextlib
import json
import os
import shutil
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import product
from pathlib import Path

import clients
import idle
import limits
import load
import slow_changes
import stores
import switch
import usage
import workload
from clusters import CLUSTERS, slow_disk
from measure import loop_disk, measure_store, start, stop
from servers import MIB, Failure, run
from stores import STORES
from tables import ALERTING, CLUSTER, SETUPS, SLEEPING, TWO_REPLICAS, VARIANTS, Results

sys.path.append(str(Path(__file__).resolve().parents[1]))
import processor  # noqa: E402

ROOT = Path(__file__).resolve().parents[3]
REPORT = ROOT / "build/bench-peers.md"
OUTPUT = ROOT / "build/bench-peers"  # This holds the load generator, the logs and the raw results.


def names(variable, known, default):
    chosen = os.environ.get(variable, "").lower().replace(",", " ").split() or default
    for name in chosen:
        if name not in known:
            raise Failure(f"{variable} has the unknown name '{name}'. Choose from: {', '.join(known)}.")
    return list(dict.fromkeys(chosen))


def number(variable, kind, default):
    try:
        value = kind(os.environ.get(variable) or default)
    except ValueError:
        value = 0
    if not 0 < value < 10**6:
        raise Failure(f"{variable} must be a positive {'integer' if kind is int else 'number'}.")
    return value


def find_programs(known, notes):
    """Returns the directory of the programs for each chosen store that is installed."""
    default = ["larder", *(["base"] if os.environ.get("BENCH_BASE") else []), "minio", "garage", "weed",
               *VARIANTS]
    variables = dict.fromkeys(["larder", "larder-nosync", *VARIANTS], "LARDER_BIN") | {"base": "BENCH_BASE"}
    found = {}
    for name in names("STORES", known, [name for name in default if name in known]):
        kind, directory = STORES[name], os.environ.get(variables.get(name, "PEERS"))
        if directory and os.access(Path(directory, kind.program).expanduser(), os.X_OK):
            found[name] = Path(directory).expanduser().resolve()
        elif name in variables:
            raise Failure(f"cannot find the programs of '{name}'. "
                          + ("Set BASE to a commit or a directory." if name == "base" else "Run `make`."))
        else:
            notes.append(f"{kind.title} is left out, because {directory} has no program `{kind.program}`.")
            print(notes[-1], file=sys.stderr)
    if not found:
        raise Failure("none of the chosen stores is installed. See tests/bench/README.md.")
    return found


def rows_of(store, rows, layout):
    """Returns the rows that a store runs on a layout."""
    if store in (SLEEPING, ALERTING):
        rows = [row for row in rows if row.is_idle]
    if store == TWO_REPLICAS:
        rows = [row for row in rows if row.name in workload.TWO_REPLICA_TARGETS]
    return [row for row in rows if row.layout == layout]


def clients_of(rows):
    return sorted({row.job["Client"] for row in rows if "Client" in row.job})


class Comparison:
    def __init__(self, prefixes, quick):
        self.notes = ["This was a quick run with small sizes, so its figures mean little."] if quick else []
        self.turns = number("BENCH_TURNS", int, 1 if quick else 3)
        self.time_limit = 60 * number("BENCH_MINUTES", float, 60)
        seconds = number("BENCH_SECONDS", float, 0.1 if quick else 1)
        keys, self.xfs_size = (100, 32 * MIB) if quick else (1000, 1 << 30)
        self.large = MIB * number("BENCH_MIB", int, 16 if quick else 256)
        self.idle_settle, self.idle_span = (1, 1) if quick else (idle.SETTLE_SECONDS, idle.SPAN_SECONDS)
        setups = names("SETUPS", [*SETUPS, CLUSTER], SETUPS)
        self.switch = None
        if CLUSTER in setups:
            if len(setups) > 1:
                raise Failure(f"the setup '{CLUSTER}' has its own rows. Run it without the other setups.")
            if reason := switch.missing():
                raise Failure(reason)
            self.switch = switch.Switch()
            rows, xfs_rows = workload.cluster_rows(seconds, keys, self.large) + slow_changes.rows(seconds), []
        else:
            rows = workload.small_rows(seconds, keys) + workload.large_rows(seconds, self.large)
            xfs_rows = workload.xfs_rows(self.xfs_size)
        for prefix in prefixes:
            if not workload.select(rows + xfs_rows, [prefix]):
                known = ", ".join(row.name for row in rows + xfs_rows)
                raise Failure(f"no row starts with '{prefix}'. The rows are: {known}.")
        rows = workload.select(rows, prefixes)
        has_idle_rows = any(row.is_idle for row in rows)
        has_rows = {SLEEPING: has_idle_rows, ALERTING: has_idle_rows,
                    TWO_REPLICAS: self.switch and rows_of(TWO_REPLICAS, rows, workload.Layout())}
        known = [name for name in (CLUSTERS if self.switch else STORES) if has_rows.get(name, True)]
        self.programs = find_programs(known, self.notes)
        columns = [(name, setup) for setup in setups for name in self.programs]
        if any(row.layout.slow for row in rows) and (reason := slow_disk.missing()):
            self.notes.append(f"The rows with slow disks are left out, because such a disk {reason}.")
            print(self.notes[-1], file=sys.stderr)
            rows = [row for row in rows if not row.layout.slow]
        if any(row.counts_calls for row in rows) and not usage.syscall_counter():
            self.notes.append("The row `syscalls` is left out, because it needs `perf` or `strace`.")
            print(self.notes[-1], file=sys.stderr)
            rows = [row for row in rows if not row.counts_calls]
        for client in clients_of(rows):
            if not clients.find(client):
                self.notes.append(f"The rows of `{client}` are left out, because it is not installed. "
                                  "See 'Running the suite' in tests/bench/README.md.")
                print(self.notes[-1], file=sys.stderr)
                rows = [row for row in rows if row.job.get("Client") != client]
        self.results = Results(columns, rows, workload.select(xfs_rows, prefixes))

    def describe(self, data):
        versions = [f"{STORES[name].title} {stores.version(name, programs, data)}"
                    for name, programs in self.programs.items() if name not in VARIANTS]
        versions += [clients.version(client, data) for client in clients_of(self.results.rows)]
        if "base" in self.programs:
            self.notes.append(f"The earlier larder is {os.environ.get('BASE')}.")
        file_system = self.results.file_system = run("df", "--output=fstype", data).split()[-1]
        self.notes += [f"Versions: {'; '.join(versions)}.",
                       f"Processor: {processor.describe()}.",
                       f"The servers and the load generator share these cores and one {file_system} "
                       "file system.",
                       "Each machine uses TLS, and its disks are loop devices, with XFS unless a row says "
                       "otherwise." if self.switch else
                       "larder runs with `--subvolumes 1`, as it does under `larder server`."]

    def new_store(self, column, layout, parent, turn):
        name, setup = column
        if not self.switch:
            return STORES[name](self.programs[name], parent / f"{name}-{setup}-{turn}", setup == "redundant")
        directory = parent / f"{name}-{layout.machines}{'-slow' if layout.slow else ''}-{turn}"
        return CLUSTERS[name](self.programs[name], directory, self.switch, layout)

    def measure(self, column, turn, rows, generator, parent):
        """Measures rows that have the same layout on one new store."""
        began = time.monotonic()
        store = self.new_store(column, rows[0].layout, parent, turn)
        results = measure_store(store, generator, rows, OUTPUT / "logs")
        if (turn == "xfs" or rows[0].layout != workload.Layout()) and "error" not in results["store"]:
            del results["store"]  # The memory is reported only for the other rows.
        self.results.add(column, turn, results)
        store.free_space()
        print(f"{store.directory.name}: {time.monotonic() - began:.0f} s", file=sys.stderr)

    def run_turn(self, turn, rows, data):
        columns = self.results.columns
        if not self.switch and any(row.name in limits.ROWS for row in rows):
            self.results.limits.append(limits.measure(data, self.large))
        with self.switch or contextlib.nullcontext(), load.Load(OUTPUT / "s3load", self.large) as generator:
            for layout in dict.fromkeys(row.layout for row in rows):
                for column in columns if turn % 2 else reversed(columns):
                    if own := rows_of(column[0], rows, layout):
                        self.measure(column, turn, own, generator, data)

    def run_turns(self, rows, data):
        began = time.monotonic()
        for turn in range(1, self.turns + 1):
            self.run_turn(turn, rows, data)
            if turn < self.turns and (time.monotonic() - began) / turn * (turn + 1) > self.time_limit:
                self.notes.append(f"Only {turn} of {self.turns} turns fitted into BENCH_MINUTES.")
                break

    def run_idle(self, rows, data):
        """Starts all stores first, and then watches them together for one span per turn."""
        watched = {}  # This maps each cluster to its column and its rows.
        with self.switch, load.Load(OUTPUT / "s3load", MIB) as generator, contextlib.ExitStack() as cleanups:
            for layout, column in product(dict.fromkeys(row.layout for row in rows), self.results.columns):
                own = [row.name for row in rows_of(column[0], rows, layout)]
                if own:
                    cluster = self.new_store(column, layout, data, "idle")
                    cleanups.callback(stop, cluster, OUTPUT / "logs")
                    with self.results.recording_failure(column, own[0]):
                        start(cluster, generator)
                        watched[cluster] = column, own
            idle.settle(watched, self.idle_settle)
            spans = [idle.watch(watched, self.idle_span) for _ in range(self.turns)]
            for (cluster, (column, own)), results in zip(watched.items(), zip(*spans)):
                with self.results.recording_failure(column, own[0]):
                    cluster.check()
                    for turn, result in enumerate(results, 1):
                        self.results.add(column, turn, dict.fromkeys(own, result))

    def run_xfs(self, data):
        try:
            with loop_disk(data / "xfs"), load.Load(OUTPUT / "s3load", self.xfs_size) as generator:
                for column in self.results.columns:
                    if column[0] == "larder":
                        self.measure(column, "xfs", self.results.xfs_rows, generator, data / "xfs")
        except Failure as error:
            self.notes.append(f"The XFS rows could not be run: {error}.")

    def run(self, data):
        self.describe(data)
        try:
            if rows := [row for row in self.results.rows if not row.is_idle]:
                self.run_turns(rows, data)
            if rows := [row for row in self.results.rows if row.is_idle]:
                self.run_idle(rows, data)
            if self.results.xfs_rows and "larder" in self.programs:
                self.run_xfs(data)
        except KeyboardInterrupt:
            self.notes.append("The run was interrupted.")
            raise
        finally:
            (OUTPUT / "results.json").write_text(json.dumps(self.results.records))
            REPORT.write_text(self.results.markdown(self.notes))
            print(f"{REPORT.read_text()}\nThis report is in {REPORT.relative_to(ROOT)}.", flush=True)


def interrupt_once(*_):
    """Both make and the shell may forward a signal, and the second one must not interrupt the cleanup."""
    for signal_number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(signal_number, signal.SIG_IGN)
    raise KeyboardInterrupt


def main():
    parser = argparse.ArgumentParser(prog="PEERS=DIR tools/internal/bench.sh", description=__doc__)
    parser.add_argument("rows", nargs="*", metavar="ROW", help="the name of a row, or a prefix of names")
    parser.add_argument("--quick", action="store_true", help="use small sizes, to see that everything works")
    arguments = parser.parse_args()
    comparison = Comparison(arguments.rows, arguments.quick or bool(os.environ.get("QUICK")))
    shutil.rmtree(OUTPUT / "logs", ignore_errors=True)
    (OUTPUT / "logs").mkdir(parents=True)
    load.build(OUTPUT / "s3load")
    for signal_number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(signal_number, interrupt_once)
    data = Path(tempfile.mkdtemp(prefix="larder-bench.", dir=os.environ.get("TMPDIR") or "/tmp")).resolve()
    try:
        comparison.run(data)
    finally:
        with ThreadPoolExecutor(16) as pool:  # Each deletion may wait for the disk.
            list(pool.map(shutil.rmtree, list(data.glob("*/data*/"))))
        shutil.rmtree(data)
    return 1 if comparison.results.failures() else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failure as failure:
        sys.exit(f"bench: {failure}")
    except KeyboardInterrupt:
        sys.exit(1)
