#!/bin/sh
# Prints the version in common/base/version.h. Usage: version.sh [--package]
# With --package, a git checkout appends +TIME.COUNT, which makes the version of a later commit higher. TIME
# is that of the newest commit, which a shallow clone knows too. COUNT, the number of commits, breaks ties.
set -eu
cd "$(dirname "$0")/../.."
version=$(sed -n 's/^#define LARDER_VERSION "\(.*\)"/\1/p' common/base/version.h)
case $* in
'') ;;
--package)
    # An explicit directory also works for root in a user's checkout, and excludes an enclosing repository.
    if times=$(git --git-dir=.git log --no-show-signature --format=%ct 2>/dev/null); then
        newest=$(echo "$times" | sort -n | tail -n 1)
        version=$version+$(date -u -d "@$newest" +%Y%m%d%H%M%S).$(echo "$times" | wc -l)
    fi
    ;;
*)
    echo "Usage: version.sh [--package]" >&2
    exit 2
    ;;
esac
echo "$version"
