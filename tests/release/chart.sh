#!/bin/bash
# Installs the Helm chart on a real Kubernetes node, and restarts, deletes and fills its pods under load.
# Usage: chart.sh IMAGE.tar [CHECK]...   build-image.sh makes the image, and chart.py lists the checks.
# It needs what one-node-kubernetes.sh needs.
set -euo pipefail
[[ -f ${1-} ]] || { echo "usage: chart.sh IMAGE.tar [CHECK]..." >&2; exit 2; }
archive=$(realpath "$1") && shift
cd "$(dirname "$0")/../.."
tools/internal/clients.sh
python=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests/clients/bin/python
exec tests/release/one-node-kubernetes.sh "$archive" "$python" -Bu tests/release/chart.py "$archive" "$@"
