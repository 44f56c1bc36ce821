#!/bin/sh
# Checks the workflows with actionlint, and the links in .github. If actionlint is missing, micromamba
# installs it from conda-forge into the tests' cache.
set -eu
cd "$(dirname "$0")/../.."
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests/actionlint
PATH=$PATH:$prefix/bin
if ! command -v actionlint >/dev/null; then
    if ! command -v micromamba >/dev/null; then
        echo "workflows.sh: actionlint is missing. Install it, or micromamba, which then fetches it." >&2
        exit 1
    fi
    micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge actionlint
fi
actionlint .github/workflows/*.yml
tools/internal/check-links.py .github
