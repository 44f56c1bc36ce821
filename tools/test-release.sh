#!/bin/bash
# Runs the release tier, which tests the workflows, the package's upgrade, the image and the chart. It needs
# root, and installs what is missing. The last line is "N passed, N failed". tests/README.md has the details.
set -u
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
steps="workflows package image chart"
logs=build/logs
image=$PWD/build/release-tier/image.tar
usage="Usage: test-release.sh [STEP]...
The steps are: $steps. The logs are in $logs."
for name; do
    [ "$name" != --help ] || { echo "$usage" && exit 0; }
    [[ " $steps " == *" $name "* ]] || { echo "test-release.sh: '$name' is not a step. $usage" >&2 && exit 2; }
done
chosen=" ${*:-$steps} "
if [ "$chosen" != " workflows " ] && [ "$(id -u)" != 0 ]; then
    echo "test-release.sh: every step except 'workflows' runs containers, and needs root." >&2
    exit 2
fi
tools/internal/check-python.sh || exit
mkdir -p "$logs" "${image%/*}" || exit 1
passed=0 failed=0

# timeout leads its own process group, and passes the signal on to the whole step.
trap 'jobs -pr | xargs -r kill -TERM; wait; exit 130' INT TERM HUP

wanted()
{
    [[ $chosen == *" $1 "* ]]
}

# run NAME COMMAND...: runs a command with its output in the log. A failure is counted and shown.
run()
{
    local log=$logs/release-$1.log began=$SECONDS status=0
    timeout --kill-after=120 7200 "${@:2}" </dev/null >"$log" 2>&1 &
    wait $! || status=$?
    if [ "$status" = 0 ]; then
        echo "ok   $1 ($((SECONDS - began)) s)"
        return
    fi
    echo "FAIL $1 ($((SECONDS - began)) s), exit status $status; the end of $log:"
    tail -n 60 "$log"
    failed=$((failed + 1))
    return 1
}

# step NAME COMMAND...: runs tests. They count as one, unless their log has a line "WHAT: N passed, N failed".
step()
{
    local good=0 bad=0 counts
    ! run "$@" || good=1
    counts=$(sed -n 's/^[a-z]*: \([0-9]*\) passed, \([0-9]*\) failed.*/\1 \2/p' "$logs/release-$1.log" | tail -n 1)
    # run() has counted one of the failures, unless the command succeeded in spite of them.
    [ ! "$counts" ] || { bad=$((${counts#* } - !good)) good=${counts% *}; }
    passed=$((passed + good)) failed=$((failed + (bad > 0 ? bad : 0)))
}

! wanted workflows || step workflows tests/release/workflows.sh
if [ "$chosen" != " workflows " ] && run deps tools/deps.sh release; then
    CC=$(tools/internal/find-compiler.sh) && export CC # for the builds of earlier releases
    ! wanted package ||
        step package python3 -B tests/release/run.py test_apt_upgrade test_offsite_drill test_manual_stores
    if { wanted image || wanted chart; } && run image-build tests/release/build-image.sh "$image"; then
        ! wanted image || step image env "LARDER_IMAGE=$image" "LARDER_MINIO_IMAGE=${image%.tar}-minio.tar" \
            python3 -B tests/release/run.py test_image test_image_emergencies test_compose
        ! wanted chart || step chart tests/release/chart.sh "$image"
    fi
fi
echo "$passed passed, $failed failed"
[ "$failed" = 0 ] && [ "$passed" != 0 ]
