#!/bin/sh
# Runs the tests with real processes. Usage: run-cluster.sh [OPTION]... [test_NAME[.CLASS[.METHOD]]]...
# --help lists the options.
# Prints what each file said where it failed, and last: "cluster: N passed, N failed".
#   LARDER_BIN       where the programs are (default: bin/)
#   CLUSTER_JOBS     files of tests at a time (default: five a processor, at most 16)
#   CLUSTER_ROUNDS   rounds of kill -9 (default 10)
#   CLUSTER_SMALL    smaller values and fewer of them, for sanitizers
#   CLUSTER_SEED     the seed of the random tests, or "new" (default: a fixed one)
root=$(cd "$(dirname "$0")/.." && pwd)
: "${LARDER_BIN:=$root/bin}"
export LARDER_BIN
exec python3 -B "$root/tests/cluster/run.py" "$@"
