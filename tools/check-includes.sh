#!/bin/sh
# Each third-party header is used in exactly one .c file, and dependencies point one way.
bad=0
for header in $(grep -rhoE '#include <(curl|event2|leveldb|jansson|expat|zlib|xxh)[^>]*>' common master volume tools |
    sed 's/.*<\(.*\)>/\1/' | sort -u); do
    users=$(grep -rlF "#include <$header>" common master volume tools)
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

# rooms PART "ROOM...": from the top to the bottom; a file includes what is in its own room or below.
# main and server are above all rooms of their program, what else is beside them is below all.
rooms()
{
    grep -rnoE "#include \"$1/[^\"]+" "$1" | awk -F: -v part="$1" -v names="$2" '
        BEGIN { n = split(names, name, " "); for (i in name) height[part "/" name[i]] = n + 1 - i }
        $1 !~ "^" part "/(main|server)[.]" {
            here = $1; there = $3; sub(/.*"/, "", there)
            sub("/[^/]*$", "", here); sub("/[^/]*$", "", there)
            if (height[there] > height[here]) print $1 " includes a file of " there ", which is above it"
        }'
}
found=$(
    rooms master "s3 admin api http objects shards cluster repair copies volumes shards/map index"
    rooms volume "requests scrub masters objects disk"
    rooms tools/larder "commands console recovery bench api terminal files"
    rooms common "checkpoint access http format base"
)
[ -z "$found" ] || { echo "$found"; bad=1; }
grep -rnE '#include "(master|volume|tools)/' common && bad=1
grep -rnE '#include "(volume|tools)/' master && bad=1
grep -rnE '#include "(master|tools)/' volume && bad=1
grep -rnE '#include "(master|volume)/' tools && bad=1
exit $bad
