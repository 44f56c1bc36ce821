#!/bin/sh
# Checks the shell scripts with shellcheck, and the Python code with ruff as configured in tests/ruff.toml.
# The Python code in tools/ must also pass mypy --strict. If ruff and mypy cannot be installed from PyPI, the
# script prints a warning and skips them.
cd "$(dirname "$0")/../.." && mkdir -p build || exit 1
tools/internal/check-python.sh || exit
failed=0
# SC1007 is excluded because `CDPATH= cd` is intentional. Notes below the level of a warning are ignored.
if command -v shellcheck >/dev/null; then
    shellcheck --severity=warning --exclude=SC1007 tools/*.sh tools/*/*.sh tools/package/*.bash \
        tools/package/debian/* tools/package/minio/*.sh tests/release/*.sh .ci/run || failed=1
else
    echo "skipped 1 in scripts: needs shellcheck, which is not here (tools/deps.sh test)"
fi

checkers=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests/checkers/bin
if tools/internal/venv.sh checkers ruff==0.17.9 mypy==2.5.0 >build/checkers.log 2>&1; then
    "$checkers/ruff" check --quiet --no-cache tests || failed=1
    "$checkers/ruff" check --quiet --no-cache --config tests/ruff.toml tools || failed=1
    "$checkers/mypy" --strict --no-error-summary --cache-dir build/mypy tools || failed=1
else
    echo "skipped 2 in scripts: needs ruff and mypy, which could not be installed from PyPI (build/checkers.log)"
fi
exit "$failed"
