#!/bin/sh
# Installs the S3 clients that tests/clients takes from PyPI, in their current versions, into
# ${XDG_CACHE_HOME:-~/.cache}/larder-tests. Clients that are there already are kept; remove
# the directory to get newer ones. If PyPI cannot be reached, this script prints a warning and succeeds,
# so that only the test step `clients` fails.
#
# MinIO, its mc, Helm and the newest rclone come from conda-forge, if micromamba is installed. Without it, their
# tests are skipped.
# axe-core, which checks the console's pages, comes from npm, if that is installed.
# With the argument "full", the JavaScript SDKs and an OpenID provider come from there too,
# and Keycloak comes from Maven Central, if Maven is.
set -u

cache=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests
mkdir -p "$cache" && exec 9>"$cache/clients.lock" && flock 9 || exit 1
for pair in mc:minio-client minio:minio-server helm:kubernetes-helm rclone:rclone; do
    name=${pair%:*}
    if [ ! -x "$cache/$name/bin/$name" ] && command -v micromamba >/dev/null; then
        echo "clients.sh: installing $name"
        timeout 300 micromamba create --quiet --yes --prefix "$cache/$name" --override-channels \
            --channel conda-forge "${pair#*:}" || echo "clients.sh: $name could not be installed, so its tests will be skipped"
    fi
done

# Usage: install_from_pypi NAME PACKAGE...
install_from_pypi()
{
    "$(dirname "$0")/venv.sh" "$@" || echo "clients.sh: an installation from PyPI failed, so tests/clients will fail"
}

install_from_pypi clients awscli boto3 minio pyarrow aws-lambda-powertools pydantic
# awscrt is kept apart, because boto3 and aws would use it instead of their own signing code.
install_from_pypi crt awscrt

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

# test_browser_every_page.py names the same version.
if command -v npm >/dev/null; then
    install_from_npm "$cache/axe-core-4.14.2" axe-core@4.14.2
fi
if [ "${1:-}" = full ] && command -v npm >/dev/null; then
    install_from_npm "$cache/javascript" minio@8 aws-sdk@2 @aws-sdk/client-s3@3
    install_from_npm "$cache/oidc-provider" oidc-provider@9
fi

# Usage: install_keycloak VERSION SHA256
# Unpacks Keycloak into the current directory, and builds it there, so that a test only has to start it.
install_keycloak()
{
    archive=keycloak-quarkus-dist-$1.tar.gz
    timeout 900 mvn --batch-mode --quiet dependency:copy -DoutputDirectory=. \
        "-Dartifact=org.keycloak:keycloak-quarkus-dist:$1:tar.gz" &&
        echo "$2  $archive" | sha256sum --check --quiet &&
        tar --extract --no-same-owner --strip-components=1 --file "$archive" && rm "$archive" &&
        JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1 timeout 900 bin/kc.sh build --db=dev-mem &&
        echo "$1" >installed
}

keycloak=$cache/keycloak version=26.7.3
checksum=77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47
if [ "${1:-}" = full ] && command -v mvn >/dev/null && ! grep -sqxF "$version" "$keycloak/installed"; then
    echo "clients.sh: installing Keycloak $version"
    rm -rf "$keycloak" && mkdir "$keycloak" || exit 1
    if ! (cd "$keycloak" && install_keycloak "$version" "$checksum") >"$keycloak/log" 2>&1; then
        tail -n 5 "$keycloak/log"
        echo "clients.sh: Keycloak could not be installed, so its tests will be skipped"
    fi
fi
