# The images' entry point sources this file. It turns MinIO's directory of certificates into options for TLS.
# shellcheck shell=bash disable=SC2154 # The entry point sets `config_dir`, `dirs` and `listen`.

# Succeeds if the file $1 exists, even as a broken link, and refuses to start if that cannot be determined.
is_present()
{
    local answer
    answer=$(LC_ALL=C unprivileged stat -- "$1" 2>&1) && return
    [[ $answer != *': No such file or directory' ]] || return 1
    if answer=$(look_as_root "$1"); then
        [[ $answer ]]
    else
        is_present "${1%/*}" &&
            refuse "cannot look for a certificate in ${1%/*}. Let user $(unprivileged id -u) read that directory"
    fi
}

# Succeeds if `certs_dir` has a certificate. If it has none, but was named or exists, this warns.
find_certificate()
{
    if ! is_present "$certs_dir/public.crt"; then
        if [[ $named_dir ]] || is_present "$certs_dir"; then
            say "warning: there is no $certs_dir/public.crt, so the store serves plain HTTP"
        fi
        return 1
    fi
    is_present "$certs_dir/private.key" ||
        refuse "$certs_dir has a public.crt but no private.key. Add the key, or remove the certificate" \
            "to serve plain HTTP"
}

# Sets `copies` to an empty directory in memory that only the store's user can enter. /dev/shm can outlive
# the container, or be shared, so the name depends on the store, and each start replaces the earlier copies.
clear_copies()
{
    copies=/dev/shm/larder.$(sha256sum <<<"$HOSTNAME $PWD ${dirs[0]}" | cut -c 1-16)
    unprivileged rm -rf -- "$copies" && unprivileged mkdir -m 700 -- "$copies"
}

# make_readable VARIABLE: if only root can read the file in VARIABLE, replaces the path with that of a copy.
make_readable()
{
    local file=${!1} text copy
    unprivileged test -f "$file" -a -r "$file" && return
    ! unprivileged test -e "$file" -a ! -f "$file" ||
        refuse "$file is not a regular file. If it is a mount, check that its source exists on the host"
    text=$(read_secret "$file" 2>/dev/null) ||
        refuse "cannot read $file. Let user $(unprivileged id -u) read it; see $MANUAL"
    { [[ $copies ]] || clear_copies; } && copy=$copies/${file##*/} &&
        (umask 077 && printf '%s\n' "$text" | unprivileged dd "of=$copy" conv=excl status=none) ||
        refuse "cannot copy $file to /dev/shm. Let user $(unprivileged id -u) read the original"
    say "only root can read $file, so the store uses a copy. Restart the container after you renew it"
    printf -v "$1" %s "$copy"
}

# Succeeds if the host $1 has IP addresses, and the store listens on all of them.
leads_here()
{
    local found ip own database=ahostsv4
    [[ $listen != \[* ]] || database=ahosts
    found=$(unprivileged getent --no-addrconfig -- "$database" "$1") || return
    if is_wildcard "$listen"; then
        own="::1 $(hostname -I)"
    else
        own=$(unprivileged getent --no-addrconfig -- ahosts "${listen//[][]/}" | cut -d ' ' -f 1 | xargs)
    fi
    while read -r ip _; do
        [[ " $own " == *" $ip "* ]] || { [[ $ip == 127.* ]] && is_wildcard "$listen"; } || return
    done <<<"$found"
}

# Sets `advertise` to a host that is in the certificate and leads to this container, because larder's servers
# verify the certificate when they connect to each other. The names in /etc/hosts may match a wildcard.
choose_certified_host()
{
    local text name check names
    text=$(unprivileged openssl x509 -in "$certificate" -noout -subject -nameopt multiline -ext subjectAltName) ||
        refuse "$certs_dir/public.crt is not a certificate in PEM format"
    read -rd '' -a names <<<"${advertise//[][]/} 127.0.0.1 $(getent hosts)
        $(grep -oP '(DNS:|IP Address:|commonName *= )\K[^, ]+' <<<"$text")" || true
    for name in "${names[@]}"; do
        [[ $name =~ ^[[:alnum:]][[:alnum:]._-]*$ ]] || continue
        if [[ $name == *[!0-9.]* ]]; then check=-checkhost; else check=-checkip; fi
        text=$(unprivileged openssl x509 -in "$certificate" -noout "$check" "$name" 2>&1) || continue
        [[ $text == *' does match '* ]] && leads_here "$name" && advertise=$name && return
    done
    refuse "no name in $certs_dir/public.crt leads to this container, and larder's servers need one to reach" \
        "each other. Add 'extra_hosts: [\"NAME:127.0.0.1\"]' to the service, with a name for which the" \
        "certificate is valid; see $MANUAL"
}

# Appends the options for TLS to `options`, and sets `certificate` to a path, or to nothing for plain HTTP.
# The servers trust the certificates in public.crt, as MinIO does, so they need no CA.
# The store remembers these options, and empty values make it forget a certificate that was removed.
choose_tls()
{
    local named_dir=${certs_dir:-$config_dir} private_key= copies=
    certs_dir=$named_dir certificate=
    if [[ ! $certs_dir ]] && ! choose_default_certs_dir; then
        # Services of the default image rely on plain HTTP even if they mount certificates where MinIO looks.
        ! grep -qsE '/\.minio(/certs| )' /proc/self/mounts ||
            say "warning: certificates in .minio/certs are ignored, and the store serves plain HTTP; see $MANUAL"
        options+=(--no-tls)
        return
    fi
    [[ $certs_dir == /* ]] || certs_dir=${PWD%/}/$certs_dir
    if find_certificate; then
        certificate=$certs_dir/public.crt private_key=$certs_dir/private.key
        make_readable certificate
        make_readable private_key
        options+=(--tls)
    else
        options+=(--no-tls)
    fi
    options+=("--tls-cert=$certificate" "--tls-key=$private_key" "--tls-ca=$certificate")
}
