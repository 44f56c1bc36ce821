#!/bin/bash
# Converts tools/manual to manual pages, which `man -M DIR` can then find, or removes them from DIR. The index
# becomes larder-manual(7). A file in commands/ is appended to the guide of the same name, or becomes a page of
# its own if there is none. The servers, whose files there begin with "larder-", are in section 8. Converting
# needs lowdown.
# Usage: man.sh [--remove] DIR
set -euo pipefail
remove=
if [ "${1-}" = --remove ]; then
    remove=yes
    shift
elif ! command -v lowdown >/dev/null; then
    echo "man.sh: lowdown is missing (apt-get install lowdown)" >&2
    exit 1
fi
dir=${1:?Usage: man.sh [--remove] DIR}
here=$(dirname "$0")
manual=$here/../manual
version=$("$here/../package/version.sh")

# convert NAME.SECTION FILE...: prints the manual page. The last sed turns off hyphenation, which would split
# names. It also removes the frames of lowdown's tables, and gives the remaining width to their last column.
# lowdown would print the backslash of a \| in a table, so a broken bar stands in for it during the conversion.
convert()
{
    awk -v manual="$manual" -f "$here/man-source.awk" "${@:2}" | awk -f "$here/classic-markdown.awk" |
        sed '/^ *|/s/\\|/¦/g' |
        lowdown -s -Tman --out-no-smarty --nroff-nolinks -mshiftheadinglevelby=-1 \
            -mtitle="${1%.*}" -msection="${1##*.}" -msource="larder $version" |
        sed -e '/^\.TH/a .ds AD l\n.ad l\n.nr HY 0' -e 's/^tab(|) expand allbox;/tab(|);/' \
            -e 's/^l l\.$/lw(25n) lx./' -e 's/^l l l\.$/lw(25n) lw(12n) lx./' -e 's/¦\|\\\[u00A6\]/\\(ba/g'
}

# place NAME.SECTION COMMAND...: installs the output of the command as that page, or removes the page.
place()
{
    local target=$dir/man${1##*.}/$1
    if [ "$remove" ]; then
        rm -f "$target"
    else
        "${@:2}" | install -D -m 644 /dev/stdin "$target"
    fi
}

place larder-manual.7 convert larder-manual.7 "$manual/README.md"
declare -A guides references # the files of each page, by its name
for file in "$manual"/{,internals/}*.[1-8].md; do
    guides[$(basename "$file" .md)]=$file
done
for file in "$manual"/commands/*.md; do
    read -r _ name _ <"$file"
    [[ ${guides[$name.8]-} || $file == */commands/larder-* ]] && name=$name.8 || name=$name.1
    references[$name]=$file
    [ "${guides[$name]-}" ] || place "$name" convert "$name" "$file"
done
for name in "${!guides[@]}"; do
    place "$name" convert "$name" "${guides[$name]}" ${references[$name]:+"${references[$name]}"}
done
