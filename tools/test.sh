#!/bin/sh
# shellcheck shell=bash
# Tests larder, from a bare Debian on. It installs what is missing, compiles, and runs the tests with fixed
# seeds. The last line is "N passed, N failed", followed by ", N skipped" if any were. A check of the style
# or a run under ThreadSanitizer counts as one test. A failed test is never retried.
#
# The first tier, which is the default, tests every feature with one release build. The second tier is what
# CI adds to it: the style checks, AddressSanitizer, UBSan and a fixed choice of the other tests. In the full
# suite, the programs have those two sanitizers in them, except in the fault suite, the client tests and the
# tests that cannot run with a sanitizer. ThreadSanitizer runs the tests with the most concurrency once more.
set -u
# This script begins in sh, so that a machine without bash also learns what it lacks.
"$(dirname "$0")/internal/check-machine.sh" || exit
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
set +o posix
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
logs=build/logs
mkdir -p "$logs" || exit 1
quick_steps="quick-unit model quick-cluster quick-clients quick-faults"
shared_steps="format includes scripts pages lists unit"
chosen_steps="ci-tidy ci-cluster ci-clients ci-faults ci-sanitized"
full_steps="$shared_steps tidy tsan-unit model fuzz faults clients cluster"
full_steps+=" cluster-installed tsan-cluster cluster-alone coded-s3 coded-faults"
steps=" ${quick_steps/ model/} $chosen_steps $full_steps "
usage="Usage: test.sh [--ci | --full] [--failed] [--repeat N] [--stall] [--part K/N] [STEP]...
Without arguments, it runs the first tier, which tests every feature within ten minutes.
  --ci        run the second tier, which CI runs after the first
  --full      run the full suite: every test, with sanitizers, and the style checks
  --failed    run only the tests that failed last time, and the steps that were interrupted
  --repeat N  run each unit, cluster, client and fault test N times
  --stall     pause the cluster tests and their servers at random
  --part K/N  divide the step 'cluster' into N parts, and run only part K
$(fmt <<<"The first tier's steps are: $quick_steps")
$(fmt <<<"The second tier's steps are: $shared_steps $chosen_steps")
$(fmt <<<"The full suite's steps are: $full_steps")
cluster-installed has the tests that cannot run with a sanitizer. The logs are in $logs."
only=" " tier='' only_failed='' repeat=1 stall=() part=1/1
while [ $# -gt 0 ]; do
    if [ "$1" = --failed ]; then
        only_failed=yes
    elif [ "$1" = --full ]; then
        tier=$full_steps
    elif [ "$1" = --ci ]; then
        tier="$shared_steps $chosen_steps"
    elif [ "$1" = --part ]; then
        part=${2:-}
        if ! [[ "$part" =~ ^[1-9][0-9]*/[1-9][0-9]*$ && "${part%/*}" -le "${part#*/}" ]]; then
            echo "test.sh: '$part' is not a part such as 2/4." >&2
            exit 2
        fi
        shift
    elif [ "$1" = --stall ]; then
        stall=(--stall)
    elif [[ "$1" = --repeat && "${2:-}" =~ ^[1-9][0-9]*$ ]]; then
        repeat=$2
        shift
    elif [ "$1" = faults-alone ]; then # the former name of a part of this step
        only+="faults "
    elif [ "$1" = first-tier ]; then # the former name of this step
        only+="lists "
    elif [[ "$steps" == *" $1 "* ]]; then
        only+="$1 "
    else
        [ "$1" = --help ] || echo "test.sh: '$1' is not a step or a complete option." >&2
        echo "$usage"
        [ "$1" = --help ] && exit 0 || exit 2
    fi
    shift
done
if [ "$only" = " " ]; then
    only=" $quick_steps "
    [ ! "$only_failed" ] || only=$steps
    [ ! "$tier" ] || only=" $tier "
fi
tools/internal/check-python.sh || exit

# Each step that is to run has a file here until it passes. Its runner lists the failed tests in that file.
# If the file is empty, the step has not run to its end, or consists of one test.
unfinished=build/failed/steps
mkdir -p "$unfinished" || exit 1
if [ "$only_failed" ]; then
    for name in $only; do
        [ -e "$unfinished/$name" ] || only=${only/ $name / }
    done
    [ "$only" != " " ] || { echo "None of these steps failed in its last run, so there is nothing to run." && exit 0; }
else
    for name in $only; do
        : >"$unfinished/$name"
    done
fi
counts=$logs/counts # a line a step: PASSED FAILED
failures=$logs/failures # what is said once more at the end
skips=$logs/skips # lines of the form "N in NAME: REASON"
: >"$skips"
: >"$counts"
: >"$failures"
# A step that takes so long hangs. Its tests have limits of their own, so this is not for slow machines.
limit=7200
# The lines that name a failed test and why: of unittest, check, compilers, sanitizers and make.
errors='^(FAIL|ERROR)|^[A-Za-z.]*(Error|Exception|Interrupt)(:|$)|:[FE]:|(error|warning|SUMMARY|ended after|ran for more than)[: ]|\*\*\*'

# timeout leads a process group of its own: told to end, it ends the whole step.
# shellcheck disable=SC2317 # called by the traps
stop()
{
    jobs -pr | xargs -r kill -TERM 2>/dev/null
    wait
    [ "$BASHPID" != $$ ] || echo "Interrupted. To run the remaining steps: tools/test.sh --failed" >&2
    exit 130
}
trap stop INT TERM HUP

# wanted STEP...: succeeds if any of the steps is to run.
wanted()
{
    local name
    for name; do
        [[ "$only" != *" $name "* ]] || return 0
    done
    return 1
}

# step KIND NAME COMMAND...: runs a step, its output into logs/NAME.log.
#   KIND counted  the log ends in "WHAT: N passed, N failed", which are added
#        one      counts as one test
#        needed   counts only where it fails, and then nothing after it makes sense
step()
{
    local kind=$1 name=$2 log="$logs/$2.log" code passed failed began=$SECONDS options=(--kill-after=20)
    shift 2
    [ "$kind" = needed ] || wanted "$name" || return
    [ "$name" != deps ] || options+=(--foreground) # sudo may ask for a password.
    TEST_STEP=steps/$name timeout "${options[@]}" $((limit * repeat)) "$@" </dev/null >"$log" 2>&1 &
    wait $!
    code=$?
    passed=$((code == 0)) failed=$((code != 0))
    if [ "$kind" = counted ]; then
        # A run that broke off, or says less than its exit status, is a failure too.
        read -r passed failed < <(sed -n 's/^[a-z]*: \([0-9]*\) passed, \([0-9]*\) failed.*/\1 \2/p' "$log" |
            tail -n 1) || { passed=0 failed=1; }
        [ "$code" -eq 0 ] || [ "$failed" -gt 0 ] || failed=1
    elif [ "$kind" = needed ] && [ "$code" -eq 0 ]; then
        passed=0
    fi
    echo "$passed $failed" >>"$counts"
    sed -n 's/^ *skipped \([0-9]* in \)/\1/p' "$log" >>"$skips"
    if [ "$failed" -eq 0 ]; then
        rm -f "$unfinished/$name"
    elif [ "$kind" != needed ]; then
        touch "$unfinished/$name"
    fi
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
# first three and the last three lines of its exception, which often name the cause, and two more tests.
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
                if (i <= 3 || i > lines - 3)
                    print (i == 1 ? "" : "    ") message[i]
            finished = 1
        }
        lines || (traced && /^[A-Za-z_]/) { message[++lines] = $0 }' "$1"
}

# In the background, it leaves the summary to the main shell.
finish()
{
    [ "$BASHPID" = $$ ] || exit 1
    tools/internal/list-skips.sh "$skips" || echo 0 1 >>"$counts"
    printf 'These steps took %d:%02d in all.\n' $((SECONDS / 60)) $((SECONDS % 60))
    cat "$failures"
    [ ! -s "$failures" ] || echo "To run only what has not passed: tools/test.sh --failed"
    awk '$2 == "in" {skipped += $1; next} {passed += $1; failed += $2}
        END {print passed + 0 " passed, " failed + 0 " failed" (skipped ? ", " skipped " skipped" : "")
            exit failed || !passed}' "$counts" "$skips"
    exit
}

unset MAKELEVEL # After `make check`, each log would otherwise end with a line about the directory.
# A newer compiler or library may add a warning, which must not keep a user from testing.
if [[ ! ${CI:-} =~ ^(|0|[Ff]alse)$ ]] || wanted format tidy ci-tidy; then
    export WERROR=${WERROR-1}
fi
jobs=-j$(nproc)
# The sanitizers map much memory at fixed places; without randomized addresses they always find them.
plain_addresses=()
setarch -R true 2>/dev/null && plain_addresses=(setarch -R)
export ASAN_OPTIONS=detect_leaks=1:abort_on_error=0:${ASAN_OPTIONS:-}
export UBSAN_OPTIONS=print_stacktrace=1:${UBSAN_OPTIONS:-}
export TSAN_OPTIONS=halt_on_error=0:second_deadlock_stack=1:${TSAN_OPTIONS:-}
# Their reports need only line numbers, which compile faster than full debug information.
lean="OPT=-O1 -g1 -fno-omit-frame-pointer"
sanitized=("${plain_addresses[@]}" make "$jobs" "SAN=address,undefined" "$lean")
threads=("${plain_addresses[@]}" make "$jobs" SAN=thread "$lean")
# Files with tests that do not go together with a sanitizer, and are skipped there.
mapfile -t unsanitized < <(grep -rlE --include='test_*.py' 'skipIf\((SANITIZED|SMALL)' tests/cluster |
    xargs -n 1 basename -s .py)

# again STEP: succeeds if only the step's failed tests are to run.
again()
{
    [[ "$only_failed" && -s "$unfinished/$1" ]]
}

# start COMMAND...: runs a step in the background.
start()
{
    {
        trap stop INT TERM HUP
        "$@"
    } &
}

# parallel N: prints how many tests run at a time, at N per core. More than 16 would wait for the same disk.
parallel()
{
    local count=$(($1 * $(nproc)))
    echo $((count < 16 ? count : 16))
}

# unit KIND STEP MAKE...: runs C tests.
unit()
{
    step "$@" "UNIT_JOBS=${UNIT_JOBS:-$(parallel 2)}" "REPEAT=$repeat" "FAILED=$(again "$2" && echo 1)"
}

# suite KIND STEP MODE FOLDER [ARGUMENT]...: runs the tests in tests/FOLDER with the programs of build/MODE.
suite()
{
    local out=$PWD/build/$3 bin=$PWD/build/$3/bin options=(--repeat "$repeat") prefix=("${plain_addresses[@]}")
    [ "$3" != release ] || bin=$PWD/bin prefix=()
    [ "$4" != cluster ] || options+=("${stall[@]}")
    ! again "$2" || options+=(--failed)
    step "$1" "$2" env "LARDER_BIN=$bin" "LARDER_PLANTED_BIN=$PWD/build/planted/bin" \
        "CLUSTER_MKVDB=$out/tests/cluster/mkvdb" "FAULTS_LOADER=$out/tests/cluster/loader" \
        "${prefix[@]}" python3 -B "tests/$4/run.py" "${options[@]}" "${@:5}"
}

# These steps only compute, and have no timeouts except for hangs. They get the processor time that the
# cluster tests leave, and do not delay those.
# shellcheck disable=SC2317 # called by start
compute()
{
    chrt --idle --pid 0 "$BASHPID" 2>/dev/null
    wanted unit && step needed unit-build "${sanitized[@]}" unit-build
    wanted ci-sanitized && step needed sample-build "${sanitized[@]}" programs
    wanted faults && step needed planted-build make "$jobs" PLANTED=1 all
    wanted tsan-cluster && step needed tsan-build "${threads[@]}" programs
    wanted tsan-unit && step needed tsan-unit-build "${threads[@]}" unit-threads-build
    wanted fuzz && step needed fuzz-build make "$jobs" fuzz-build
    # The analyzer runs faster if malloc uses huge pages. `make soak` gives it ten times as many states.
    local analyze=(env GLIBC_TUNABLES=glibc.malloc.hugetlb=1 make TIDY_NODES=22500)
    step one tidy "${analyze[@]}" tidy
    step one ci-tidy "${analyze[@]}" tidy-recent
    step counted model make model
    step counted fuzz make fuzz FUZZ_SECONDS=fixed
    return 0
}

# Runs the chosen steps of the first tier. The fault tests have short leases, so they wait for less load.
first_tier()
{
    wanted quick-unit && step needed quick-unit-build tools/internal/make-with-progress.sh "$jobs" unit-build 3>&1
    start unit counted quick-unit nice -n 5 make unit
    CLUSTER_JOBS=${CLUSTER_JOBS:-$(parallel 8)} suite counted quick-cluster release cluster quick
    FAULTS_SECURE=1 start suite counted quick-faults release faults quick
    start suite counted quick-clients release clients quick
    start step counted model nice -n 5 make model
    wait
    only=${only/ model / }
}

# shellcheck disable=SC2086 # a list of steps
if wanted cluster; then
    packages='test'
elif wanted $chosen_steps ${full_steps/ model/}; then
    packages=ci
else
    packages=quick
fi
echo "Installing any missing packages, building and testing. Steps overlap, and some take minutes."
echo "The logs in $logs show their progress."
step needed deps tools/deps.sh "$packages"
CC=$(tools/internal/find-compiler.sh) && export CC # for the builds of earlier releases
# In its "depend mode", ccache does not preprocess a file before it compiles it, which saves a fifth of the
# time. It then overlooks changes in the system's headers, so each state of those gets its own namespace.
CCACHE_NAMESPACE=$(find /usr/include /usr/local/include -type f -printf '%p %s %T@\n' 2>/dev/null | sort | cksum)
export CCACHE_NAMESPACE CCACHE_DEPEND=1
step needed build tools/internal/make-with-progress.sh "$jobs" programs 3>&1
[[ "$only" != *" quick-"* ]] || first_tier
start step one format make -s format-check
start step one includes make includes
start step one scripts make scripts
start step one pages make pages
start step one lists make lists
wait
wanted cluster && step needed asan-build "${sanitized[@]}" programs
wanted ci-cluster ci-clients && step needed previous-release make -s previous-release
wanted cluster clients coded-s3 && step needed earlier-releases make -s earlier-releases
start compute
computing=$!
suite counted cluster san-address,undefined cluster together --part "$part"
# A store of three machines needs a fifth of a core even while its test waits, so few run at a time.
CLUSTER_JOBS=${CLUSTER_JOBS:-$(parallel 4)} suite counted ci-cluster release cluster ci
suite counted ci-clients release clients ci
suite counted ci-faults release faults ci
if ! wait "$computing"; then
    echo "stopped early: the steps beside the cluster tests did not finish" >>"$failures"
    [ -n "$(awk '$2 > 0' "$counts")" ] || echo 0 1 >>"$counts"
    finish
fi

# Steps that would leave a core idle while they wait for their slowest program run together.
start unit counted unit "${sanitized[@]}" unit
unit one tsan-unit "${threads[@]}" unit-threads
suite counted ci-sanitized san-address,undefined cluster sanitized
wait
start suite counted cluster-installed release cluster "${unsanitized[@]}"
# These files have the most concurrency. `make tsan` runs all of them.
start suite one tsan-cluster san-thread cluster test_06_overwrite test_07_crash test_shard_lists \
    test_web_identity_issuer test_web_identity_sign_in
start suite counted clients release clients
wait
TEST_CODED=1 start suite counted coded-s3 release cluster s3_api versions
TEST_CODED=1 start suite counted coded-faults release faults test_kill.KillTest.test_random test_damage \
    test_power.PowerTest.test_ext4 test_automation test_versions.VersionsTest.test_kills \
    test_versions.VersionsTest.test_versions_survive_a_failover \
    test_versions.VersionsTest.test_versions_survive_kills_while_they_move_between_shards
wait
suite counted faults release faults
suite counted cluster-alone release cluster alone
finish
