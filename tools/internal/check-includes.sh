#!/bin/sh
# Checks that each third-party header is used in exactly one .c file, and that includes only point
# to lower layers.
bad=0
for header in $(grep -rhoE '#include <(curl|event2|leveldb|jansson|expat|zlib|xxh|argon2|zip|isa-l|unic|uninorm|unistr)[^>]*>' common master volume tools |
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

# layers PART "LAYER...": prints the includes that break the order of PART's directories, which are
# listed from top to bottom. A file may include headers from its own directory and from lower layers.
# Directories joined by "," share a layer, and must not include each other. The files main, server
# and router are above all layers of their program, and the other files next to them are below all.
# A subdirectory that is not listed groups a feature's files, and belongs to its parent's layer.
layers()
{
    grep -rnoE "#include \"$1/[^\"]+" "$1" | awk -F: -v part="$1" -v names="$2" '
        function layer_of(path) {
            do sub("/[^/]*$", "", path); while (!height[path] && path ~ "^" part "/.*/")
            return path
        }
        BEGIN {
            n = split(names, layer, " ")
            for (i in layer) {
                split(layer[i], name, ",")
                for (j in name) height[part "/" name[j]] = n + 1 - i
            }
            top = "^" part "/(main|server|router)[.]"
        }
        $1 !~ top {
            here = $1; there = $3; sub(/.*"/, "", there)
            if (there ~ "^" part "/router[.]") print $1 " includes " there ", which is above it"
            here = layer_of(here); there = layer_of(there)
            if (there != here && height[there] && height[there] >= height[here])
                print $1 " includes a file of " there ", which is not below it"
        }'
}
found=$(
    layers master "s3,admin,api http objects health oidc accounts shards cluster webhooks repair replicas volumes buckets shards/map buckets index access_log"
    layers volume "requests gather,scrub masters objects disk"
    layers tools/larder "commands offsite follow,service console,import,server,status diagnosis recovery bench api http terminal files"
    layers common "checkpoint,gather access,encryption http protocol format base"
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
