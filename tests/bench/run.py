"""Measures larder beside its limits (the rows of rows.py), or beside an earlier build (rows_base.py),
by the means of means.py, into the table of report.py. tools/internal/bench.sh says how it is called.
Everything is below one directory of its own, and goes away at the end; an interrupted run writes what
it has.

Turns delete what the one before has written. ext4 without a journal passes over inodes that were
freed within the last minute one by one, so writes are somewhat slower there than in a first run."""
import os
import shutil
import signal
import sys
import tempfile
import time

import means
import report
import rows
import rows_access_log
import rows_background
import rows_base
import rows_churn
import rows_client_keys
import rows_cluster_cost
import rows_cpu
import rows_downloads
import rows_drain
import rows_erasure
import rows_find
import rows_import
import rows_index
import rows_machines
import rows_masters
import rows_nights
import rows_quota
import rows_reads
import rows_repair
import rows_restore
import rows_s3
import rows_shards
import rows_slow_disks
import rows_small_puts
import rows_status
import rows_store_key
import rows_tool
import rows_trees

QUICK_LIMIT, FULL_LIMIT = 210, 40 * 60  # seconds, that the rows share


def settings():
    full = bool(os.environ.get("FULL"))
    base = bool(os.environ.get("BENCH_BASE"))
    turns = int(os.environ.get("BENCH_TURNS") or (9 if base else 5 if full else 3))
    seconds = float(os.environ.get("BENCH_SECONDS") or (3 if full else 1))
    limit = FULL_LIMIT if full or base else QUICK_LIMIT * max(1, turns / 3) * max(1, seconds)
    return full, turns, seconds, limit


def check(wanted):
    """Says what is missing, and ends where nothing can be measured."""
    for path in [means.BIN + "/larder", means.TOOLS + "/tool_fill"]:
        if not os.path.exists(path):
            sys.exit("bench: %s is missing; run `make bench`" % path)
    if any(row.startswith("-") for row in wanted):
        print("Usage: bench.sh [ROW]...   e.g. get-302, put, volume-1M; see the table for all",
              file=sys.stderr)
        sys.exit(2)
    if not means.nginx_path():
        print("nginx is missing: rows that need it are skipped (tools/deps.sh bench installs it)")
    if not shutil.which("gnuplot"):
        print("gnuplot is missing: there will be no plot (tools/deps.sh bench installs it)")


def write(bench, seconds):
    build = os.path.join(means.ROOT, "build")
    os.makedirs(build, exist_ok=True)
    path, svg = os.path.join(build, "bench.md"), os.path.join(build, "bench.svg")
    plotted = report.plot(bench.title, bench.rows, svg)
    text = report.markdown(bench, seconds)
    with open(path, "w") as f:
        f.write(text + ("\n![bench](bench.svg)\n" if plotted else ""))
    print("written: build/bench.md%s" % (", build/bench.svg" if plotted else ""))


def interrupted_once(*_):
    """make and the shell may both pass a signal on: the second must not cut the cleaning short."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def main(wanted):
    check(wanted)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, interrupted_once)
    full, turns, seconds, limit = settings()
    root = tempfile.mkdtemp(prefix="larder-bench.", dir=means.http11.temp_root())
    began = time.monotonic()
    bench = rows.Bench(root, full, turns, seconds, os.environ.get("PEER"), wanted, limit,
                       lambda row: print(report.line(row), flush=True))
    print("%s; %d turns of %g s, below %s" % (report.machine(bench), turns, seconds, root),
          flush=True)
    interrupted = False
    try:
        if bench.base:
            rows_base.all_rows(bench)
            rows_cpu.all_rows(bench)
            rows_machines.cpu_rows(bench)
            rows_drain.all_rows(bench)
            rows_reads.all_rows(bench)
            rows_small_puts.all_rows(bench)
            rows_background.rebuild_row(bench)
            rows_slow_disks.all_rows(bench)
        else:
            if means.nginx_path():
                bench.nginx = means.Nginx(os.path.join(root, "nginx")).start()
            rows.all_rows(bench)
            rows_masters.all_rows(bench)
            rows_cluster_cost.all_rows(bench)
            rows_shards.all_rows(bench)
            rows_s3.all_rows(bench)
            rows_quota.all_rows(bench)
            rows_access_log.all_rows(bench)
            rows_tool.all_rows(bench)
            rows_import.all_rows(bench)
            rows.last_rows(bench)
            # These take long to set up, so each gets the whole time limit.
            for module in (rows_small_puts, rows_downloads, rows_status, rows_index, rows_background,
                           rows_repair, rows_erasure, rows_find, rows_churn, rows_client_keys, rows_store_key,
                           rows_restore, rows_nights, rows_slow_disks, rows_trees):
                bench.start_clock()
                module.all_rows(bench)
            rows_machines.link_rows(bench)
    except KeyboardInterrupt:
        interrupted = True
        print("interrupted: what there is, is written")
    finally:
        if bench.nginx:
            bench.nginx.stop()  # SIGKILL would leave its workers
        shutil.rmtree(root, ignore_errors=True)
    if bench.rows:
        write(bench, time.monotonic() - began)
    failed = [r.name for r in bench.rows if any("failed" in n for n in r.notes)]
    if failed:
        print("rows with failures: " + " ".join(failed))
    unknown = [name for name in wanted if not any(row.name.startswith(name) for row in bench.rows)]
    if unknown and not interrupted:
        print("bench: no row of this run begins with %s; a whole run lists the rows" % " or ".join(unknown))
    return 1 if interrupted or failed or unknown else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
