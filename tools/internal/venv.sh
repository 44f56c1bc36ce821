#!/bin/sh
# Installs packages from PyPI into the virtual environment ${XDG_CACHE_HOME:-~/.cache}/larder-tests/NAME.
# The environment is kept until the arguments or Python's version change.
# Usage: venv.sh NAME PACKAGE...
set -u
cache=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests
venv=$cache/$1
shift
mkdir -p "$cache" && exec 9>"$venv.venv.lock" && flock 9 || exit 1

wanted="$* for $(python3 --version)"
[ "$(cat "$venv/installed" 2>/dev/null)" != "$wanted" ] || exit 0
echo "venv.sh: installing $wanted"
python3 -m venv --clear "$venv" &&
    timeout 900 "$venv/bin/pip" --quiet install --prefer-binary "$@" &&
    echo "$wanted" >"$venv/installed"
