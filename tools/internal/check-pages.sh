#!/bin/bash
# Checks that every manual page has a title, and formats in 80 columns without warnings. Needs lowdown and groff.
# check-links.py checks the links and the references to pages.
cd "$(dirname "$0")/../.." || exit 1
bad=0

for page in tools/manual/README.md tools/manual/{,internals/}*.[1-8].md; do
    name=$(basename "$page" .md)
    [ "$name" != README ] || name=larder-manual.7
    head -n 1 "$page" | grep -q "^# ${name%.*} - ." ||
        { echo "$page must start with '# ${name%.*} - SUMMARY', which becomes its NAME section"; bad=1; }
done

formatted=$(mktemp -d)
trap 'rm -rf "$formatted"' EXIT
tools/internal/man.sh "$formatted" || exit 1
# A program's real output may be wider than a page, so text, console and json blocks are exempt.
sed -snE '/^ *```(text|console|json)$/,/^ *```$/s/^ *//p' tools/manual/{,*/}*.md >"$formatted/output"
for page in "$formatted"/*/*; do
    # On a terminal of 80 columns, man formats for 78. groff does not warn of long lines in examples.
    groff -K utf8 -t -man -T utf8 -ww -r LL=78n -P -cbou "$page" 2>&1 >"$formatted/text" |
        sed "s|^|${page##*/}: |" | grep . && bad=1
    LC_ALL=C.UTF-8 grep -E '.{81}' "$formatted/text" | sed 's/^ *//' | grep -vxFf "$formatted/output" |
        sed "s|^|${page##*/}: wider than 80 columns: |" | grep . && bad=1
done
exit $bad
