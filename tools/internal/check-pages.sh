#!/bin/bash
# Checks the manual pages:
# - The options in a page's tables are exactly those in the --help of its program.
# - Every page has NAME, SYNOPSIS and DESCRIPTION, and formats in 80 columns without warnings.
# LARDER_BIN is the directory of the programs (default: bin/). Needs lowdown and groff.
# check-links.py checks the links and the references to pages.
cd "$(dirname "$0")/../.." || exit 1
bin=${LARDER_BIN:-bin}
bad=0

# check PAGE: compares the page with the --help on standard input. --no-NAME counts as --NAME.
check()
{
    diff <(sed -nE 's/^ +(-., )? *(--[a-z0-9-]+).*/\2/p' | grep -v '^--no-' | sort -u) \
        <(sed -n 's/^| \(`-[^|]*\)|.*/\1/p' "$1" | grep -oE -- '--[a-z0-9-]+' | grep -v '^--no-' | sort -u) |
        sed -n "s|^< |$1 lacks |p; s|^> |$1 lists an option that the program lacks: |p" | grep . && bad=1
}
# A command without a page of its own is described in larder(1).
others=()
for command in $("$bin/larder" help | sed -nE 's/^  ([a-z-]+) .*/\1/p' | grep -vx help); do
    if page=$(compgen -G "tools/manual/larder-$command.[18].md"); then
        check "$page" < <("$bin/larder" "$command" --help)
    else
        others+=("$command")
    fi
done
check tools/manual/larder.1.md < <(for command in "${others[@]}"; do "$bin/larder" "$command" --help; done)
check tools/manual/larder-master.8.md < <("$bin/larder-master" --help)
check tools/manual/larder-volume.8.md < <("$bin/larder-volume" --help)

formatted=$(mktemp -d)
trap 'rm -rf "$formatted"' EXIT
tools/internal/man.sh "$formatted" || exit 1
for page in tools/manual/*.md; do
    name=$(basename "$page" .md)
    [ "$name" != README ] || name=larder-manual.7
    head -n 1 "$page" | grep -q "^# ${name%.*} - ." ||
        { echo "$page must start with '# ${name%.*} - SUMMARY', which becomes its NAME section"; bad=1; }
    for section in SYNOPSIS DESCRIPTION; do
        grep -qx "## $section" "$page" || { echo "$page has no $section section"; bad=1; }
    done
    # On a terminal of 80 columns, man formats for 78. groff does not warn of long lines in examples.
    groff -K utf8 -t -man -T utf8 -ww -r LL=78n -P -cbou "$formatted"/*/"$name" 2>&1 >"$formatted/text" |
        sed "s|^|$page: |" | grep . && bad=1
    LC_ALL=C.UTF-8 grep -E '.{81}' "$formatted/text" | sed "s|^ *|$page: wider than 80 columns: |" |
        grep . && bad=1
done
exit $bad
