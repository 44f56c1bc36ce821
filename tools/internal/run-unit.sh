#!/bin/sh
# Runs check programs, UNIT_JOBS at a time. The default is four per core and at most 16, since they mostly
# wait for disks and timers. Limits are for what hangs, not for slow machines: 1800 s a program, and
# ten times what a test allows itself.
# Usage: run-unit.sh [--repeat N] [--failed] PROGRAM...
# --failed runs only those of the programs whose last run failed, as build/failed/unit lists them.
# Prints what those said that failed, and last: "unit: N passed, N failed".

# run-unit.sh --one DIR PROGRAM: in a process of its own; DIR/NAME.said is what is to be printed,
# DIR/NAME.count "PASSED FAILED".
run_one()
{
    name=$(echo "$2" | tr / _)
    log=$1/$name.log
    CK_VERBOSITY=${CK_VERBOSITY:-normal} CK_TIMEOUT_MULTIPLIER=${CK_TIMEOUT_MULTIPLIER:-10} \
        timeout --kill-after=10 1800 "$2" >"$log" 2>&1 </dev/null
    code=$?
    # check's summary: "100%: Checks: 7, Failures: 0, Errors: 0"
    counts=$(sed -n 's/^[0-9]*%: Checks: \([0-9]*\), Failures: \([0-9]*\), Errors: \([0-9]*\).*/\1 \2 \3/p' "$log" |
        awk '{c += $1; f += $2 + $3} END {print c + 0, f + 0}')
    checks=${counts% *}
    bad=${counts#* }
    # check cannot skip a test, so such a test passes, and prints "skipped 1 in NAME: REASON".
    skipped=$(grep -c '^skipped 1 in ' "$log")
    passed=$((checks - bad - skipped))
    if [ "$checks" -eq 0 ] || { [ "$code" -ne 0 ] && [ "$bad" -eq 0 ]; }; then
        echo "FAIL $2: exit status $code after $checks checks"
        cat "$log"
        bad=$((bad + 1))
    elif [ "$bad" -ne 0 ]; then
        echo "FAIL $2"
        cat "$log"
    else
        echo "ok   $2 ($checks)"
        grep '^skipped 1 in ' "$log"
    fi >"$1/$name.said"
    echo "$passed $bad" >"$1/$name.count"
}

if [ "${1:-}" = --one ]; then
    run_one "$2" "$3"
    exit 0
fi

# The user's own settings must not change a verdict.
umask 022
for name in $(env | grep -oE '^(LARDER|MINIO|AWS|RCLONE)_\w+'); do
    unset "$name"
done

repeat=1
only_failed=
while :; do
    case "${1:-}" in
    --repeat) repeat=${2:-} && shift ;;
    --failed) only_failed=yes ;;
    -*) repeat= && break ;;
    *) break ;;
    esac
    [ $# -eq 0 ] || shift
done
if ! [ "$repeat" -ge 1 ] 2>/dev/null || [ $# -eq 0 ]; then
    echo "Usage: run-unit.sh [--repeat N] [--failed] PROGRAM..." >&2
    exit 2
fi

dir=$(mktemp -d) || exit 1
trap 'rm -rf "$dir"' EXIT
list=$(dirname "$0")/../../build/failed/${TEST_STEP:-unit}
mkdir -p "$(dirname "$list")" && cat "$list" >"$dir/earlier" 2>/dev/null
printf '%s\n' "$@" | if [ "$only_failed" ]; then grep -Fx -f "$dir/earlier"; else cat; fi >"$dir/programs"
if [ ! -s "$dir/programs" ]; then
    echo "None of these programs failed in its last run, so there is nothing to run."
    exit 0
fi
grep -Fxv -f "$dir/programs" "$dir/earlier" >"$dir/failed"
passed=0
failed=0
for _ in $(seq "$repeat"); do
    rm -f "$dir"/*.count
    xargs -P "${UNIT_JOBS:-$(($(nproc) < 4 ? 4 * $(nproc) : 16))}" -n 1 "$0" --one "$dir" <"$dir/programs"
    while read -r program; do
        name=$(echo "$program" | tr / _)
        cat "$dir/$name.said"
        read -r good bad <"$dir/$name.count" || { good=0; bad=1; }
        [ "$bad" -eq 0 ] || echo "$program" >>"$dir/failed"
        passed=$((passed + good))
        failed=$((failed + bad))
    done <"$dir/programs"
done
if [ -s "$dir/failed" ]; then sort -u "$dir/failed" >"$list"; else rm -f "$list"; fi
echo "unit: $passed passed, $failed failed"
[ "$failed" -eq 0 ]
