#!/bin/bash
# The images' `mc`. It has the few commands of MinIO's client that services run inside the server's
# container, in health checks and to create buckets and users. It refuses all others.
set -euo pipefail
umask 077

readonly USAGE="mc alias set ALIAS URL ACCESS_KEY SECRET_KEY
mc ready ALIAS
mc ping --count N ALIAS
mc ls ALIAS
mc mb [--ignore-existing] [--with-versioning] [--with-lock] ALIAS/BUCKET...
mc version enable ALIAS/BUCKET
mc anonymous set private|download|upload|public ALIAS/BUCKET[/PREFIX]
mc admin info ALIAS
mc admin user add ALIAS USER SECRET_KEY
mc admin user svcacct add --access-key KEY --secret-key KEY [--policy FILE] ALIAS USER
mc admin policy create ALIAS POLICY FILE
mc admin policy attach ALIAS POLICY... --user USER"
readonly WITH_VALUE='-@(api|path|region|count|c|config-dir|C|user|u|access-key|secret-key|policy|name|description)'
readonly ADVICE="Run MinIO's own mc in another container, or use 'larder help'; see larder-containers(7)"
readonly TOO_OLD="this mc needs a release of larder after 1.3.0 on every master. $ADVICE"

fail()
{
    echo "mc: $*" >&2
    exit 1
}

refuse() { fail "$1 is not supported, because larder's image has only a small mc. $ADVICE. It accepts:"$'\n'"$USAGE"; }

# report TEXT [MEMBERS]: prints a result. With --json, it prints the further members of an object instead.
report()
{
    if [[ ${options[json]-} ]]; then echo "{\"status\":\"success\"${2:+,$2}}"; else echo "$1"; fi
}

# refuse_option NAME TEXT: omits the name where it may be a secret key that starts with a dash.
refuse_option()
{
    [[ ${words[*]} != @(alias set|config host add|admin user add)\ *\ * ]] ||
        fail "an argument is an unsupported option. If it is a secret key, write '--' before it. $ADVICE"
    refuse "$2 $1"
}

# Sets `words`, and `options` by their long names.
read_arguments()
{
    local name
    while (($#)); do
        name=${1%%=*}
        # shellcheck disable=SC2053 # WITH_VALUE is a pattern.
        if [[ ${name/#--/-} == $WITH_VALUE ]]; then
            [[ $1 == *=* ]] || { (($# > 1)) && shift && set -- "=$1" "${@:2}"; } || fail "$name needs a value"
            case $name in -c) name=count ;; -C) name='config-dir' ;; -u) name=user ;; esac
            options[${name#"${name%%[!-]*}"}]=${1#*=}
            shift
            continue
        fi
        [[ $1 != -*=* ]] || refuse_option "$name" "a value for the option"
        case ${name/#--/-} in
        -q | -quiet | -no-color | -disable-pager | -dp) ;;
        -json | -insecure | -debug | -ignore-existing | -with-versioning | -with-lock | -exit)
            options[${name#"${name%%[!-]*}"}]=1
            ;;
        -p) options[ignore-existing]=1 ;;
        -l) options[with-lock]=1 ;;
        -x) options[exit]=1 ;;
        -h | -help) exec echo "$USAGE" ;;
        -v | -version)
            ((${#words[@]} == 0 && $# == 1)) || refuse "the option $name in a command"
            exec echo "mc from larder's image"
            ;;
        -) words+=("${@:2}") && break ;;
        -*) refuse_option "$name" "the option" ;;
        *) words+=("$1") ;;
        esac
        shift
    done
}

# accept COUNT [OPTION]...: checks the number of a command's arguments, and its options.
accept()
{
    local name
    ((${#words[@]} == $1)) || refuse "'mc $command' with ${#words[@]} arguments"
    for name in "${!options[@]}"; do
        [[ " json insecure config-dir ${*:2} " == *" $name "* ]] || refuse "'mc $command --$name'"
    done
}

# --- Aliases and requests ---

# Sets `file` to the file of the alias $1. Its lines are the URL and ACCESS_KEY:SECRET_KEY.
find_alias()
{
    local dir=${options[config-dir]:-${MC_CONFIG_DIR:-${TMPDIR:-/tmp}/mc-$EUID}}
    [[ $1 =~ ^[A-Za-z][A-Za-z0-9_-]*$ ]] || fail "'$1' is not an alias. Write ALIAS or ALIAS/BUCKET"
    [[ ! -e $dir || (-O $dir && ! -L $dir) ]] ||
        fail "cannot keep aliases in $dir, which is a link or belongs to another user. Set MC_CONFIG_DIR"
    file=$dir/$1.alias
}

# Splits ALIAS[/BUCKET[/PREFIX]] into `url`, `key`, `bucket` and `prefix`.
resolve()
{
    local alias=${1%%/*} rest=$1/ file host
    rest=${rest#*/} bucket=${rest%%/*} prefix=${rest#*/} prefix=${prefix%/} key=
    [[ $bucket =~ ^([a-z0-9][a-z0-9.-]*)?$ ]] ||
        fail "'$bucket' cannot be a bucket. Use lowercase letters, digits, dots and hyphens"
    find_alias "$alias"
    if host=$(printenv "MC_HOST_$alias"); then
        [[ $host =~ ^(https?://)((.*)@)?([^@]+)$ ]] || fail "MC_HOST_$alias must be http://KEY:SECRET@HOST:PORT"
        url=${BASH_REMATCH[1]}${BASH_REMATCH[4]%/} key=${BASH_REMATCH[3]}
    elif [[ -e $file ]]; then
        { IFS= read -r url && IFS= read -r key; } <"$file"
    elif [[ $alias == local ]]; then
        url=http://localhost:9000
    else
        fail "there is no alias '$alias'. Create it with 'mc alias set'"
    fi
}

resolve_bucket()
{
    resolve "$1"
    [[ $bucket ]] || fail "'$1' names no bucket. Write ALIAS/BUCKET"
}

# Prints $1 as a string of JSON, which curl's configuration understands too.
quote()
{
    local text=${1//\\/\\\\}
    text=${text//\"/\\\"} text=${text//$'\n'/\\n} text=${text//$'\r'/\\r}
    printf '"%s"' "${text//$'\t'/\\t}"
}

# request METHOD PATH [CURL_OPTION]...: sets `body`, and succeeds if the response does. Otherwise, it sets
# `problem`. It waits for a server that is still starting. The secret key stays out of curl's arguments,
# and so does a body in `secret_body`.
request()
{
    local status attempt config= flags=(--silent --show-error --globoff --max-time 60)
    [[ ! $key ]] || config="user = $(quote "$key")"
    [[ ! $secret_body ]] || config+=$'\n'"data-raw = $(quote "$secret_body")"
    [[ ! $key ]] || flags+=(--aws-sigv4 aws:amz:us-east-1:s3 -H "x-amz-content-sha256: UNSIGNED-PAYLOAD")
    [[ ! ${options[insecure]-} ]] || flags+=(--insecure)
    for ((attempt = 1; ; attempt++)); do
        body=$(curl --disable "${flags[@]}" --config - --request "$1" --write-out '\n%{http_code}' "${@:3}" \
            --url "$url$2" <<<"$config" 2>&1) ||
            body=$(grep -o 'curl: (.*' <<<"$body" || true)$'\n000' # Even a 200 may have been cut off.
        status=${body##*$'\n'} body=${body%$'\n'*}
        [[ $status == @(000|503) ]] && ((attempt < ${attempts:-10})) || break
        sleep 1
    done
    problem=${body:-the response has the status $status}
    ! [[ $body =~ \<Message\>(.*)\</Message\> || $body =~ \"Message\":\"([^\"]*) ]] || problem=${BASH_REMATCH[1]}
    [[ $status == 2?? ]]
}

# --- Commands ---

# Like MinIO's mc, this checks the server and the access key unless --api is given.
set_alias()
{
    local file
    accept 4 api path
    find_alias "${words[0]}"
    url=${words[1]%/} key=${words[2]}:${words[3]}
    [[ $url =~ ^https?://[^/@[:space:]]+$ ]] || fail "the URL is not valid. Write it as in http://localhost:9000"
    [[ ${options[api]-} ]] || request GET / || [[ $body == *'<Code>AccessDenied<'* ]] ||
        fail "cannot use $url with this access key: $problem"
    { mkdir -p "${file%/*}" && printf '%s\n' "$url" "$key" >"$file.$$" && mv "$file.$$" "$file"; } ||
        fail "cannot save the alias. Set MC_CONFIG_DIR to a directory that user $EUID can create"
    report "Added \`${words[0]}\` successfully."
}

await_readiness()
{
    accept 1
    resolve "${words[0]}"
    until key= attempts=1 request GET /minio/health/cluster; do
        echo "mc: '${words[0]}' is not ready: $problem" >&2
        sleep 1
    done
    report "The cluster '${words[0]}' is ready" '"healthy":true'
}

ping_server()
{
    local left=${options[count]-} result
    accept 1 count exit
    [[ $left =~ ^[1-9][0-9]{0,8}$ || (! $left && ${options[exit]-}) ]] || refuse "'mc ping' without a --count"
    resolve "${words[0]}"
    while true; do
        result=0
        key= attempts=1 request GET /minio/health/live && report "$url is online" || result=1
        [[ $result == 1 || ! ${options[exit]-} ]] && [[ ! $left || $((--left)) != 0 ]] || break
        sleep 1
    done
    ((result == 0)) || fail "$url is offline: $problem"
}

list_buckets()
{
    local pattern='<Name>([^<]*)</Name><CreationDate>([^<T]*)T([^<.Z]*)(.*)'
    accept 1 debug
    resolve "${words[0]}"
    [[ ! $bucket ]] || refuse "listing objects"
    request GET / ${options[debug]:+--include} || fail "cannot list the buckets: $problem"
    [[ ! ${options[debug]-} ]] || echo "$body" >&2
    while [[ $body =~ $pattern ]]; do
        body=${BASH_REMATCH[4]}
        report "[${BASH_REMATCH[2]} ${BASH_REMATCH[3]} UTC]     0B ${BASH_REMATCH[1]}/" \
            "\"type\":\"folder\",\"key\":\"${BASH_REMATCH[1]}/\""
    done
}

enable_versioning()
{
    request PUT "/$bucket?versioning=" \
        --data-raw '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>' ||
        fail "cannot enable versioning for $bucket: $problem"
}

# As in MinIO's mc, a failure does not keep the remaining buckets from being created.
make_buckets()
{
    local target result=0
    accept $((${#words[@]} ? ${#words[@]} : 1)) ignore-existing with-versioning with-lock region
    for target in "${words[@]}"; do
        make_bucket "$target" &
        wait $! || result=1
    done
    return $result
}

# larder, like AWS, accepts a request for a bucket that exists, so this asks first.
make_bucket()
{
    local headers=()
    resolve_bucket "$1"
    [[ ! ${options[with-lock]-} ]] || headers=(-H "x-amz-bucket-object-lock-enabled: true")
    [[ ! $prefix ]] || refuse "creating a folder"
    if ! request GET "/$bucket?location="; then
        request PUT "/$bucket" "${headers[@]}" --data-raw '' || fail "cannot create $1: $problem"
    elif [[ ! ${options[ignore-existing]-} ]]; then
        fail "cannot create $1, because you already own it. Add --ignore-existing to accept that"
    elif [[ ${options[with-lock]-} ]] && ! request GET "/$bucket?object-lock="; then
        fail "$1 exists, and cannot be used with --with-lock: $problem"
    fi
    [[ ! ${options[with-versioning]-} ]] || enable_versioning
    report "Bucket created successfully \`$1\`."
}

# allow RESOURCE ACTIONS [CONDITION]: prints a statement for everyone. Spaces separate the actions.
allow()
{
    printf '{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:%s"],"Resource":["arn:aws:s3:::%s"]%s}' \
        "${2// /\",\"s3:}" "$1" "${3:+,\"Condition\":$3}"
}

# Prints, as one line, the statements that MinIO's mc writes for the permission $1.
statements()
{
    local of_bucket=GetBucketLocation of_objects=
    if [[ $1 != upload ]]; then
        of_objects=GetObject
        allow "$bucket" ListBucket "${prefix:+{\"StringEquals\":{\"s3:prefix\":[\"$prefix\"]\}\}}" && printf ,
    fi
    if [[ $1 != download ]]; then
        of_bucket+=" ListBucketMultipartUploads"
        of_objects+="${of_objects:+ }AbortMultipartUpload DeleteObject ListMultipartUploadParts PutObject"
    fi
    echo "$(allow "$bucket" "$of_bucket"),$(allow "$bucket/$prefix*" "$of_objects")"
}

# check_other_prefix LINE PERMISSION: a line that stays in the policy may grant more than the permission.
# That is an error if the line covers the whole prefix, and gets a warning if it covers a part.
check_other_prefix()
{
    local other=${1##*\"arn:aws:s3:::"$bucket"/}
    other=${other%%\*\"*}
    [[ ($1 == *'"s3:GetObject"'* && $2 != @(download|public)) ||
        ($1 == *'"s3:PutObject"'* && $2 != @(upload|public)) ]] || return 0
    local advice="To close it, run 'mc anonymous set none ${words[1]%%/*}/$bucket/$other'"
    [[ $prefix != "${other%\*}"* ]] ||
        fail "cannot restrict ${words[1]}, because all of $bucket/$other is open to more than that. $advice"
    [[ $other != "$prefix"* ]] || echo "mc: warning: $bucket/$other keeps its own permission. $advice" >&2
}

# rewrite_policy PERMISSION: the policy has a line for each prefix, so that this can change it without parsing
# JSON. The write is conditional, because it could otherwise restore a line that another command has removed.
rewrite_policy()
{
    local permission=$1 first='{"Version":"2012-10-17", "Statement":[' lines=() line kept=
    local condition='If-None-Match: *'
    if request GET "/$bucket?policy="; then
        condition="If-Match: \"$(printf %s "$body" | md5sum | cut -c -32)\""
        mapfile -t lines <<<"$body"
        [[ ${lines[0]} == "$first" && ${lines[-1]} == ']}' ]] ||
            fail "cannot change the policy of $bucket, because another client has written it. $ADVICE"
        unset 'lines[-1]' 'lines[0]'
    elif [[ $body != *'<Code>NoSuchBucketPolicy<'* ]]; then
        fail "cannot read the policy of $bucket: $problem"
    fi
    for line in "${lines[@]}"; do
        [[ $line != *"\"arn:aws:s3:::$bucket/$prefix*\""* ]] || continue
        check_other_prefix "$line" "$permission"
        kept+=${line%,},$'\n'
    done
    [[ $permission == @(none|private) ]] || kept+=$(statements "$permission"),$'\n'
    if [[ $kept ]]; then
        request PUT "/$bucket?policy=" -H "$condition" --data-raw "$first"$'\n'"${kept%,?}"$'\n]}'
    else
        request DELETE "/$bucket?policy=" -H "$condition"
    fi
}

set_anonymous()
{
    local permission=${words[0]-} tries=0
    accept 2
    [[ $permission == @(none|private|download|upload|public) ]] || refuse "the permission '$permission'"
    resolve_bucket "${words[1]}"
    [[ $prefix != *[\"\\[:cntrl:]]* ]] || refuse "a prefix with quotes, backslashes or control characters"
    until rewrite_policy "$permission"; do
        [[ $body != *'<Code>NotImplemented<'*If-*Match* ]] || problem=$TOO_OLD
        [[ $body == *'<Code>PreconditionFailed<'* ]] && ((++tries < 100)) ||
            fail "cannot change the policy of $bucket: $problem"
    done
    report "Access permission for \`${words[1]}\` is set to \`$permission\`"
}

# --- mc admin ---

resolve_store()
{
    resolve "$1"
    [[ ! $bucket ]] || fail "'$1' names a bucket. Write only the alias"
}

# Prints $1 as the value of a parameter in a URL.
encode()
{
    local LC_ALL=C at byte
    for ((at = 0; at < ${#1}; at++)); do
        byte=${1:at:1}
        if [[ $byte == [A-Za-z0-9._~-] ]]; then printf %s "$byte"; else printf %%%02X "'$byte"; fi
    done
}

# admin METHOD PATH [CURL_OPTION]...: sends a request to MinIO's admin API. Older releases of curl sign the
# parameters in the given order, so they must be sorted. curl 8.14 signs a plus sign in them wrongly.
admin()
{
    [[ $2 != *%2B* ]] || refuse "a name with a plus sign"
    request "$1" "/minio/admin/v3/$2" --user-agent "larder-mc madmin-go" "${@:3}"
}

# Sets `document` to the content of the file $1. An inherited descriptor may belong to root, so that this
# user could not open it again.
read_document()
{
    local path=${1/#\/dev\/stdin//dev/fd/0}
    if [[ $path =~ ^/dev/fd/([0-9]+)$ ]]; then
        document=$(cat <&"${BASH_REMATCH[1]}")
    else
        document=$(cat <"$1")
    fi || fail "cannot read the policy in $1. Let user $EUID read that file"
    [[ $document ]] || fail "the policy in $1 is empty"
}

# Sets `native` to the address and port of the native API of the master that serves `url`. That master must
# be a process of this user, whose arguments name both ports.
find_native_api()
{
    local ends address port own process arguments
    ends=$(curl --disable --silent --insecure --noproxy '*' --max-time 60 --output /dev/null \
        --write-out '%{remote_ip} %{remote_port} %{local_ip}' --url "$url/minio/health/live") ||
        fail "cannot connect to $url"
    read -r address port own <<<"$ends"
    for process in /proc/[0-9]*; do
        [[ -O $process && ($address == "$own" || $address == 127.*) ]] || continue
        mapfile -d '' arguments 2>/dev/null <"$process/cmdline" || continue
        [[ ${arguments[0]-} == *larder-master && "${arguments[*]} " == *" --s3=$port "* &&
            ${arguments[*]} =~ \ --listen=\[?([^] ]+)\]?\ --port=([0-9]+) ]] || continue
        # Without TLS, the master accepts secret keys only over loopback.
        case ${BASH_REMATCH[1]} in
        "$address") native=$address ;;
        0.0.0.0) [[ $address != *:* ]] && native=127.0.0.1 || continue ;;
        ::) [[ $address == *:* ]] && native=::1 || native=127.0.0.1 ;;
        *) continue ;;
        esac
        [[ $native != *:* ]] || native=[$native]
        native+=:${BASH_REMATCH[2]}
        return
    done
    fail "'mc $command' works only for the store in this container, and $url leads elsewhere. $ADVICE"
}

# store_key ACTION ACCESS_KEY SECRET_KEY MEMBERS: adds or updates an access key. MinIO's admin API needs an
# encrypted body for that, so this sends the same change to the native API, with the alias's access key.
store_key()
{
    local native
    ((${#2} >= 3 && ${#3} >= 8)) || fail "an access key needs at least 3 characters, and a secret key at least 8"
    find_native_api
    secret_body="{\"action\":\"$1\",\"access_key\":$(quote "$2"),\"secret_key\":$(quote "$3"),$4}" \
        request POST /admin/accounts --noproxy '*' --connect-to "::$native" -H 'Content-Type: application/json'
}

show_server()
{
    accept 1
    resolve_store "${words[0]}"
    admin GET info && [[ $body =~ \"uptime\":([0-9]+).*\"version\":\"([^\"]*) ]] ||
        fail "cannot get the state of $url: $problem"
    report "$url is online"$'\n'"   Uptime: ${BASH_REMATCH[1]} seconds"$'\n'"   Version: ${BASH_REMATCH[2]}" \
        "\"info\":$body"
}

# As on MinIO, an existing user gets the secret key, is enabled, and keeps its policies.
add_user()
{
    accept 3
    resolve_store "${words[0]}"
    if admin GET "user-info?accessKey=$(encode "${words[1]}")"; then
        store_key update "${words[@]:1}" '"status":"enabled"'
    else
        [[ $body == *XMinioAdminNoSuchUser* ]] && store_key add "${words[@]:1}" '"policies":[]'
    fi || fail "cannot add the user: $problem"
    report "Added user \`${words[1]}\` successfully." "\"accessKey\":$(quote "${words[1]}")"
}

# As on MinIO, this fails if the access key exists. Unlike MinIO's mc, it does not print the secret key.
add_service_account()
{
    local members name document access_key=${options[access-key]-}
    accept 2 access-key secret-key policy name description
    [[ $access_key && ${options[secret-key]-} ]] || refuse "'mc $command' without --access-key and --secret-key"
    [[ ${words[1]} ]] || fail "the name of the user is empty"
    resolve_store "${words[0]}"
    members="\"parent\":$(quote "${words[1]}")"
    for name in name description; do
        [[ ! ${options[$name]-} ]] || members+=",\"$name\":$(quote "${options[$name]}")"
    done
    if [[ ${options[policy]-} ]]; then
        read_document "${options[policy]}"
        members+=",\"dialect\":\"minio\",\"document\":$(quote "$document")"
    fi
    # This waits for a store that is still starting.
    admin GET "info-canned-policy?name=readonly" || fail "cannot add the service account: $problem"
    store_key add "$access_key" "${options[secret-key]}" "$members" ||
        fail "cannot add the service account: ${problem%%. To change it*}"
    report "Access Key: $access_key" "\"accessKey\":$(quote "$access_key")"
}

create_policy()
{
    local document
    accept 3
    resolve_store "${words[0]}"
    read_document "${words[2]}"
    admin PUT "add-canned-policy?name=$(encode "${words[1]}")" --data-raw "$document" ||
        fail "cannot create the policy ${words[1]}: $problem"
    report "Created policy \`${words[1]}\` successfully."
}

# MinIO's request for this is encrypted, so this sends a request that only larder has. The master extends
# the user's list in one step, so that simultaneous commands cannot lose a policy.
attach_policies()
{
    local user=${options[user]-} list= name
    accept $((${#words[@]} > 2 ? ${#words[@]} : 2)) user
    [[ $user ]] || refuse "'mc $command' without --user"
    resolve_store "${words[0]}"
    for name in "${words[@]:1}"; do
        [[ $name ]] || fail "the name of a policy is empty"
        list+=${list:+,}$name
    done
    if ! admin POST "add-user-policies?policyName=$(encode "$list")&user=$(encode "$user")" --data-raw ''; then
        [[ $body != *@("does not have this part"|XMinioAdminVersionMismatch)* ]] ||
            problem=$TOO_OLD
        fail "cannot change the policies of $user: $problem"
    fi
    report "Attached Policies: [${words[*]:1}]"$'\n'"To User: $user"
}

set_policies()
{
    local user list
    accept 3
    [[ ${words[2]} == user=?* ]] || refuse "'mc $command' without user=USER"
    resolve_store "${words[0]}"
    user=${words[2]#user=} list=$(encode "${words[1]}")
    admin PUT "set-user-or-group-policy?isGroup=false&policyName=$list&userOrGroup=$(encode "$user")" \
        --data-raw '' || fail "cannot change the policies of $user: $problem"
    report "Policy \`${words[1]}\` is set on user \`$user\`"
}

declare -A options=()
words=() secret_body=
read_arguments "$@"
for command in "alias set" "config host add" ready ping ls mb "version enable" "anonymous set" "policy set" \
    "admin "{info,"user add","user svcacct add","policy "{create,add,attach,set}} ''; do
    read -ra name <<<"$command"
    [[ ${words[*]:0:${#name[@]}} != "$command" ]] || break
done
# The words after the first may be secret keys.
[[ $command ]] || refuse "this form of 'mc ${words[0]-}'"
words=("${words[@]:${#name[@]}}")
case $command in
"alias set" | "config host add") set_alias ;;
ready) await_readiness ;;
ping) ping_server ;;
ls) list_buckets ;;
mb) make_buckets ;;
"version enable") accept 1 && resolve_bucket "${words[0]}" && enable_versioning && report "$bucket has versioning" ;;
"admin info") show_server ;;
"admin user add") add_user ;;
"admin user svcacct add") add_service_account ;;
"admin policy create" | "admin policy add") create_policy ;;
"admin policy attach") attach_policies ;;
"admin policy set") set_policies ;;
*) set_anonymous ;;
esac
