#!/bin/bash
# The image's entry point. It translates MinIO's command to `larder server`, and runs any other command
# unchanged. The image also has it under the name `minio`, for services that override the entry point.
set -euo pipefail

readonly DISKS_MAX=64 MANUAL="larder-containers(7), 'Replace MinIO in a Compose file'"
readonly USAGE="[minio] server [--address [HOST]:PORT] [--console-address [HOST]:PORT] [--certs-dir DIR] DIR..."

say() { echo "larder: $*" >&2; }

refuse()
{
    say "$@"
    exit 2
}

# Sets `words` and a variable for each option. As in MinIO, an option has one dash or two.
read_arguments()
{
    local name value
    words=() address= console_address= certs_dir= config_dir=
    while (($#)); do
        name=${1%%=*}
        case ${name/#--/-} in
        -address | -console-address)
            if [[ $1 == *=* ]]; then value=${1#*=}; else shift && value=${1-}; fi
            [[ $value ]] || refuse "$name needs a value, such as :9000"
            if [[ $name == *console* ]]; then console_address=$value; else address=$value; fi
            ;;
        -quiet | -json | -anonymous | -compat) say "$name is ignored, because larder has no such option" ;;
        -certs-dir | -S | -config-dir | -C)
            if [[ $1 == *=* ]]; then value=${1#*=}; else shift && value=${1-}; fi
            [[ $value ]] || refuse "$name needs a value, which is a directory"
            if [[ $name == *-@(certs-dir|S) ]]; then certs_dir=$value; else config_dir=$value; fi
            ;;
        -help | -h) exec printf '%s\n' "Usage: $USAGE" "Runs larder in place of MinIO; see $MANUAL." ;;
        -version | -v) exec larder --version ;;
        -) words+=("${@:2}") && break ;;
        -*)
            refuse "$name is not supported. The image accepts '$USAGE'. For larder's own options, begin" \
                "the command with 'larder server'"
            ;;
        *) words+=("$1") ;;
        esac
        shift
    done
}

# take_default VARIABLE NAME: if VARIABLE is empty, moves the environment variable NAME into it.
# `larder server` warns about the MINIO_ variables that are left.
take_default()
{
    [[ ${!1-} ]] && return
    printf -v "$1" %s "${!2-}"
    unset "$2"
}

# Appends to `dirs` what $1 stands for. A range such as {01...16} keeps its leading zeros.
add_directories()
{
    local range='^([^{}]*)\{([0-9]{1,6})\.\.\.([0-9]{1,6})\}(.*)$'
    if [[ $1 == *://* ]]; then
        refuse "URLs of other machines are not supported in MinIO's command. Run 'larder server --machines'" \
            "instead; see larder-server(8), 'Starting all machines with one command'"
    elif [[ $1 =~ $range ]] && ((10#${BASH_REMATCH[2]} <= 10#${BASH_REMATCH[3]})); then
        local before=${BASH_REMATCH[1]} first=${BASH_REMATCH[2]} last=${BASH_REMATCH[3]} after=${BASH_REMATCH[4]}
        local width=1 number path
        [[ $first != 0?* && $last != 0?* ]] || width=${#last}
        for ((number = 10#$first; number <= 10#$last; number++)); do
            printf -v path %s%0*d%s "$before" "$width" "$number" "$after"
            add_directories "$path"
        done
    elif [[ $1 == *[{}]* ]]; then
        refuse "'$1' has an invalid range. Write rising decimal numbers with three dots, as in /data{1...4}"
    else
        ((${#dirs[@]} < DISKS_MAX)) || refuse "there are too many directories; the limit is $DISKS_MAX"
        dirs+=("$1")
    fi
}

# Warns if the directory $1, which need not exist yet, is on the container's own file system.
check_volume()
{
    local existing=$1
    [[ $1 == /* ]] || existing=$PWD/$1
    until unprivileged test -e "$existing/"; do existing=${existing%/*}; done
    [[ $(unprivileged findmnt --noheadings --first-only --output TARGET --target "$existing/") != / ]] ||
        say "warning: $1 is not on a volume, so its objects will be lost when this container is removed or" \
            "recreated. Mount a volume there; see $MANUAL"
}

# split_address OPTION VALUE: sets `host` and `port`. Quotes remain in a command that no shell has read.
split_address()
{
    local pattern='^(\[[0-9a-fA-F:.]+\]|[[:alnum:]._-]*):([1-9][0-9]{0,4})$'
    [[ ${2//[\"\']/} =~ $pattern ]] && ((BASH_REMATCH[2] <= 65535)) ||
        refuse "$1: '$2' is not valid. Give [HOST]:PORT, such as :9000"
    host=${BASH_REMATCH[1]:-0.0.0.0} port=${BASH_REMATCH[2]}
}

is_wildcard() { [[ $1 == 0.0.0.0 || $1 == '[::]' ]]; }

# Appends the addresses and ports to `options`. All of larder's servers listen on the same address.
choose_addresses()
{
    local host port listen advertise s3 console=off native=3000
    take_default address MINIO_ADDRESS
    split_address --address "${address:-:9000}"
    listen=$host advertise=$host s3=$port
    if is_wildcard "$listen"; then advertise=localhost; fi
    [[ ! $certificate ]] || choose_certified_host

    local browser=${MINIO_BROWSER-}
    [[ ! ${browser,,} =~ ^(on|true|1|off|false|0)$ ]] || unset MINIO_BROWSER
    if [[ ! ${browser,,} =~ ^(off|false|0)$ ]]; then
        take_default console_address MINIO_CONSOLE_ADDRESS
        split_address --console-address "${console_address:-$listen:$((s3 == 3080 ? 3081 : 3080))}"
        console=$port
        [[ $host == "$listen" ]] || is_wildcard "$host" ||
            refuse "the console cannot listen on $host while S3 listens on $listen. Give --address and" \
                "--console-address the same host, or set MINIO_BROWSER=off"
        [[ $host == "$listen" ]] || is_wildcard "$listen" || say "the console listens only on $listen, like S3"
    fi

    # The native API and the disks need a row of ports, which must avoid the two that were asked for.
    while ((s3 >= native && s3 <= native + DISKS_MAX || port >= native && port <= native + DISKS_MAX)); do
        native=$((native + 100))
    done
    options+=("--listen=$listen" "--advertise=$advertise" "--s3=$s3" "--console=$console")
    ((native == 3000)) || options+=("--port=$native")
}

has_root_key()
{
    local name
    for name in {MINIO,LARDER}_ROOT_{USER,PASSWORD}{,_FILE}; do
        [[ ${!name-} != *[![:space:]]* ]] || return 0
    done
    return 1
}

# MinIO still accepts the former names of its variables. `larder server` reports a key that lacks one half.
require_root_key()
{
    local suffix
    has_root_key && return
    for suffix in '' _FILE; do
        take_default "MINIO_ROOT_USER$suffix" "MINIO_ACCESS_KEY$suffix"
        take_default "MINIO_ROOT_PASSWORD$suffix" "MINIO_SECRET_KEY$suffix"
    done
    export MINIO_ROOT_USER MINIO_ROOT_USER_FILE MINIO_ROOT_PASSWORD MINIO_ROOT_PASSWORD_FILE
    has_root_key ||
        refuse "there is no default password. Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD in the container's" \
            "environment${MINIO_CONFIG_ENV_FILE:+; MINIO_CONFIG_ENV_FILE is not read}"
}

# With a KMS, MinIO accepts uploads that ask for AES256, so the service's application may depend on that.
accept_uploads_for_kms()
{
    [[ ${MINIO_KMS_SECRET_KEY-}${MINIO_KMS_SECRET_KEY_FILE-}${MINIO_KMS_KES_ENDPOINT-} ]] || return 0
    [[ ! ${LARDER_ALLOW_UNENCRYPTED-}${LARDER_ENCRYPTED_DISKS-} ]] || return 0
    export LARDER_ALLOW_UNENCRYPTED=on
    say "warning: larder has no KMS. It uses a key of its own if the store began with a root password of 16" \
        "characters or more. Otherwise, uploads that ask for AES256 are stored as plain text. To refuse them," \
        "set LARDER_ALLOW_UNENCRYPTED=off; see larder-encryption(7)"
}

if [[ ${0##*/} != minio ]]; then
    case ${1-} in
    minio) shift ;;
    server | gateway | -* | '') ;;
    *) exec "$@" ;;
    esac
fi

scripts=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# shellcheck source=tools/package/certificates.sh
. "$scripts/certificates.sh"

# Only the image `minio` has preparation.sh, which replaces these functions.
unprivileged() { "$@"; }
choose_default_certs_dir() { false; }
look_as_root() { false; }
read_secret() { false; }
read_variables() { :; }
prepare() { :; }
# shellcheck source=tools/package/minio/preparation.sh
[[ ! -e $scripts/preparation.sh ]] || . "$scripts/preparation.sh"

read_arguments "$@"
read_variables
[[ ${words[0]-} == server ]] || refuse "of MinIO's commands, the image accepts only '$USAGE'"
if ((${#words[@]} == 1)); then
    read -rd '' -a words <<<"server ${MINIO_VOLUMES-}" || true
    unset MINIO_VOLUMES
fi
dirs=()
for word in "${words[@]:1}"; do
    ((${#word} < 1024)) || refuse "a directory's path is too long; the limit is 1023 bytes"
    add_directories "$word"
done
((${#dirs[@]})) || refuse "give at least one directory, as in 'server /data'"

# MinIO's image starts in /, so `server data` means the volume on /data.
[[ $PWD != /var/lib/larder ]] || cd /

options=()
choose_tls
# The default zone is the host name, which changes with every container.
options+=(--relay --zone=larder)
choose_addresses
require_root_key
accept_uploads_for_kms
export MINIO_API_CORS_ALLOW_ORIGIN=${MINIO_API_CORS_ALLOW_ORIGIN:-*}

prepare "${dirs[@]}"
for dir in "${dirs[@]}"; do check_volume "$dir"; done

say "MinIO's command runs as: MINIO_API_CORS_ALLOW_ORIGIN=${MINIO_API_CORS_ALLOW_ORIGIN@Q}" \
    "larder server ${options[*]} ${dirs[*]}"
LARDER_API_LINE=on exec larder server "${options[@]}" -- "${dirs[@]}"
