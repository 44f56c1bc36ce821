#!/bin/sh
# Installs the missing packages, and builds bin/ if it is out of date. The compiler's output is shown only
# if the build fails. Usage: build.sh [PACKAGES], where PACKAGES is an argument of deps.sh (default: build).
set -eu
cd "$(dirname "$0")/../.."

tools/deps.sh "${1:-build}"
make --question --no-print-directory >/dev/null 2>&1 && exit
echo "Building larder…"
exec 3>&1
if ! output=$(tools/internal/make-with-progress.sh -j"$(nproc)" 2>&1); then
    printf '%s\n' "$output" "build.sh: the build failed; the lines above give the reason" |
        grep -vE '^  (CC|LINK) ' >&2
    exit 1
fi
