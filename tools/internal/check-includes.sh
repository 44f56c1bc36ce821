#!/bin/sh
# Checks that each third-party header is used in exactly one .c file, that the READMEs of the source
# list their folders, and that includes only point to the lower layers of those lists.
bad=0
for header in $(grep -rhoE '#include <(curl|event2|leveldb|jansson|expat|zlib|xxh|argon2|zip|isa-l|unic|uninorm|unistr)[^>]*>' common master volume tools |
    sed 's/.*<\(.*\)>/\1/' | sort -u); do
    users=$(grep -rlF "#include <$header>" common master volume tools)
    # This file hides libcurl's mail behind a header of its own, as the HTTP client does with HTTP.
    [ "$header" != curl/curl.h ] || users=$(echo "$users" | grep -v '/alerts/delivery\.c$')
    if [ "$(echo "$users" | wc -l)" -ne 1 ]; then
        echo "<$header> is included in more than one place:" $users
        bad=1
    fi
    case "$users" in *.h)
        echo "<$header> is included by a header: $users"
        bad=1
        ;;
    esac
done
for library in leveldb jansson; do
    users=$(grep -rlE "#include <$library" common master volume tools | wc -l)
    [ "$users" -le 1 ] || { echo "$library is used in $users files"; bad=1; }
done

# rows PART: prints "FOLDER LAYER" for each row of the table of folders in PART/README.md. The layer is
# missing if the table has none.
rows()
{
    sed -nE 's,^\| (([0-9]+) \| )?`([^`]+)/` \|.*,\3 \2,p' "$1/README.md"
}

# folders PART: prints the differences between PART's folders and the table in its README.
folders()
{
    for folder in "$1"/*/; do
        name=$(basename "$folder")
        rows "$1" | grep -q "^$name " || echo "$1/README.md has no row for $name/"
    done

    previous=0
    rows "$1" | while read -r name layer; do
        [ -d "$1/$name" ] || echo "$1/README.md lists $name/, which does not exist"
        [ "${layer:-0}" -ge "$previous" ] || echo "$1/README.md lists $name/ after a lower layer"
        previous=${layer:-0}
    done
}

# layers PART: prints the includes that break the order of the layers in PART's README, where 1 is the
# top. A file may include headers from its own folder and from lower layers. The files main, server
# and router are above all layers of their program, and the other files next to them are below all.
# A subfolder that is not listed groups a feature's files, and belongs to its parent's layer.
layers()
{
    grep -rnoE "#include \"$1/[^\"]+" "$1" | awk -F: -v part="$1" -v rows="$(rows "$1" | tr '\n' ,)" '
        function folder_of(path) {
            do sub("/[^/]*$", "", path); while (!layer[path] && path ~ "^" part "/.*/")
            return path
        }
        BEGIN {
            split(rows, row, ",")
            for (i in row)
                if (split(row[i], cell, " ") == 2) layer[part "/" cell[1]] = cell[2] + 0
            top = "^" part "/(main|server|router)[.]"
        }
        $1 !~ top {
            here = $1; there = $3; sub(/.*"/, "", there)
            if (there ~ "^" part "/router[.]") print $1 " includes " there ", which is above it"
            here = folder_of(here); there = folder_of(there)
            if (there != here && layer[there] && (!layer[here] || layer[there] <= layer[here]))
                print $1 " includes a file of " there ", which is not below it in " part "/README.md"
        }'
}
found=$(
    folders tools
    for part in master volume tools/larder common; do
        folders $part
        layers $part
    done
)
[ -z "$found" ] || { echo "$found"; bad=1; }
# The object layer, the health summary and the accounts do not handle HTTP requests.
grep -rnE '#include "(common/http/server/http_(request|server)|master/shards/route)[.]h' \
    master/objects master/health master/accounts && bad=1
grep -rnE '#include "(master|volume|tools)/' common && bad=1
grep -rnE '#include "(volume|tools)/' master && bad=1
grep -rnE '#include "(master|tools)/' volume && bad=1
grep -rnE '#include "(master|volume)/' tools && bad=1
exit $bad
