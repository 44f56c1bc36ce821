#!/bin/sh
# Builds the etcds that tests/cluster/test_etcd_versions.py tries beside the installed one, as Go modules, into
# ${XDG_CACHE_HOME:-~/.cache}/larder-tests. What is there stays. Without Go, or without its modules,
# they are left out, which is said and no error. The limits keep a machine without a way out from waiting.
set -u
VERSIONS="3.5.16 3.6.17" # of Debian 13; the newest line that is kept up for long

cache=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests
export GOTOOLCHAIN=local GOFLAGS=-buildvcs=false CGO_ENABLED=0

# build VERSION: the program appears under its name only when it is whole.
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
