#!/bin/sh
# Looks for mistakes in the scripts: shellcheck, and ruff by tests/ruff.toml. Where there is no ruff it is
# fetched from PyPI into build/ruff; where that cannot be, it says so and goes on without.
cd "$(dirname "$0")/.." && mkdir -p build || exit 1
failed=0
# SC1007: `CDPATH= cd` is meant so. Notes are matters of taste.
if command -v shellcheck >/dev/null; then
    shellcheck --severity=warning --exclude=SC1007 tools/*.sh tools/package/*.sh tools/package/*.bash \
        tools/package/debian/* .ci/run || failed=1
else
    echo "check-scripts.sh: skipped shellcheck, which is not here (tools/deps.sh test)"
fi

ruff=$(command -v ruff) || ruff=build/ruff/bin/ruff
[ -x "$ruff" ] || { python3 -m venv build/ruff && build/ruff/bin/pip --quiet install ruff; } >build/ruff.log 2>&1
if [ -x "$ruff" ]; then
    "$ruff" check --quiet --no-cache tests || failed=1
else
    echo "check-scripts.sh: skipped ruff, which is neither here nor to be had from PyPI (build/ruff.log)"
fi
exit "$failed"
