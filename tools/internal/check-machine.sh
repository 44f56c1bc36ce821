#!/bin/sh
# Refuses a machine on which no package could make larder build, and says what works instead.
# It uses only what macOS and BusyBox have too.
set -u

refuse()
{
    echo "larder cannot be built here, because it needs $1.
$2" >&2
    exit 1
}

container="Run it in a container instead; see 'Run the image' in tools/manual/larder-containers.7.md."

system=$(uname -s)
[ "$system" = Linux ] || refuse "Linux, and this system is $system" "$container"

if [ "$(getconf LONG_BIT 2>/dev/null)" = 32 ]; then
    case $(uname -m) in
    *64*) advice="The kernel has 64 bits, so you can run a 64-bit container; see tools/manual/larder-containers.7.md." ;;
    *) advice="Install a 64-bit system, or use another machine. A container needs a 64-bit kernel too." ;;
    esac
    refuse "a 64-bit system, and this one has 32 bits" "$advice"
fi

glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) ||
    refuse "glibc, and this system has another C library, such as musl" "$container"

# The releases of Debian and Ubuntu before glibc 2.35 have no packages of these two libraries.
# On other distributions, check-requirements.sh checks their versions.
command -v apt-get >/dev/null || exit 0
case $glibc in
'glibc 2.'[12]? | 'glibc 2.3'[0-4])
    pkg-config --exists 'openssl >= 3 libcurl >= 7.81' 2>/dev/null ||
        refuse "OpenSSL 3 and libcurl 7.81, and this system is older than Debian 12 and Ubuntu 22.04" "$container"
    ;;
esac
