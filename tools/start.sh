#!/bin/sh
# shellcheck shell=bash
# Goes from a fresh clone to a running store; see usage().
set -eu
clone=$(dirname "$(dirname "$(readlink -f "$0")")")

# This script begins in sh, so that a machine without bash also learns what it lacks.
"$clone/tools/internal/check-machine.sh" || exit
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
set +o posix

usage()
{
    cat <<END
Usage: start.sh [OPTION]... [DIR]...
Installs the missing Debian packages, builds larder, and runs 'larder server' with these
arguments; see larder-server(8). If they name no directory and no --config, the store is kept
in $clone/data.
END
}

# takes_value NAME: succeeds if the help of `larder server` shows a value after this long or short option.
takes_value()
{
    "$clone/bin/larder" server --help | sed -nE 's/^ +(-(.), )?--([^ ]+) [^ ].*/\3\n\2/p' | grep -qixFe "$1"
}

# names_directory ARGUMENT...: succeeds if the arguments name a directory, or a file that may name one.
names_directory()
{
    local name
    while [ $# -gt 0 ]; do
        name=${1#-}
        name=${name#-}
        case $1 in
        --)
            [ $# -gt 1 ]
            return
            ;;
        -?*) [[ ! ${name,,} =~ ^(dir|replace|config)(=|$) ]] || return 0 ;;
        *) return 0 ;;
        esac
        if [ $# -gt 1 ] && takes_value "$name"; then shift; fi
        shift
    done
    return 1
}

if [[ ${1:-} == --help || ${1:-} == -h ]]; then
    usage
    exit
fi
"$clone/tools/internal/build.sh"
names_directory "$@" || set -- "$clone/data" "$@"
exec "$clone/bin/larder" server "$@"
