#!/bin/sh
# Measures larder beside its limits, in one run and in turns; `make bench` builds what it needs first.
# Usage: bench.sh [ROW]...   (a row's name or the beginning of it; the report of a whole run lists them)
# The row "limits" runs the tests that have a speed limit, and fails if one is exceeded. It is part of a
# whole run, unless BASE or PEERS is set.
#   FULL=1           the large rows, too: over an hour, and 25 GB of disk
#   BASE=COMMIT      instead: beside larder as of that commit (or in that directory), in nine turns
#   PEER=URL         another server of this API (minikeyvalue, say), measured in the same turns
#   PEERS=DIR        compare with the programs minio, garage and weed in DIR instead; see tests/bench/README.md
#   BENCH_TURNS      of each comparison (3; FULL: 5)
#   BENCH_SECONDS    of each measurement (1; FULL: 3)
#   TMPDIR           where the servers' directories are: its disk is what is measured
# Writes build/bench.md and build/bench.svg. It needs nginx; gnuplot for the plot.
root=$(cd "$(dirname "$0")/../.." && pwd)
: "${LARDER_BIN:=$root/bin}"
: "${BENCH_TOOLS:=$root/build/release/tests/bench}"
export LARDER_BIN BENCH_TOOLS
if [ -d "${BASE:-}" ]; then
    BENCH_BASE=$(cd "$BASE" && pwd)
    export BENCH_BASE
elif [ -n "${BASE:-}" ]; then
    BENCH_BASE=$("$root/tools/internal/build-commit.sh" "$BASE") || exit 1
    export BENCH_BASE
fi
if [ -n "${PEERS:-}" ]; then
    exec python3 -B "$root/tests/bench/peers/compare.py" "$@"
fi
limits=
[ $# -gt 0 ] || [ -n "${BASE:-}" ] || limits=also
for row; do
    shift
    if [ "$row" = limits ]; then limits=named; else set -- "$@" "$row"; fi
done
status=0
if [ $# -gt 0 ] || [ "$limits" != named ]; then
    python3 -B "$root/tests/bench/run.py" "$@" || status=$?
    [ "$status" -ne 2 ] || exit 2
fi
if [ "$limits" ]; then
    export FAULTS_LOADER="$BENCH_TOOLS/../cluster/loader"
    python3 -B "$root/tests/cluster/run.py" --speed-limits || status=1
    python3 -B "$root/tests/faults/run.py" --speed-limits || status=1
fi
exit "$status"
