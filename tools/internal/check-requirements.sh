#!/bin/sh
# Checks that a machine without dpkg can build larder, and names what it lacks. It installs nothing.
# Usage: check-requirements.sh PURPOSE, where PURPOSE is an argument of deps.sh.
set -u
cd "$(dirname "$0")/../.." || exit 1
compiler=${CC:-cc}
programs="${compiler%% *} make pkg-config"
libraries=
case $1 in
build) ;;
masters) programs="$programs etcd" ;;
site) exit 0 ;; # The script that builds the site looks for MkDocs itself.
*) programs="$programs python3 curl openssl rclone ip" libraries=check ;;
esac
[ "$1" != coverage ] || programs="$programs gcov gcov-tool gcovr"

missing=$(for name in $programs; do PATH=$PATH:/usr/sbin:/sbin command -v "$name" >/dev/null || echo "$name"; done)
kind=programs
if [ -z "$missing" ]; then
    kind="libraries, or their development files,"
    missing=$(
        getconf GNU_LIBC_VERSION >/dev/null 2>&1 || echo glibc
        for name in $libraries; do pkg-config --exists "$name" || echo "$name"; done
        make -s --no-print-directory missing-libraries
    )
fi
[ -n "$missing" ] || exit 0
echo "deps.sh: these $kind are missing: $(printf '%s' "$missing" | tr '\n' ' ')
This machine has no dpkg, so install them with its own package manager, and run the command again.
See 'Requirements' in tools/manual/larder-install.7.md." >&2
exit 1
