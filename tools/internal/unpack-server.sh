#!/bin/sh
# Unpacks one of Debian's servers for the tests into ${XDG_CACHE_HOME:-~/.cache}/larder-tests/PACKAGE, with the
# packages that it needs and this machine lacks. The server is not installed, because it would start at boot, or
# replace the machine's own. If it cannot be fetched, the script prints a warning and succeeds.
# Usage: unpack-server.sh PACKAGE
set -u

name=$1
cache=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests
mkdir -p "$cache" && exec 9>"$cache/$name.lock" && flock 9 || exit 1
[ ! -d "$cache/$name" ] || exit 0

# The machine's own lists of packages may be missing or outdated, and only root could update those.
apt()
{
    timeout 300 apt-get -q -y -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work" -o Debug::NoLocking=true \
        -o Acquire::Retries=3 "$@"
}

unpack()
{
    mkdir -p lists archives/partial && { apt update || true; } || return
    apt install --download-only --reinstall --no-install-recommends "$name" || return

    for package in archives/*.deb; do
        dpkg-deb --extract "$package" files || return
    done
    mv files "$cache/$name"
}

echo "unpack-server.sh: unpacking $name"
work=$(mktemp -d "$cache/.$name.XXXXXX") || exit 1
(cd "$work" && unpack) >"$work/log" 2>&1 || {
    tail -n 5 "$work/log"
    echo "unpack-server.sh: $name could not be fetched, so its tests will be skipped"
}
rm -rf "$work"
