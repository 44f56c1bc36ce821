#!/bin/bash
# Builds tools/package/Containerfile as localhost/larder:VERSION, and saves the image if a file is named.
# Usage: build-image.sh [OUT.tar]   It needs root, podman and debootstrap; podman.sh lists the variables.
set -euo pipefail
out=${1:+$(realpath -m "$1")}
cd "$(dirname "$0")/../.."
. tests/release/podman.sh

image=localhost/larder:$(tools/package/version.sh)
base=$(base_image trixie 13-slim)
mkdir -p "$cache/image-ccache"
# The build only fetches packages, and listens on no port.
podman build "${podman_flags[@]}" --network host --layers --force-rm --volume "$cache/image-ccache:/var/cache/ccache" \
    --build-arg "BASE=$base" --build-arg "VERSION=$(tools/package/version.sh --package)" \
    -t "$image" -f tools/package/Containerfile .
if [ "$out" ]; then
    rm -f "$out.new"
    podman save --quiet -o "$out.new" "$image"
    mv "$out.new" "$out"
fi
