# Functions for test_secrets_*.py, which create credentials, copy them, replace them, and try the copies.
# shellcheck shell=bash

CA=/mnt/disk1/larder/security/ca.pem
SECURITY=/var/lib/larder/secrets/security

# Sends a request, and trusts the store's current CA.
request()
{
    curl -sS --cacert $CA "$@"
}

status_of()
{
    request -o /dev/null -w '%{http_code}\n' "$@"
}

secret_key_of()
{
    awk -v name="$1" '$1 == name {print $2}' "${2:-$SECURITY/credentials}"
}

# Prints the element $1 of the XML file $2.
element()
{
    grep -oP "<$1>\K[^<]*" "$2"
}

add_users()
{
    larder key add app --bucket objects
    larder key policy set readers - <<<'{"Statement": [
        {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::objects/*"}]}'
    larder key add ann --policy readers
    larder key add job --parent app
    await grep ^job $SECURITY/credentials
}

describe_users()
{
    larder key list
    larder key policy show readers
}

# Copies the machine's secrets to $TOP/$1.
copy_secrets()
{
    cp -r $SECURITY "$TOP/$1"
    cp /etc/larder/secret "$TOP/$1"
}

# Adds each kind of session, a presigned URL and a certificate for another site to the copy $TOP/$1.
derive_credentials()
(
    cd "$TOP/$1" || exit
    s3=https://$HOSTNAME:9000 console=https://$HOSTNAME:3080
    request -f --aws-sigv4 aws:amz:us-east-1:sts -u "app:$(secret_key_of app)" -d Action=AssumeRole \
        -o app.session "$s3/"
    request -f --retry 10 -d Action=AssumeRoleWithWebIdentity -d "WebIdentityToken=$(cat ../job-token)" \
        -o sso.session "$s3/"
    request -f -c app.cookies -d access-key=app -d "secret-key=$(secret_key_of app)" "$console/sign-in"
    cat $CA ../issuer.pem >both.pem
    issuer=$(request -f -c sso.cookies -d '' "$console/sign-in/start" | grep -oP "url=\K[^']*" |
        python3 -c 'import html; print(html.unescape(input()))')
    request -fL --cacert both.pem -b sso.cookies -c sso.cookies -o /dev/null "$issuer"
    larder share objects/1 >url
    openssl req -x509 -CA ca.pem -CAkey ca-key.pem -key server.pem -subj /CN=bank.example -out site.pem
)

# verdict NAME WORKS REFUSED COMMAND...: prints which of the two patterns the command's output matches.
verdict()
{
    local said
    said=$("${@:4}" 2>&1) || true
    if [[ $said =~ $2 ]]; then
        said=works
    elif [[ $said =~ $3 ]]; then
        said=refused
    fi
    echo "$1: ${said//$'\n'/ }"
}

# Tries each credential in the copy $TOP/$1 on this machine.
try_credentials()
(
    cd "$TOP/$1" || exit
    object=https://$HOSTNAME:9000/objects/1
    verdict 'cluster secret' 'ACCESS KEY' 'cluster secret' \
        larder key list --master "https://$HOSTNAME:3000" --tls-ca $CA --secret secret
    for name in owner app ann job; do
        verdict "secret key of $name" ^200 ^403 \
            status_of -u "$name:$(secret_key_of $name credentials)" "$object"
    done
    for file in {app,sso}.session; do
        verdict "$file" ^200 ^403 status_of --aws-sigv4 aws:amz:us-east-1:s3 "$object" \
            -u "$(element AccessKeyId "$file"):$(element SecretAccessKey "$file")" \
            -H "x-amz-security-token: $(element SessionToken "$file")" \
            -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'
    done
    for file in {app,sso}.cookies; do
        verdict "$file" '>objects<' 'secret-key' request -L -b "$file" https://store2:3080/buckets
    done
    verdict 'presigned URL' ^200 ^403 status_of "$(cat url)"
    verdict certificate ': OK' 'unable to get local issuer' openssl verify -CAfile $CA site.pem
    verdict 'etcd certificate' etcdserver '^curl: \((35|55|56)\)' \
        request --http1.1 --cacert $SECURITY/etcd-ca.pem --cert etcd.pem "https://$HOSTNAME:2999/version"
    verdict token 'as store5' "token is older than the store's secrets" \
        ssh store5 larder join --dry-run --token "$PWD/token" /mnt/disk1/larder
)

# Starts `larder secrets replace --yes ARGUMENT...` in the background, and returns when it waits for other
# machines, or has ended.
begin_replacing()
{
    rm -f "$TOP"/replacing.*
    (
        status=0
        larder secrets replace --yes "$@" || status=$?
        echo $status >"$TOP/replacing.status"
    ) &>"$TOP/replacing.out" &
    await "grep '^Waiting for' $TOP/replacing.out || [ -s $TOP/replacing.status ]"
}

# Runs the command that it has printed for the other machines.
join_as_advised()
{
    local line
    line=$(grep -m 1 '^  ssh ' "$TOP/replacing.out")
    eval "$line"
}

# Waits until it has ended, and checks that it has succeeded with output that matches $1.
end_replacing()
{
    await "[ -s $TOP/replacing.status ]"
    says "$1" cat "$TOP/replacing.out"
    [ "$(cat "$TOP/replacing.status")" = 0 ]
}
