#!/bin/sh
# Installs the S3 clients that tests/clients takes from PyPI, in their current versions, into
# ${XDG_CACHE_HOME:-~/.cache}/larder-tests. Clients that are there already are kept; remove
# the directory to get newer ones. If PyPI cannot be reached, this script prints a warning and succeeds,
# so that only the test step `clients` fails.
#
# MinIO and its mc come from conda-forge, if micromamba is installed. Without it, their tests are skipped.
# With the argument "full", the JavaScript SDKs and an OpenID provider come from npm, if that is installed.
set -u

cache=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests
mkdir -p "$cache" && exec 9>"$cache/clients.lock" && flock 9 || exit 1
for pair in mc:minio-client minio:minio-server; do
    name=${pair%:*}
    if [ ! -x "$cache/$name/bin/$name" ] && command -v micromamba >/dev/null; then
        echo "clients.sh: installing $name"
        timeout 300 micromamba create --quiet --yes --prefix "$cache/$name" --override-channels \
            --channel conda-forge "${pair#*:}" || echo "clients.sh: $name could not be installed, so its tests will be skipped"
    fi
done

# Usage: install_into DIRECTORY PACKAGE...
install_into()
{
    venv=$1
    shift
    wanted="$* for $(python3 --version)"
    [ "$(cat "$venv/installed" 2>/dev/null)" != "$wanted" ] || return 0
    echo "clients.sh: installing $wanted"
    if python3 -m venv --clear "$venv" && timeout 900 "$venv/bin/pip" --quiet install --prefer-binary "$@"; then
        echo "$wanted" >"$venv/installed"
    else
        echo "clients.sh: $* could not be installed from PyPI, so tests/clients will fail"
    fi
}

install_into "$cache/clients" awscli boto3 minio pyarrow aws-lambda-powertools pydantic
# awscrt is kept apart, because boto3 and aws would use it instead of their own signing code.
install_into "$cache/crt" awscrt

# Usage: install_from_npm DIRECTORY PACKAGE...
install_from_npm()
{
    prefix=$1
    shift
    [ ! -e "$prefix/installed" ] || return 0
    echo "clients.sh: installing $*"
    mkdir -p "$prefix"
    if timeout 900 npm install --prefix "$prefix" --silent --no-audit --no-fund --ignore-scripts "$@"; then
        touch "$prefix/installed"
    else
        echo "clients.sh: $* could not be installed from npm, so some tests will be skipped"
    fi
}

if [ "${1:-}" = full ] && command -v npm >/dev/null; then
    install_from_npm "$cache/javascript" minio@8 aws-sdk@2 @aws-sdk/client-s3@3
    # Version 9 needs a later Node.js than Debian has.
    install_from_npm "$cache/oidc-provider" oidc-provider@8.8.1
fi
