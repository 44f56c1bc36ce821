# The entry point of the image `minio` sources this file. It has everything that root does for MinIO's
# command. Root follows no symbolic link in a path that it is given, because user 900 may have placed it.
# shellcheck shell=bash

unprivileged() { "${BASH_SOURCE[0]%/*}/unprivileged" "$@"; }

# enter DIR [create]: changes the directory one component at a time, and fails at a symbolic link.
# The comparison of the paths catches a link that appears after the test.
enter()
{
    local path=$1 name expected
    [[ $path == /* ]] || path=$(pwd -P)/$path
    cd / || return
    path+=/
    while [[ $path ]]; do
        name=${path%%/*} path=${path#*/}
        [[ $name && $name != . ]] || continue
        expected=${PWD%/}/$name
        [[ $name != .. && ! -L $name ]] || return
        [[ -e $name || ! ${2-} ]] || mkdir -m 755 -- "$name" || return
        cd -P "./$name" 2>/dev/null && [[ $PWD == "$expected" ]] || return
    done
}

# Gives the directory $1 to user 900 if it is absent, is empty, or holds nothing but empty folders.
# In any other case, `larder server` says what is wrong with the directory, if anything is.
give_directory()
(
    local other
    ((EUID == 0)) && enter "$1" create || exit 0
    other=$(find . -mindepth 1 -maxdepth 1 ! \( -type d -empty \) -printf x -quit 2>/dev/null) || exit 0
    [[ ! $other ]] || exit 0
    find . -maxdepth 1 -depth -type d ! -name lost+found ! -user 900 \
        -exec chown --no-dereference 900:900 {} + || true
)

# Succeeds if user 900 can neither change the file $1, nor put another file in its place.
# In a directory with the sticky bit, such as /tmp, users can replace only their own files.
is_protected()
{
    local given=$1 real path
    [[ $given == /* ]] || given=$PWD/$given
    real=$(unprivileged realpath -m -- "$given") || return
    for path in "$given" "$real"; do
        while [[ $path ]]; do
            unprivileged test ! -O "$path" -a \( ! -w "$path" -o -d "$path" -a -k "$path" \) ||
                [[ $(unprivileged findmnt --noheadings --output VFS-OPTIONS --target "$path" | tail -n 1) == ro* ]] ||
                return
            path=${path%/*}
        done
    done
}

# Prints the file $1. Root reads it only if user 900 cannot, and cannot have chosen it either.
read_secret()
{
    unprivileged cat -- "$1" 2>/dev/null || {
        ((EUID == 0)) && is_protected "$1" &&
            (enter "$(dirname -- "$1")" && dd "if=${1##*/}" iflag=nofollow status=none)
    }
}

# Sets `certs_dir` to the directory in which MinIO looks by default. Fails if a user other than root cannot
# enter the home directory, and nothing is mounted there. In this image, every user can enter /root.
# shellcheck disable=SC2034 # for certificates.sh
choose_default_certs_dir()
{
    local home=${HOME:-/root}
    [[ $home != /var/lib/larder ]] || home=/root
    certs_dir=${home%/}/.minio/certs
    ((EUID == 0)) || [[ -x $home ]] || grep -qsE '/\.minio[/ ]' /proc/self/mounts
}

# Prints a word if the file $1 exists, and nothing if it does not. Fails if root cannot enter its directory.
look_as_root()
(
    ((EUID == 0)) && enter "${1%/*}" || exit
    [[ ! -e ${1##*/} && ! -L ${1##*/} ]] || echo present
)

# Sets `file` to the path in $1. As in MinIO, that may also be the name of a Docker secret.
find_secret()
{
    file=$1
    [[ $1 == /* ]] || unprivileged test -e "$1" || file=/run/secrets/$1
}

# Exports the MINIO_ variables in the file that MINIO_CONFIG_ENV_FILE names. No shell runs that file.
# larder's variables for encryption and a former password count too, because they belong beside MinIO's.
# If user 900 can have written it, root must not act on the paths in it, so this sets `is_untrusted`.
read_variables()
{
    local file text line number=0 s='[[:space:]]'
    local pattern="^$s*(export$s+)?([A-Za-z_][A-Za-z0-9_]*)$s*=$s*(.*[^[:space:]])?" comment="^$s*(#|;|//|$)"
    is_untrusted=
    [[ ${MINIO_CONFIG_ENV_FILE-} ]] || return 0
    find_secret "$MINIO_CONFIG_ENV_FILE"
    ((EUID != 0)) || is_protected "$file" || is_untrusted=1
    text=$(read_secret "$file" | tr -d '\0') ||
        refuse "cannot read $file, which MINIO_CONFIG_ENV_FILE names. Mount it, and let user 900 read it"
    [[ $text != @($'\xff\xfe'|$'\xfe\xff')* ]] || text=$(read_secret "$file" | unprivileged iconv -f UTF-16 -t UTF-8)
    text=${text#$'\xef\xbb\xbf'} text=${text//$'\r\n'/$'\n'}
    while IFS= read -r line; do
        number=$((number + 1))
        if [[ $line =~ $pattern ]]; then
            local name=${BASH_REMATCH[2]^^} value=${BASH_REMATCH[3]}
            [[ $value != \"*\" && $value != \'*\' ]] || value=${value:1:-1}
            [[ $name != MINIO_* && $name != LARDER_@(ENCRYPTED_DISKS|CLIENT_KEYS|FORMER_ROOT_PASSWORD) ]] ||
                export "$name=$value"
        elif [[ ! $line =~ $comment && ${line^^} == *MINIO_* ]]; then
            refuse "line $number of $file is not understood, and may hold a restriction. Write it as NAME=VALUE"
        fi
    done <<<"${text//$'\r'/$'\n'}"
    unset MINIO_CONFIG_ENV_FILE
}

# Compose mounts a secret with the owner and the mode that it has on the host. If user 900 cannot read a
# file of the root access key, this moves its content into the corresponding variable.
pass_on_root_key()
{
    local name variable file text
    for name in MINIO_ROOT_USER MINIO_ROOT_PASSWORD LARDER_FORMER_ROOT_PASSWORD; do
        variable=${name}_FILE
        [[ ${!variable-} && ! ${!name-} ]] || continue
        find_secret "${!variable}"
        if ! unprivileged test -r "$file" && text=$(read_secret "$file" 2>/dev/null); then
            export "$name=$text"
            unset "$variable"
        fi
    done
}

# prepare DIR...: does what needs root. It changes nothing if the privileges could not be dropped afterwards.
prepare()
{
    local dir
    unprivileged true
    if [[ $is_untrusted ]]; then
        say "warning: user 900 can change the file in MINIO_CONFIG_ENV_FILE, so root neither prepares" \
            "directories nor reads secrets. If the start fails, mount that file read-only outside the volume"
        return
    fi
    pass_on_root_key
    for dir; do give_directory "$dir"; done
}
