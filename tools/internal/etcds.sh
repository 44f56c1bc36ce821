#!/bin/sh
# Builds the additional versions of etcd that the test test_etcd_versions.py uses, into
# ${XDG_CACHE_HOME:-~/.cache}/larder-tests. Versions that are there already are kept. If Go or its modules
# are not available, the script prints a warning and succeeds. The timeouts are for machines that are offline.
set -u
VERSIONS="3.5.16 3.6.18 3.7.5" # Debian 13's version, and the latest release of each later series

cache=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests
export GOTOOLCHAIN=local GOFLAGS=-buildvcs=false CGO_ENABLED=0

# build VERSION: the program gets its final name only once it is complete.
build()
{
    cat >main.go <<'END' &&
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
END
        go mod init larder.test/etcd &&
        timeout 60 go get "go.etcd.io/etcd/server/v3/etcdmain@v$1" &&
        timeout 240 go build -ldflags=-s -o etcd . &&
        mv etcd "$cache/.etcd-$1.$$" &&
        mv "$cache/.etcd-$1.$$" "$cache/etcd-$1"
}

mkdir -p "$cache" || exit 1
for version in $VERSIONS; do
    [ ! -x "$cache/etcd-$version" ] || continue
    if ! command -v go >/dev/null 2>&1; then
        echo "etcds.sh: there is no Go here, so etcd $version is not tried"
        continue
    fi
    echo "etcds.sh: building etcd $version"
    work=$(mktemp -d) || exit 1
    (cd "$work" && build "$version") >"$work/log" 2>&1 || {
        tail -n 5 "$work/log"
        echo "etcds.sh: etcd $version cannot be built here, so it is not tried"
    }
    rm -rf "$work"
done
