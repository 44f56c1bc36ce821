#!/bin/sh
# Checks that Python is new enough for the tests, and otherwise says what to install.
# Usage: check-python.sh [PROGRAM]   (default: python3)
set -u
python=${1:-python3}
read -r needed <"$(dirname "$0")/../../.python-version" || exit 1

if version=$("$python" --version 2>/dev/null); then
    "$python" -c "import sys; sys.exit(sys.version_info < (${needed%.*}, ${needed#*.}))" && exit
    found="is $version"
else
    found="is missing"
fi
echo "larder's tests need Python $needed or later, but $python $found. Install Python $needed, for example with" \
    "pyenv, uv or conda, and put its python3 first in PATH. Building and running larder need no Python." >&2
exit 1
