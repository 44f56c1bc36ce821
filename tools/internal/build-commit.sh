#!/bin/sh
# Builds larder as of an earlier commit, once, and prints the directory of its programs.
# Usage: build-commit.sh COMMIT [quick]   (exit status 2: this clone does not have it)
# A quick build is not optimized, so it suits tests but not benchmarks.
root=$(cd "$(dirname "$0")/../.." && pwd)
commit=$(git -C "$root" rev-parse --verify "$1^{commit}") || exit 2
tree=$root/build/base/$commit${2:+-quick}
# Tests that run in parallel may ask for the same commit. One builds it, and the others wait.
mkdir -p "$root/build/base" && exec 9>"$tree.lock" && flock 9 || exit 1
if [ ! -e "$tree/built" ]; then
    # Ignore the variables of a calling make, and the warnings that newer compilers give for old code.
    # ccache keeps the objects for other clones.
    mkdir -p "$tree" && git -C "$root" archive "$commit" | tar -x -C "$tree" &&
        MAKEFLAGS='' CCACHE_NOHASHDIR=1 make -s -C "$tree" -j2 \
            CC="$("$root/tools/internal/find-ccache.sh") $("$root/tools/internal/find-compiler.sh")" \
            CCACHE= SAN= PLANTED= WARN= ${2:+"OPT=-O0 -g0" HARDEN=-fPIE} all >&2 &&
        : >"$tree/built" || exit 1
fi
echo "$tree/bin"
