#!/bin/bash
# Prints the skipped tests, grouped by reason. Usage: list-skips.sh FILE, with lines "N in NAME: REASON".
#
# If CI is set, it fails unless every skip is expected. A skip is expected if its reason begins with
# "runs in", or if its line matches the extended regular expression in EXPECTED_SKIPS.
set -u

group()
{
    sort -k 3 | awk '{ name = substr($3, 1, length($3) - 1); why = substr($0, index($0, ": ") + 2)
            count[why] += $1; if (!seen[why, name]++) names[why] = names[why] ", " name }
        END { for (why in count) print "  " count[why] " in " substr(names[why], 3) ": " why }' | sort -k 3
}

[ -s "$1" ] || exit 0
echo "These tests were skipped:"
group <"$1"
[[ ! ${CI:-} =~ ^(|0|[Ff]alse)$ ]] || exit 0
unexpected=$(grep -vE "^[^:]*: runs in ${EXPECTED_SKIPS:+|$EXPECTED_SKIPS}" "$1")
[ $? != 1 ] || exit 0
echo "FAIL: CI is set, so these tests must run. Provide what they need, or match them with EXPECTED_SKIPS."
group <<<"$unexpected"
exit 1
