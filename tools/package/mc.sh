#!/bin/bash
# The images' `mc`. It runs MinIO's client, which Debian installs as minio-client, and adds only what the
# scripts for release 1.4.0 of the images rely on. Other commands reach the program unchanged.
#
# Unlike the `mc` in MinIO's images, it waits up to ten seconds for a store that is still starting. It refuses
# `update`, `license` and `support`, so that it contacts only its aliases. It still accepts the obsolete commands
# `config host add`, `policy set`, `admin policy add` and `admin policy set`.
set -euo pipefail
shopt -s extglob

WITH_VALUE='@(C|config-dir|H|custom-header|resolve|limit-@(up|down)load|api|path|region|c|count|u|user|g|group'
WITH_VALUE+='|@(access|secret)-key|policy|name|description|comment|expiry)'
UNPRIVILEGED=/usr/lib/larder/unprivileged
DENY_ALL='{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::*"}]}'

fail()
{
    echo "mc: $*" >&2
    exit 1
}

mc() (exec -a mc minio-client "$@")

has_option() { [[ " ${options[*]} " == *\ --@($1)?(=true)\ * ]]; }

# Sets `words`, `options` in the form --NAME[=VALUE], and `arguments`, which has both in their given order.
# `connection` has the options that any further request needs too.
read_arguments()
{
    local name value copy
    while (($#)); do
        name=${1%%=*} name=${name#-} name=${name#-} value=
        # shellcheck disable=SC2053 # WITH_VALUE is a pattern.
        [[ $1 != -* || $1 == *=* || $name != $WITH_VALUE || $# == 1 ]] || set -- "$1=$2" "${@:3}"
        # An inherited pipe may belong to root, so that this user cannot open it again by its name.
        if [[ ${words[0]-} == admin && $1 =~ ^(--?policy=)?/dev/(stdin|fd/([0-9]+))$ ]]; then
            exec {copy}< <(cat <&"${BASH_REMATCH[3]:-0}")
            set -- "${BASH_REMATCH[1]}/dev/fd/$copy" "${@:2}"
        fi
        [[ $1 != *=* ]] || value="=${1#*=}"
        case $1 in
        --) arguments+=("$@") words+=("${@:2}") && break ;;
        -C=* | --C=* | -config-dir=* | --config-dir=*) MC_CONFIG_DIR=${value#=} ;;
        -?*) arguments+=("$1") options+=("--$name$value") ;;
        *) arguments+=("$1") words+=("$1") ;;
        esac
        [[ $1 != -* || $name != @(insecure|resolve) ]] || connection+=("$1")
        shift
    done
}

# --- Aliases ---

# The home directory may be read-only. A new configuration lacks the program's aliases for public servers.
choose_config_dir()
{
    local dir config='{"version":"10","aliases":{"local":{"url":"http://localhost:9000","api":"S3v4","path":"auto"}}}'
    if [[ ${MC_CONFIG_DIR-} && -r $MC_CONFIG_DIR/config.json ]]; then
        [[ -w $MC_CONFIG_DIR || ${words[0]-} == @(alias|config) ]] || use_copy "$(<"$MC_CONFIG_DIR/config.json")"
        return
    fi
    for dir in ${MC_CONFIG_DIR:+"$MC_CONFIG_DIR"} {"${TMPDIR:-/tmp}",/dev/shm}/mc-$EUID; do
        (umask 077 && mkdir -p "$dir" 2>/dev/null) && [[ -O $dir && -w $dir && ! -L $dir ]] || continue
        [[ ${MC_CONFIG_DIR:-$dir} == "$dir" ]] ||
            echo "mc: warning: user $EUID does not own $MC_CONFIG_DIR, so the aliases are in $dir" >&2
        MC_CONFIG_DIR=$dir
        [[ -e $dir/config.json ]] || { echo "$config" >"$dir/new.$$" && mv -n "$dir"/{"new.$$",config.json}; } || true
        rm -f "$dir/new.$$"
        return
    done
    fail "cannot keep aliases anywhere. Set MC_CONFIG_DIR to a directory that user $EUID owns or can create"
}

# use_copy CONFIGURATION: the program writes next to its configuration, even if it only reads an alias.
use_copy()
{
    MC_CONFIG_DIR= && choose_config_dir
    MC_CONFIG_DIR+=/copy-$(md5sum <<<"$1" | cut -c -32)
    (umask 077 && mkdir -p "$MC_CONFIG_DIR" && cd "$MC_CONFIG_DIR" && echo "$1" >new.$$ && mv new.$$ config.json)
}

# save_alias NAME URL ACCESS_KEY:SECRET_KEY [CHECK...]: the program itself would refuse to save a short key.
save_alias()
(
    umask 077
    local key=${3//\\/\\\\} draft=$MC_CONFIG_DIR/draft.$$ config
    key=${key//\"/\\\"} key=${key//$'\t'/\\t}
    trap 'rm -rf "$draft"' EXIT
    mkdir -p "$draft" && cat "$MC_CONFIG_DIR/config.json" >"$draft/config.json"
    MC_CONFIG_DIR=$draft mc alias set --api S3v4 -- "$1" "$2" "access-$$" "secret-$$" >/dev/null
    config=$(<"$draft/config.json") config=${config/\"access-$$\"/\""${key%%:*}"\"}
    printf '%s\n' "${config/\"secret-$$\"/\""${key#*:}"\"}" >"$draft/config.json"
    (($# == 3)) || MC_CONFIG_DIR=$draft "${@:4}" >/dev/null
    mv "$draft/config.json" "$MC_CONFIG_DIR"
)

# Release 1.4.0 kept each alias in a file of its own. In MC_HOST_NAME, it allowed a colon in the secret key,
# which the program would take for the start of a session token. Those tokens are much longer.
adopt_aliases()
{
    local file url key name
    for file in "$MC_CONFIG_DIR"/*.alias; do
        { IFS= read -r url && IFS= read -r key; } 2>/dev/null <"$file" || continue
        save_alias "$(basename "$file" .alias)" "$url" "$key"
        rm -f "$file"
    done
    for name in "${!MC_HOST_@}"; do
        [[ ${!name} =~ ^(https?://)([^:]*:[^:]*:.{0,80})@([^@]+)$ ]] || continue
        save_alias "${name#MC_HOST_}" "${BASH_REMATCH[1]}${BASH_REMATCH[3]}" "${BASH_REMATCH[2]}"
        unset "$name"
    done
}

# Succeeds if $1 is ALIAS[/PATH]. Sets `url` to the alias's URL, or empties it.
is_alias()
{
    url=
    [[ $aliases =~ \"alias\":\""${1%%/*}"\",\"URL\":\"([^\"]+) ]] && url=${BASH_REMATCH[1]}
}

# The program would take an unknown alias for a local directory, and report success.
require_alias()
{
    is_alias "$1" || [[ $1 != [A-Za-z]* ]] ||
        fail "there is no alias '${1%%/*}'. Create it with 'mc alias set', or write ./${1%%/*} for a directory"
}

# Waits about ten seconds for the server at `url`, which may still be starting. After that, the program reports
# what is wrong.
await_server()
{
    local deadline=$((SECONDS + 10)) probe=(curl --disable -skg -o /dev/null -w '%{http_code}' --max-time 10)
    while [[ $url == http?(s)://* && $("${probe[@]}" "${url%/}/minio/health/cluster/read") == @(000|503) ]] &&
        ((SECONDS < deadline)); do
        sleep 0.5
    done
}

# --- Commands ---

# run COMMAND...: the program accepts "--" only before the first operand.
run() { mc "$@" "${options[@]}" -- "${operands[@]}"; }

set_alias()
{
    local name=${operands[0]-} url=${operands[1]-} access=${operands[2]-} secret=${operands[3]-} check=()
    has_option 'api=*' || await_server
    if [[ $access && $secret ]] && ((${#access} < 3 || ${#secret} < 8)); then
        has_option 'api=*' || check=(mc ls "${connection[@]}" "$name")
        save_alias "$name" "$url" "$access:$secret" "${check[@]}"
        echo "Added \`$name\` successfully."
    else
        run alias set
    fi
}

# Fails if the bucket exists, as on MinIO, even if the store is of a release that accepts mc's request. Start scripts
# rely on it: `mc mb X && mc anonymous set download X` must not reopen a bucket that has since been closed.
# Without a region, `version info` first asks for the bucket's location, which needs the least permission.
make_bucket()
{
    local url status=404 operands=("$1")
    require_alias "$1"
    [[ ! $url || ${1%/} != +([!/])/+([!/]) ]] ||
        status=$(MC_REGION= AWS_REGION= mc version info --debug "${connection[@]}" "$1" 2>&1 |
            grep -oP 'HTTP/[\d.]+ \K[24]\d\d' | sort || true)
    case $status in
    2*) ;;
    4*) run mb && exit || exit ;;
    *) mc version info "${connection[@]}" "$1" >/dev/null && fail "cannot tell whether $1 exists. Try again" || exit ;;
    esac
    has_option 'p|ignore-existing' ||
        fail "cannot create $1, because you already own it. Add --ignore-existing to accept that"
    ! has_option 'l|with-lock' || mc retention info --default "${connection[@]}" "$1" >/dev/null ||
        fail "$1 exists, and cannot be used with --with-lock"
    ! has_option with-versioning || mc version enable "${connection[@]}" "$1" >/dev/null
    if has_option json; then
        echo "{\"status\":\"success\",\"bucket\":\"$1\"}"
    else
        echo "Bucket created successfully \`$1\`."
    fi
}

# As in the program, a failure does not keep the remaining buckets from being created.
make_buckets()
{
    local target result=0
    for target in "${operands[@]}"; do
        make_bucket "${target//+(\/)//}" &
        wait $! || result=1
    done
    return $result
}

# Replaces the policies of a user or a group. Attaching comes first, so that nobody ever lacks both an old and a new Deny.
set_policies()
{
    local alias=${operands[0]} kind=user name old new surplus=()
    [[ ${operands[2]} != g?(roup)=* ]] || kind=group
    options+=("--${operands[2]}")
    old=$(MC_JSON=false mc admin "$kind" info "${connection[@]}" --no-color -- "$alias" "${operands[2]#*=}" |
        sed -En 's/^Policy(Name)?: *//p')
    IFS=, read -ra old <<<"$old"
    IFS=, read -ra new <<<"${operands[1]}"
    for name in "${old[@]}"; do [[ ,${operands[1]}, == *,"$name",* ]] || surplus+=("$name"); done
    operands=("$alias" "${new[@]}")
    ((${#new[@]} == 0)) || run admin policy attach
    operands=("$alias" "${surplus[@]}")
    ((${#surplus[@]} == 0)) || run admin policy detach
}

# The program accepts only some characters in the name of a service account. It also refuses a new account's
# policy if MinIO lacks one of its actions or keys, so such an account begins without rights, and is then edited.
add_service_account()
{
    local at name policy= access_key= said svcacct=(admin user svcacct)
    for at in "${!options[@]}"; do
        [[ ${options[at]} != --access-key=* ]] || access_key=${options[at]#*=}
        [[ ${options[at]} != --policy=?* ]] || policy=$(<"${options[at]#*=}") options[at]=--policy=/dev/stdin
        name=${options[at]#--name=}
        [[ ${options[at]} == --name=?* && ! $name =~ ^[A-Za-z][A-Za-z0-9_-]{0,31}$ ]] || continue
        [[ $name == [A-Za-z]* ]] || name=key-$name
        name=${name//[!A-Za-z0-9_-]/-} options[at]=--name=${name:0:32}
        echo "mc: warning: the service account gets the name ${name:0:32}" >&2
    done
    [[ $policy && $access_key ]] || { run "${svcacct[@]}" add < <(echo "$policy") && exit; } || exit
    said=$(run "${svcacct[@]}" add < <(echo "$policy") 2>/dev/null) && echo "$said" && exit
    run "${svcacct[@]}" add < <(echo "$DENY_ALL")
    mc "${svcacct[@]}" edit "${connection[@]}" --policy /dev/stdin -- "${operands[0]}" "$access_key" \
        < <(echo "$policy") >/dev/null && exit
    mc "${svcacct[@]}" remove "${connection[@]}" -- "${operands[0]}" "$access_key" >/dev/null
    exit 1
}

# With CI, the program does not wait five seconds for a terminal that never reports its colors.
export LC_COLLATE=C CI=1 MC_DISABLE_PAGER=true MC_UPDATE=off MC_CONFIG_DIR
arguments=() words=() options=() connection=()
read_arguments "$@"
[[ ${words[0]-} != @(update|license|support) ]] ||
    fail "'mc ${words[0]}' is turned off in this image, because it would contact MinIO's servers"
# The program reads the system's certificates in addition to this file.
for file in "${SSL_CERT_FILE-}" "${CURL_CA_BUNDLE-}" /var/lib/larder/store/security/ca.pem; do
    [[ ! -r $file ]] || { export SSL_CERT_FILE=$file && break; }
done
# In the image `minio`, root stays root only to copy local files. It uses no directory of the store's user.
if ((EUID == 0)) && [[ -x $UNPRIVILEGED ]]; then
    [[ ${words[0]-} == @(cp|mv|mirror|get|put) ]] || exec "$UNPRIVILEGED" "$0" "${arguments[@]}"
    config=$("$UNPRIVILEGED" "$0" print-config)
    use_copy "$config"
else
    choose_config_dir
fi
adopt_aliases
[[ ${words[*]} != print-config ]] || exec cat "$MC_CONFIG_DIR/config.json"

# Every command waits for its server, because a script would take an early failure for a missing bucket.
# A store may be in the working directory, and have the name of an alias that was lost with its container.
if [[ ${words[0]-} != @(alias|config) ]]; then
    aliases=$(mc --json alias list)
    for word in "${words[@]:1}"; do
        [[ ${words[0]} == admin || ! -e ${word%%/*}/members.json ]] || require_alias "$word"
    done
    for word in "${words[@]:1}"; do
        [[ ${words[0]} == ping ]] || ! is_alias "$word" || { await_server && break; }
    done
fi

for command in "alias set" "config host add" ping ls mb {anonymous,policy}" set" policy \
    "admin "{info,"user add","user svcacct add","policy "{add,set}} ''; do
    read -ra name <<<"$command"
    [[ ${words[*]:0:${#name[@]}} != "$command" ]] || break
done
operands=("${words[@]:${#name[@]}}")
[[ ${operands[0]-} ]] && ! has_option 'h|help' || command=
case $command:${#operands[@]} in
ls:1) [[ -e ${operands[0]} ]] || require_alias "${operands[0]}" ;;
"anonymous set":2 | "policy set":2) require_alias "${operands[1]}" ;;
policy:*) fail "'mc policy' is obsolete, and would do nothing. Use 'mc anonymous'" ;;
esac
case $command:${#operands[@]} in
"alias set":* | "config host add":*) set_alias ;;
mb:*) make_buckets ;;
# The program's exit status is 0 even if the next two commands fail.
ping:1)
    mc "${arguments[@]}"
    [[ $(mc ping --json -x -c 1 "${connection[@]}" "${operands[0]}") != *\"error\":\"[!\"]* ]] ||
        fail "'${operands[0]}' is offline"
    ;;
"admin info":1) said=$(mc "${arguments[@]}") && echo "$said" && [[ ! $said =~ \"status\":\ ?\"error\" ]] || exit 1 ;;
"policy set":*) operands=(set "${operands[@]}") && run anonymous ;;
"admin user add":*) run admin user add ;;
"admin user svcacct add":*) add_service_account ;;
"admin policy add":*) run admin policy create ;;
"admin policy set":3) set_policies ;;
*) exec -a mc minio-client "${arguments[@]}" ;;
esac
