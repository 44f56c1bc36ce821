#!/bin/sh
# Checks that a machine without apt can build larder, and names what it lacks. It installs nothing.
# Usage: check-requirements.sh PURPOSE, where PURPOSE is an argument of deps.sh.
set -u
cd "$(dirname "$0")/../.." || exit 1
programs="make pkg-config"
libraries=
case $1 in
build) ;;
masters) programs="$programs etcd" ;;
site) exit 0 ;; # The script that builds the site looks for MkDocs itself.
*) programs="$programs curl openssl rclone ip" libraries=check ;;
esac
tools/internal/find-compiler.sh >/dev/null || exit

missing=$(for name in $programs; do PATH=$PATH:/usr/sbin:/sbin command -v "$name" >/dev/null || echo "$name"; done)
kind=programs
if [ -z "$missing" ]; then
    kind="libraries, or their development files,"
    missing=$(
        for name in $libraries; do pkg-config --exists "$name" || echo "$name"; done
        make -s --no-print-directory missing-libraries
    )
fi
[ -n "$missing" ] || exit 0
echo "deps.sh: these $kind are missing: $(printf '%s' "$missing" | tr '\n' ' ')
This machine has no apt, so install them with its own package manager, and run the command again.
See 'Requirements' in tools/manual/larder-install.7.md." >&2
case $missing in
*libleveldb.a*)
    echo "
larder needs LevelDB's static library to detect a corrupt index, and some distributions, such as Fedora,
have no package of it. Install cmake, a C++ compiler and Snappy's development files, and run these commands
in the source of LevelDB 1.23:
    cmake -B build -DCMAKE_BUILD_TYPE=Release -DCMAKE_POSITION_INDEPENDENT_CODE=ON \\
        -DLEVELDB_BUILD_TESTS=OFF -DLEVELDB_BUILD_BENCHMARKS=OFF -DHAVE_CRC32C=OFF -DHAVE_TCMALLOC=OFF
    cmake --build build && sudo cmake --install build
Or run larder in a container; see 'Run the image' in tools/manual/larder-containers.7.md." >&2
    ;;
esac
exit 1
