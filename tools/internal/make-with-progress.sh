#!/bin/bash
# Runs make with these arguments. If descriptor 3 is a terminal, it counts the compiled files there.
set -u -o pipefail
[ -t 3 ] || exec make "$@"

# count TOTAL: passes on make's output, and rewrites one line on the terminal.
count()
{
    local line begun=0
    while IFS= read -r line; do
        printf '%s\n' "$line"
        [[ $line == "  CC "* ]] || continue
        begun=$((begun + 1))
        printf '\rCompiling file %d of %d' "$begun" "$1" >&3
    done
    [ "$begun" = 0 ] || echo >&3
}

total=$(make --dry-run "$@" 2>/dev/null | grep -c '^echo "  CC ')
make "$@" 2>&1 3>&- | count "$total"
