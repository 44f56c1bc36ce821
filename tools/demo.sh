#!/bin/bash
# Builds larder, starts a master with S3, three volumes and the console in a temporary directory, on the
# README's ports where they are free; stores a file and reads it back, then says what to type next and
# runs until Ctrl-C. Usage: demo.sh [--once] [--masters N]
#   --once       stops after the check; exit status 0 where everything worked
#   --masters N  N masters of one store, over three nodes of etcd
# Nothing is left behind: neither processes nor files.
set -u
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
# These would be those of another store.
unset "${!LARDER_@}"
export LARDER_CONFIG_DIR=

once=
masters=
usage()
{
    echo "Usage: demo.sh [--once] [--masters N]" >&2
    exit 2
}
while [ $# -gt 0 ]; do
    case "$1" in
    --once) once=yes ;;
    --masters)
        shift
        masters=${1:-}
        case "$masters" in [1-9]) ;; *) usage ;; esac
        ;;
    *) usage ;;
    esac
    shift
done

dir=
pids=()
launched=()  # which do not answer yet
fail()
{
    echo "demo.sh: $*" >&2
    for log in "$dir"/*.log; do
        [ -s "$log" ] && { echo "--- ${log##*/}"; tail -n 20 "$log"; } >&2
    done
    exit 1
}

# Runs at every exit: a polite end first, then a sure one.
finish()
{
    trap '' INT TERM HUP
    pids+=("${launched[@]}")
    for pid in "${pids[@]}"; do kill -TERM "$pid" 2>/dev/null; done
    for ((i = 0; i < 100; i++)); do
        alive=
        for pid in "${pids[@]}"; do kill -0 "$pid" 2>/dev/null && alive=yes; done
        [ -n "$alive" ] || break
        sleep 0.1
    done
    for pid in "${pids[@]}"; do kill -KILL "$pid" 2>/dev/null; done
    wait 2>/dev/null
    [ -z "$dir" ] || rm -rf "$dir"
}
trap finish EXIT
trap 'echo; echo "Stopping."; exit 0' INT TERM HUP

# listeners PORT: the sockets that listen there, named as in /proc/PID/fd.
listeners()
{
    cat /proc/net/tcp{,6} 2>/dev/null |
        awk -v port="$(printf ':%04X$' "$1")" '$2 ~ port && $4 == "0A" {print "socket:[" $10 "]"}'
}

# free_port [WANTED]: sets $port to one on which nobody listens now. Should somebody take it before our
# server does, that server ends at once, and start() tries another.
free_port()
{
    port=${1:-}
    until [[ $port && ! $(listeners "$port") ]]; do port=$((10000 + RANDOM % 20000)); done
}

# With setpriv the servers end even when this script is killed in a way that no trap sees.
guard=()
command -v setpriv >/dev/null 2>&1 && guard=(setpriv --pdeathsig TERM)

# launch NAME COMMAND...: starts a server in the background, its output into NAME.log; adds it to
# `launched`.
launch()
{
    local name=$1
    shift
    "${guard[@]}" "$@" </dev/null >"$dir/$name.log" 2>&1 &
    launched+=("$!")
}

# Ends what was launched, and fails.
abandon()
{
    kill -KILL "${launched[@]}" 2>/dev/null
    wait "${launched[@]}" 2>/dev/null
    launched=()
    return 1
}

# answers URL [TEXT]: waits until it does (with TEXT in the answer), then what was launched goes into
# `pids`. Fails where a part of that ends meanwhile, or half a minute is over: then all of it is ended.
answers()
{
    local i pid said
    for ((i = 0; i < 300; i++)); do
        for pid in "${launched[@]}"; do kill -0 "$pid" 2>/dev/null || break 2; done
        if said=$(curl -sf --noproxy '*' -m 2 "$1") && [[ "$said" == *"${2:-}"* ]]; then
            pids+=("${launched[@]}")
            launched=()
            return 0
        fi
        sleep 0.1
    done
    abandon
}

# listens: waits until what was launched has $port, so that nobody else's server is taken for it.
listens()
{
    local i
    for ((i = 0; i < 300; i++)); do
        kill -0 "${launched[0]}" 2>/dev/null || break
        readlink "/proc/${launched[0]}"/fd/* | grep -qxFf <(listeners "$port") && return 0
        sleep 0.1
    done
    abandon
}

# moved NAME WANTED PORT
moved()
{
    [[ ! $2 || $2 == "$3" ]] || echo "Port $2 is taken: $1 is on $3 instead."
}

# start NAME PORT[,S3-PORT] READY-PATH PROGRAM ARGUMENT...: adds --port and --s3 to the arguments, and sets
# $port and $s3_port. A port that is left empty is any.
start()
{
    local name=$1 ports=$2 ready=$3 tries s3=()
    shift 3
    for ((tries = 0; tries < 5; tries++)); do
        if [[ $ports == *,* ]]; then
            free_port "${ports#*,}"
            s3_port=$port s3=(--s3 "$port")
        fi
        free_port "${ports%,*}"
        launch "$name" "$@" --port "$port" "${s3[@]}"
        listens && answers "http://127.0.0.1:$port$ready" || continue
        moved "$name" "${ports%,*}" "$port"
        [[ $ports != *,* ]] || moved S3 "${ports#*,}" "$s3_port"
        return 0
    done
    fail "$name does not start"
}

# start_etcds: three nodes of etcd that know each other; sets $etcds. A port that is taken meanwhile
# makes a node end at once, and all three are started anew.
start_etcds()
{
    local n tries cluster ports
    if [[ $(etcd --version 2>/dev/null) == *"etcd Version: 3."[0-3].* ]]; then
        fail "--masters needs etcd 3.4 or later; download it from etcd.io, and copy it to /usr/local/bin"
    fi
    for ((tries = 0; tries < 5; tries++)); do
        cluster= etcds= ports=()
        for n in 0 1 2; do
            free_port && ports+=("$port")
            free_port && ports+=("$port")
            cluster="$cluster${cluster:+,}etcd$n=http://127.0.0.1:$port"
            etcds="$etcds${etcds:+,}http://127.0.0.1:${ports[2 * n]}"
        done
        for n in 0 1 2; do
            rm -rf "$dir/etcd$n"
            launch "etcd$n" etcd --name "etcd$n" --data-dir "$dir/etcd$n" --log-level error \
                --listen-client-urls "http://127.0.0.1:${ports[2 * n]}" \
                --advertise-client-urls "http://127.0.0.1:${ports[2 * n]}" \
                --listen-peer-urls "http://127.0.0.1:${ports[2 * n + 1]}" \
                --initial-advertise-peer-urls "http://127.0.0.1:${ports[2 * n + 1]}" \
                --initial-cluster "$cluster" --initial-cluster-state new
        done
        answers "http://127.0.0.1:${ports[0]}/health" true && return 0
    done
    fail "etcd does not start"
}

tools/internal/build.sh ${masters:+masters} || exit 1

dir=$(mktemp -d "${TMPDIR:-/tmp}/larder-demo.XXXXXX") || exit 1
volumes=
for n in 1 2 3; do
    start "volume$n" "300$n" /admin/health bin/larder-volume --dir "$dir/volume$n"
    volumes="$volumes${volumes:+,}127.0.0.1:$port"
done
master=(/admin/ready bin/larder-master --volumes "$volumes" --replicas 3)
if [ -n "$masters" ]; then
    start_etcds
    master+=(--cluster "$etcds")
fi
start master 3000,9000 "${master[@]}" --db "$dir/index"
url=http://127.0.0.1:$port s3_url=http://127.0.0.1:$s3_port
urls=$url
for ((n = 2; n <= ${masters:-1}; n++)); do
    start "master$n" , "${master[@]}" --db "$dir/index$n"
    urls=$urls,http://127.0.0.1:$port
done
last=${urls##*,} # the first one is written to, this one is read from
start console 3080 / bin/larder console --no-open -m "$urls"
console=http://127.0.0.1:$port

head -c 3000000 /dev/urandom >"$dir/sent" || fail "cannot write to $dir"
curl -sSf --noproxy '*' -m 60 -L -T "$dir/sent" "$url/demo/file" || fail "the PUT failed"
curl -sSf --noproxy '*' -m 60 -L -o "$dir/received" "$last/demo/file" || fail "the GET failed"
cmp "$dir/sent" "$dir/received" || fail "what came back is not what was sent"
echo "Stored a file of 3,000,000 bytes on three volumes, and read the same bytes back."
if [ -n "$masters" ]; then
    bin/larder verify --masters -m "$urls" || fail "the masters do not have the same index"
fi
[ -z "$once" ] || exit 0

cat <<END

  console  $console   <- open this in a browser
  master   $urls
  S3       $s3_url   (any access key and secret)
  volumes  $volumes
  files    $dir

Try these in another terminal, and the README's lines under "Use it":

  cd $(printf %q "$PWD")
  export PATH="\$PWD/bin:\$PATH" LARDER_MASTER=$urls
  echo hello | larder put greeting
  curl -L $url/greeting
  larder stat greeting
  larder status

Ctrl-C stops everything and removes the files.
END
wait -n "${pids[@]}"
fail "a server ended by itself"
