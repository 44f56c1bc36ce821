#!/bin/bash
# Each option of a program has a row of its own in a table of its page, and the other way round.
# Pages that are named anywhere, as in larder-api(7), are there. LARDER_BIN: the programs (default: bin/)
cd "$(dirname "$0")/.." || exit 1
bin=${LARDER_BIN:-bin}
bad=0

# check PAGE: of the program whose --help is standard input. `--no-NAME` goes with `--NAME`.
check()
{
    diff <(sed -nE 's/^ +(-., )? *(--[a-z0-9-]+).*/\2/p' | sort -u) \
        <(sed -n 's/^| \(`-[^|]*\)|.*/\1/p' "$1" | grep -oE -- '--[a-z0-9-]+' | grep -v '^--no-' | sort -u) |
        sed -n "s|^< |$1 lacks |p; s|^> |$1 has what the program does not: |p" | grep . && bad=1
}
commands=$("$bin/larder" help | sed -nE 's/^  ([a-z-]+) .*/\1/p' | grep -vx -e help -e bench -e console)
check tools/larder/larder.1.md < <(for command in $commands; do "$bin/larder" "$command" --help; done)
check tools/larder/larder-bench.1.md < <("$bin/larder" bench --help)
check tools/larder/larder-console.1.md < <("$bin/larder" console --help)
check master/larder-master.8.md < <("$bin/larder-master" --help)
check volume/larder-volume.8.md < <("$bin/larder-volume" --help)

pages=$(find common master volume tools -name '*.[1-8].md')
for named in $(grep -rhoE 'larder(-[a-z]+)?\([1-8]\)' README.md common master volume tools tests | sort -u); do
    file=$(echo "$named" | sed 's/(\(.\))/.\1.md/')
    echo "$pages" | grep -q "/$file$" || { echo "there is no page $named ($file)"; bad=1; }
done
exit $bad
