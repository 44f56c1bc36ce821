#!/bin/bash
# Converts Markdown pages to manual pages, which `man -M DIR` can then find. Needs lowdown.
# Usage: man.sh DIR PAGE.SECTION.md...
set -euo pipefail
if ! command -v lowdown >/dev/null; then
    echo "man.sh: lowdown is missing (apt-get install lowdown)" >&2
    exit 1
fi
version=$(sed -n 's/^#define LARDER_VERSION "\(.*\)"/\1/p' "$(dirname "$0")/../common/base/version.h")
dir=$1
shift
# The last sed turns off hyphenation, which would split names. It also removes the frames of lowdown's
# tables, and gives the remaining width to their last column.
for page; do
    name=$(basename "$page" .md) section=${page%.md}
    section=${section##*.}
    sed '1s/^# /## NAME\n\n/' "$page" |
        lowdown -s -Tman --out-no-smarty --nroff-nolinks -mshiftheadinglevelby=-1 \
            -mtitle="${name%.*}" -msection="$section" -msource="larder $version" |
        sed -e '/^\.TH/a .ds AD l\n.ad l\n.nr HY 0' -e 's/^tab(|) expand allbox;/tab(|);/' \
            -e 's/^l l\.$/lw(24n) lx./' -e 's/^l l l\.$/lw(24n) lw(12n) lx./' |
        install -D -m 644 /dev/stdin "$dir/man$section/$name"
done
