#!/bin/sh
# Prints the option for the first of these linkers that links a program without a warning, or nothing.
# Asking for its version is not enough: for example, Debian 13's mold cannot read GCC 16's libraries.
# Usage: find-linker.sh 'NAME...' COMPILER [OPTION]...
set -u
names=$1
shift
work=$(mktemp -d) || exit 1
trap 'rm -rf "$work"' EXIT

echo 'int main() {}' >"$work/main.c"
for name in $names; do
    if "$@" "-fuse-ld=$name" -Wl,--fatal-warnings -o "$work/main" "$work/main.c" >/dev/null 2>&1; then
        echo "-fuse-ld=$name"
        break
    fi
done
