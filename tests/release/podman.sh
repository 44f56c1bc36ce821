# The scripts of the release tier source this file, in the top directory of the repository.
# PODMAN_FLAGS has options for `podman build` and `podman run`. DEBIAN_MIRROR is for debootstrap.
# shellcheck shell=bash

cache=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests

# The default also works with hybrid cgroups, and with hard limits that are below podman's defaults.
: "${PODMAN_FLAGS=--runtime runc --cgroup-manager cgroupfs --ulimit nofile=4096:4096 --ulimit nproc=4096:4096}"
export PODMAN_FLAGS
# shellcheck disable=SC2034 # used by the scripts
read -ra podman_flags <<<"$PODMAN_FLAGS"

# base_image CODENAME TAG: prints the name of an image of that Debian release. It is the official image
# debian:TAG if the registry can be reached, and otherwise the result of debootstrap.
base_image()
{
    local official=docker.io/library/debian:$2 own=localhost/larder-base:$1 archive=$cache/debian-$1.tar
    if podman image exists "$official" ||
        { [ ! -e "$archive" ] && timeout 300 podman pull --quiet "$official" >&2; }; then
        echo "$official"
        return
    fi
    [ -e "$archive" ] || bootstrap "$1" "$archive" >&2 || return
    podman image exists "$own" || podman import --quiet \
        --change ENV=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$archive" "$own" >&2 || return
    echo "$own"
}

# bootstrap CODENAME ARCHIVE: archives a minimal Debian. Like the official image, it starts no services.
bootstrap()
(
    echo "The registry cannot be reached, so debootstrap creates the base image of Debian $1."
    mkdir -p "$cache" && work=$(mktemp -d "$2.XXXXXX") || exit
    trap 'rm -rf --one-file-system "$work"' EXIT
    root=$work/root
    # With its own namespace, an interrupted debootstrap leaves nothing mounted.
    unshare --mount debootstrap --variant=minbase "$1" "$root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} >"$work/log" ||
        { tail "$work/log" && exit 1; }
    # The image reaches the mirror in the same way as this machine.
    apt-config dump Acquire::http::Proxy Acquire::Check-Valid-Until Acquire::Check-Date \
        >"$root/etc/apt/apt.conf.d/99mirror" &&
        echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io" &&
        printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d" &&
        rm -f "$root"/var/cache/apt/archives/*.deb "$root"/var/lib/apt/lists/*_* &&
        tar -C "$root" -cf "$work/tar" . && mv "$work/tar" "$2"
)
