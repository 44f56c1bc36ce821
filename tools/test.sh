#!/bin/bash
# Everything that this project tests, from a bare Debian on: installs what is missing, builds without
# warnings, checks the style, runs the unit, flow, cluster, client and package tests and the short form of the fault
# suite, and fuzzes each parser for some seconds. The last line is "N passed, N failed"; a check of the
# style or a run under ThreadSanitizer counts as one test. The logs stay in build/logs.
# Usage: test.sh [STEP]...
#
# Each test runs once, and what it runs has AddressSanitizer and UBSan in it. Exceptions: the fault
# suite, the S3 clients, and tests that measure or do not bear it, take the programs as they are installed;
# what threads do to each other is looked at once more by ThreadSanitizer. Steps that compute run beside
# those that wait; those that measure have the machine to themselves at the end.
set -u
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
logs=build/logs
mkdir -p "$logs" || exit 1
only=" $* "
counts=$logs/counts # a line a step: PASSED FAILED
failures=$logs/failures # what is said once more at the end
: >"$counts"
: >"$failures"
current=() # processes to end with this one
# A step that takes so long hangs. Its tests have limits of their own, so this is not for slow machines.
limit=7200
# The lines that name a failed test and why: of unittest, check, compilers, sanitizers and make.
errors='^(FAIL|ERROR)|^[A-Za-z.]*(Error|Exception|Interrupt)(:|$)|:[FE]:|(error|warning|SUMMARY|ended after|ran for more than)[: ]|\*\*\*'

# timeout leads a process group of its own: told to end, it ends the whole step.
# shellcheck disable=SC2317 # called by the traps
stop()
{
    [ ${#current[@]} -eq 0 ] || kill -TERM "${current[@]}" 2>/dev/null
    wait
    exit 130
}
trap stop INT TERM HUP

# step KIND NAME COMMAND...: runs a step, its output into logs/NAME.log.
#   KIND counted  the log ends in "WHAT: N passed, N failed", which are added
#        one      counts as one test
#        always   the same, whichever steps were asked for
#        needed   counts only where it fails, and then nothing after it makes sense
step()
{
    local kind=$1 name=$2 log="$logs/$2.log" code passed failed began=$SECONDS
    shift 2
    if [[ "$kind" != needed && "$kind" != always && "$only" != "  " && "$only" != *" $name "* ]]; then
        return
    fi
    timeout --kill-after=20 "$limit" "$@" </dev/null >"$log" 2>&1 &
    current=($!)
    wait "${current[0]}"
    code=$?
    current=()
    passed=$((code == 0)) failed=$((code != 0))
    if [ "$kind" = counted ]; then
        # A run that broke off, or says less than its exit status, is a failure too.
        read -r passed failed < <(sed -n 's/^[a-z]*: \([0-9]*\) passed, \([0-9]*\) failed$/\1 \2/p' "$log" |
            tail -n 1) || { passed=0 failed=1; }
        [ "$code" -eq 0 ] || [ "$failed" -gt 0 ] || failed=1
    elif [ "$kind" = needed ] && [ "$code" -eq 0 ]; then
        passed=0
    fi
    echo "$passed $failed" >>"$counts"
    tell "$kind" "$name" "$code" "$failed" $((SECONDS - began))
    [ "$kind" != needed ] || [ "$failed" -eq 0 ] || finish
}

# tell KIND NAME CODE FAILED SECONDS: in one piece, since another step may have something to say, too.
tell()
{
    local log="$logs/$2.log" said
    if [ "$4" -eq 0 ]; then
        said="ok   $2 ($5 s)$(sed -n '$s/^[a-z]*\(: [0-9]* passed.*\)$/\1/p' "$log")"
    else
        [ "$3" -ne 124 ] || echo "$2 was ended after $limit s" >>"$log"
        said="FAIL $2 ($5 s), exit status $3; what $log says of errors, and its end:
$(grep -nE "$errors" "$log" | cut -c 1-300 | head -n 20)
...
$(tail -n 60 "$log")"
        { echo "failed: $2"; summarize "$log" | cut -c 1-200; } >>"$failures"
    fi
    printf '%s\n' "$said"
}

# summarize LOG: prints a few lines that say what failed. For Python, these are the first failed test, the
# first line of its exception and the last three, which often name the cause, and two more failed tests.
summarize()
{
    if ! grep -qE '^(FAIL|ERROR): ' "$1"; then
        grep -E "$errors" "$1" | head -n 4
        return
    fi
    # In unittest's report, a rule precedes each traceback, and another follows the message.
    awk '/^(FAIL|ERROR): / && ++tests <= 3 { print; next }
        tests != 1 || finished || !NF { next }
        /^Traceback / { traced = 1; lines = 0; next }
        /^(==========|----------)/ && lines {
            for (i = 1; i <= lines; i++)
                if (i == 1 || i > lines - 3)
                    print (i == 1 ? "" : "    ") message[i]
            finished = 1
        }
        lines || (traced && /^[A-Za-z_]/) { message[++lines] = $0 }' "$1"
}

finish()
{
    cat "$failures"
    awk '{passed += $1; failed += $2}
        END {print passed + 0 " passed, " failed + 0 " failed"; exit failed || !passed}' "$counts"
    exit
}

# The sanitizers map much memory at fixed places; without randomized addresses they always find them.
plain_addresses=()
setarch -R true 2>/dev/null && plain_addresses=(setarch -R)
export ASAN_OPTIONS=detect_leaks=1:abort_on_error=0:${ASAN_OPTIONS:-}
export UBSAN_OPTIONS=print_stacktrace=1:${UBSAN_OPTIONS:-}
export TSAN_OPTIONS=halt_on_error=0:second_deadlock_stack=1:${TSAN_OPTIONS:-}
# Their reports need only line numbers, which compile faster than full debug information.
quick="OPT=-O1 -g1 -fno-omit-frame-pointer"
sanitized=("${plain_addresses[@]}" make -j2 "SAN=address,undefined" "$quick")
threads=("${plain_addresses[@]}" make -j2 SAN=thread "$quick")
# Files with tests that do not go together with a sanitizer, and are skipped there.
mapfile -t unsanitized < <(grep -lE 'skipIf\((SANITIZED|SMALL)' tests/cluster/test_*.py | xargs -n 1 basename -s .py)

computing()
{
    trap stop INT TERM HUP
    step one format make format-check
    step one includes make includes
    step one scripts make scripts
    step one pages make pages
    step counted model make model
    if [[ "$only" == "  " || "$only" == *cluster* ]]; then # what the other half runs
        step always asan-build "${sanitized[@]}" programs
        step always tsan-build "${threads[@]}" programs
    fi
    : >"$logs/built"
    step counted unit "${sanitized[@]}" unit
    step one tsan-unit "${threads[@]}" unit-threads
    # With a low priority, this step uses the time in which the cluster tests wait, and ends after them.
    # It runs faster if malloc uses huge pages.
    step one tidy nice env GLIBC_TUNABLES=glibc.malloc.hugetlb=1 make -k -j2 tidy TIDY_NODES=22500
    step counted fuzz make -j2 fuzz FUZZ_SECONDS=2
}

# with MODE COMMAND...: tests with the programs of build/MODE. Not by way of make: two of them at a time
# would read what the other is writing.
with()
{
    local out=$PWD/build/$1 bin=$PWD/build/$1/bin
    [ "$1" != release ] || bin=$PWD/bin
    shift
    export LARDER_BIN=$bin CLUSTER_MKVDB=$out/tests/cluster/mkvdb FAULTS_LOADER=$out/tests/cluster/loader
    export LARDER_PLANTED_BIN=$PWD/build/planted/bin
    "$@"
}

waiting()
{
    trap stop INT TERM HUP
    with release step counted faults python3 -B tests/faults/run.py together
    with release step counted cluster-installed tools/run-cluster.sh "${unsanitized[@]}"
    with release step counted clients python3 -B tests/clients/run.py
    until [ -e "$logs/built" ]; do sleep 1; done
    with san-address,undefined step counted cluster "${plain_addresses[@]}" tools/run-cluster.sh together
    # These files have the most concurrency. `make tsan` runs all of them.
    with san-thread step one tsan-cluster "${plain_addresses[@]}" tools/run-cluster.sh test_06_overwrite test_07_crash \
        test_shard_lists
}

step needed deps tools/deps.sh test
step needed build make -j2 programs
step needed planted make -j2 PLANTED=1 all
rm -f "$logs/built"
if [ $# -eq 0 ]; then
    computing &
    current=($!)
    waiting &
    current+=($!)
    wait
    current=()
else
    computing
    waiting
fi
with release step counted cluster-alone tools/run-cluster.sh alone
with release step counted faults-alone python3 -B tests/faults/run.py alone
finish
