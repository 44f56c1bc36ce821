#!/bin/sh
# Unpacks Debian's Postfix for test_alert_delivery.py into ${XDG_CACHE_HOME:-~/.cache}/larder-tests, with the
# libraries that this machine lacks. The package is not installed, because it would replace the machine's mail
# server, and start at boot. If it cannot be fetched, the script prints a warning and succeeds.
set -u

cache=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests
mkdir -p "$cache" && exec 9>"$cache/postfix.lock" && flock 9 || exit 1
[ ! -d "$cache/postfix" ] || exit 0

# The machine's own lists of packages may be missing or outdated, and only root could update those.
apt()
{
    timeout 300 apt-get -q -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work" -o Acquire::Retries=3 "$@"
}

unpack()
{
    mkdir lists && { apt update || true; } && apt download postfix || return
    for library in $(dpkg-deb --field postfix_*.deb Depends | tr , '\n' | awk '$1 ~ /^lib/ { print $1 }'); do
        dpkg-query -W -f '${db:Status-Abbrev}\n' "$library" | grep -q '^.i' || apt download "$library" || return
    done

    for package in *.deb; do
        dpkg-deb --extract "$package" files || return
    done
    mv files "$cache/postfix"
}

echo "postfix.sh: unpacking Postfix"
work=$(mktemp -d "$cache/.postfix.XXXXXX") || exit 1
(cd "$work" && unpack) >"$work/log" 2>&1 || {
    tail -n 5 "$work/log"
    echo "postfix.sh: Postfix could not be fetched, so its tests will be skipped"
}
rm -rf "$work"
