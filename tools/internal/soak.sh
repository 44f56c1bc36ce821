#!/bin/bash
# Looks for rare failures until a time budget is used up. `make soak` calls it.
# Usage: soak.sh MINUTES
#
# Each part gets a share of the time that is left, and repeats its test files in random order. A test that
# has begun runs to its end, so a part can overrun, and the later parts then get less. Every part runs even
# if an earlier one has failed. The logs stay in build/logs/soak.
set -u
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit 1
if ! [[ $# = 1 && "$1" =~ ^[1-9][0-9]*$ ]]; then
    echo "soak.sh: the time budget must be a whole number of minutes above 0, such as MINUTES=20." >&2
    exit 2
fi
minutes=$1 logs=build/logs/soak jobs=-j$(nproc)
rm -rf "$logs" && mkdir -p "$logs" || exit 1

# timeout leads a process group of its own, so it passes the signal to the whole part.
# shellcheck disable=SC2317 # called by the trap
stop()
{
    jobs -pr | xargs -r kill -TERM 2>/dev/null
    wait
    exit 130
}
trap stop INT TERM HUP

# share PERCENT: prints that share of the remaining time in seconds, but enough to begin a few tests.
share()
{
    local seconds=$(((minutes * 60 - SECONDS) * $1 / 100))
    echo $((seconds > 10 ? seconds : 10))
}

# start NAME COMMAND...: runs a part in the background.
declare -A running
start()
{
    timeout 0 "${@:2}" </dev/null >"$logs/$1.log" 2>&1 &
    running[$1]=$!
}

# finish NAME: waits for a part, and prints its result.
status=0
finish()
{
    if wait "${running[$1]}"; then
        echo "ok   $1: $(tail -n 1 "$logs/$1.log" | cut -d ' ' -f 2-) (minute $((SECONDS / 60)))"
    else
        status=1
        echo "FAIL $1; see $logs/$1.log"
        grep -E '^(FAIL|ERROR)|\*\*\*' "$logs/$1.log" | head -n 20
    fi
}

# files_with PATTERN: prints the cluster test files that contain it.
files_with()
{
    grep -rlE --include='test_*.py' "$1" tests/cluster | xargs
}

start build make -s "$jobs" programs fuzz-build earlier-releases
wait "${running[build]}" || { cat "$logs/build.log" && exit 1; }

# The analyzer uses only processor time that the tests leave. The next soak continues with the files that
# it does not reach.
start tidy chrt --idle 0 make -s tidy TIDY_SECONDS="$(share 95)"

# The slow cases run once, and take about eight minutes.
[ "$minutes" -lt 15 ] || start slow-cases make -s cluster SOAK=1 TESTS="$(files_with '"SOAK"')"
start new-seeds make -s cluster CLUSTER_SEED=new CLUSTER_ROUNDS=$((minutes < 60 ? 20 : 100)) \
    CLUSTER_JOBS="$(nproc)" FOR_SECONDS="$(share 30)" TESTS="$(files_with 'harness\.seed\(|CLUSTER_ROUNDS')"
finish new-seeds
if [ "$minutes" -lt 15 ]; then echo "skipped slow-cases, which need MINUTES=15"; else finish slow-cases; fi

# Some tests take many minutes in the long form, so a short soak has new seeds for the short form instead.
start faults make -s faults HOURS= FAULTS_FULL="$([ "$minutes" -lt 60 ] || echo 1)" FOR_SECONDS="$(share 50)"
finish faults

start stalls make -s cluster CLUSTER_SEED=new STALL=1 FOR_SECONDS="$(share 55)"
finish stalls

fuzzers=(tests/fuzz/*.c)
start fuzz make -s fuzz FUZZ_SECONDS=$(($(share 80) * $(nproc) / ${#fuzzers[@]} + 1))
finish fuzz
finish tidy
exit "$status"
