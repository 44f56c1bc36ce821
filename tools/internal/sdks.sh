#!/bin/sh
# Installs the newest releases of AWS's SDKs for tests/clients/s3_clients/test_sdks.py, into
# ${XDG_CACHE_HOME:-~/.cache}/larder-tests/sdks, and prints their versions. An SDK that is there already is
# kept until this script changes; remove the directory to get newer releases. If a toolchain or a registry
# is not available, the script prints a warning and succeeds, and the tests of that SDK are skipped.
set -u

script=$(readlink -f "$0")
programs=$(dirname "$script")/../../tests/clients/s3_clients/sdks
sdks=${XDG_CACHE_HOME:-$HOME/.cache}/larder-tests/sdks
mkdir -p "$sdks" && exec 9>"$sdks/lock" && flock 9 || exit 1

# Each of these functions installs an SDK into the current directory, and writes the file "versions".
install_java()
{
    {
        echo '<project><modelVersion>4.0.0</modelVersion>'
        echo '<groupId>larder.test</groupId><artifactId>sdks</artifactId><version>1</version><dependencies>'
        # Iceberg does not load without the modules for STS and KMS, although the test does not use them.
        printf '<dependency><groupId>%s</groupId><artifactId>%s</artifactId>
            <version>RELEASE</version></dependency>\n' \
            software.amazon.awssdk s3 \
            software.amazon.awssdk s3-transfer-manager \
            software.amazon.awssdk.crt aws-crt \
            software.amazon.awssdk sts \
            software.amazon.awssdk kms \
            org.apache.iceberg iceberg-aws
        echo '</dependencies></project>'
    } >pom.xml &&
        timeout 900 mvn --batch-mode --quiet --update-snapshots dependency:copy-dependencies \
            -DoutputDirectory=lib &&
        (cd lib && ls s3-*.jar aws-crt-*.jar iceberg-aws-*.jar) >versions
}

# The test compiles the program again, which is quick because Go has cached the compiled SDK.
install_go()
{
    cp "$programs/sdk.go" . &&
        go mod init larder.test/sdks &&
        timeout 900 go mod tidy &&
        go build -buildvcs=false -o /dev/null . &&
        rm sdk.go &&
        grep -o 'aws-sdk-go-v2/[a-z]*/s3.*' go.mod >versions
}

install_javascript()
{
    timeout 900 npm install --prefix . --no-audit --no-fund --ignore-scripts \
        @aws-sdk/client-s3 @aws-sdk/lib-storage @aws-sdk/s3-request-presigner &&
        npm ls --prefix . | grep -o '@aws-sdk/.*' >versions
}

# The other client tests get boto3 together with awscli, which may hold it back.
install_python()
{
    python3 -m venv . && timeout 900 bin/pip install boto3 &&
        bin/pip freeze | grep -E 'boto|s3transfer' >versions
}

wanted=$(cksum <"$script")
for pair in java:mvn go:go javascript:npm python:python3; do
    language=${pair%:*} tool=${pair#*:}
    directory=$sdks/$language
    [ "$(cat "$directory/installed" 2>/dev/null)" != "$wanted" ] || continue
    if ! command -v "$tool" >/dev/null; then
        echo "sdks.sh: $tool is missing, so the tests of the $language SDK will be skipped"
        continue
    fi
    echo "sdks.sh: installing the $language SDK"
    rm -rf "$directory" && mkdir "$directory" || exit 1
    if (cd "$directory" && "install_$language") >"$directory/log" 2>&1; then
        echo "$wanted" >"$directory/installed"
        sed 's/^/    /' "$directory/versions"
    else
        tail -n 5 "$directory/log"
        echo "sdks.sh: the $language SDK could not be installed, so its tests will be skipped"
    fi
done
