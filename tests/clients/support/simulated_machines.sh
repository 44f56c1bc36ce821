# Simulates the machines of larder-production(7) for simulated_machines.py.
# Each machine has its own network,
# host name, /etc and data directories. Functions stand in for ssh, scp, apt and systemd.
# Every shell of the test reads this file through BASH_ENV. TOP is the test's directory.
# shellcheck shell=bash

# Starts the empty machine storeN, where N is the first argument. A second argument replaces that name.
boot()
{
    local name=${2:-store$1} root pid
    root=$(mktemp -d "$TOP/$name.XXXX")
    mkdir -p "$root"/{etc/{ssl,cron.d,pam.d},mnt,root,run,var/{lib,log,backups}}
    cp -a /etc/{alternatives,ld.so.cache,mke2fs.conf,login.defs} "$root/etc"
    cp /etc/ssl/openssl.cnf "$root/etc/ssl"
    printf '%s\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/:/bin/false >"$root/etc/passwd"
    printf '%s\n' root:x:0: nogroup:x:65534: >"$root/etc/group"
    printf '%s required pam_permit.so\n' auth account session >"$root/etc/pam.d/other"
    printf '192.0.2.%d store%d\n' 1 1 2 2 3 3 5 5 >"$root/etc/hosts"
    sed -i "s/.* $name$/127.0.1.1 $name/" "$root/etc/hosts" # As Debian's installer does with DHCP.
    echo 192.0.2.4 lb s3.example >>"$root/etc/hosts"
    unshare --net --mount --uts sleep infinity &
    pid=$!
    until [ "$(cat /proc/$pid/comm)" = sleep ]; do sleep 0.01; done
    echo $pid >"$TOP/$name.pid"
    ip link show switch &>/dev/null || ip link add switch up type bridge
    ip link add "port$pid" up master switch type veth peer eth0 address "02:00:00:00:00:0$1" netns $pid
    nsenter --target $pid --net --mount --uts sh -ec "
        for dir in /etc /mnt /root /run /var/lib /var/log /var/backups; do mount --bind $root\$dir \$dir; done
        mount --bind $TOP/package/usr/share/doc /usr/share/doc
        hostname $name; ip link set lo up; ip link set eth0 up; ip address add 192.0.2.$1/24 dev eth0"
}

ssh()
{
    HOME=/root nsenter --target "$(cat "$TOP/$1.pid")" --net --mount --uts bash -eo pipefail -c "cd; ${*:2}"
}

scp()
{
    local argument arguments=()
    for argument; do
        argument=${argument#root@}
        [[ $argument != store?:* ]] || argument=/proc/$(cat "$TOP/${argument%%:*}.pid")/root${argument#*:}
        arguments+=("${argument/#-p/--preserve=mode,timestamps}")
    done
    cp "${arguments[@]}"
}

apt()
{
    case $* in
    *larder_*)
        cp -r "$TOP/package/etc/larder" /etc
        sh "$TOP/clone/tools/package/debian/postinst" configure >/dev/null
        mkdir -p /run/systemd/system
        ;;
    *nginx*)
        mkdir -p /etc/nginx/conf.d /var/l{ib,og}/nginx
        echo 'pid /run/nginx.pid; events {} http { include conf.d/*.conf; }' >/etc/nginx/nginx.conf
        ;;
    *haproxy*)
        mkdir /etc/haproxy
        useradd --system haproxy
        ;;
    *prometheus*)
        mkdir /etc/prometheus
        groupadd prometheus
        ;;
    esac
}

# Runs a unit's command as the user larder, with the unit's credential, and waits for READY=1.
start_unit()
{
    local unit=$TOP/package/usr/lib/systemd/system/$1.service command credentials=/run/credentials/$1 token
    command=$(sed -n "/^ExecStart=/ {s|[= ]/usr/| $TOP/package/usr/|g; s/^ExecStart//p}" "$unit")
    token=$(sed -n 's/^LoadCredential=token://p' "$unit")
    install -d -o larder -g larder -m 750 /var/lib/larder
    [ ! -e "$token" ] || install -D -o larder -m 400 "$token" "$credentials/token"
    CREDENTIALS_DIRECTORY=$credentials python3 - "$TOP/clone/$HOSTNAME-$1.log" $command >"/run/$1.pid" <<'END'
import os, select, socket, subprocess, sys
manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
manager.bind("")
os.environ["NOTIFY_SOCKET"] = "@" + manager.getsockname()[1:].decode()
log = open(sys.argv[1], "a")
service = subprocess.Popen(sys.argv[2:], user="larder", group="larder", extra_groups=[], umask=0o27, cwd="/",
                           stdout=log, stderr=log)
print(service.pid)
while not select.select([manager], [], [], 0.05)[0]:
    if service.poll() is not None:
        sys.exit("the service exited with status %d" % service.returncode)
END
}

is_running()
{
    [ -s "/run/$1.pid" ] && [ -e "/proc/$(cat "/run/$1.pid")/exe" ]
}

# Prints the property $1 of the unit $2.
show_property()
{
    if [ "$1" != ActiveState ]; then
        sed -n "s/^$1=//p" "$TOP/package/usr/lib/systemd/system/$2.service"
    elif is_running "$2"; then
        echo active
    else
        echo inactive
    fi
}

# Prints twelve lines of a unit's log, which all count as recent. As before systemd 254, --since selects
# the first twelve, unless the order is reversed.
journalctl()
{
    local log=$TOP/clone/$HOSTNAME-${!#}.log
    case "$*" in
    *--reverse*) tail -n 12 "$log" | tac ;;
    *--since*) head -n 12 "$log" ;;
    *) tail -n 12 "$log" ;;
    esac
}

systemctl()
{
    local unit
    case "$1 ${2:-}" in
    'show --value') show_property "$4" "$5" && return ;;
    '--quiet show') echo LoadState=not-found && return ;; # The units of the copy are not simulated.
    'enable --quiet') touch "/etc/$3.enabled" && return ;;
    esac
    for unit in "${@:2}"; do
        case "$1 $unit" in
        'start larder-'* | 'enable larder-'*) is_running "$unit" || start_unit "$unit" ;;
        'stop larder-'* | 'disable larder-'*)
            is_running "$unit" || continue
            kill "$(cat "/run/$unit.pid")"
            while is_running "$unit"; do sleep 0.05; done
            ;;
        'restart larder-'*) systemctl stop "$unit" && start_unit "$unit" ;;
        'restart nginx') nginx ;;
        'restart haproxy') haproxy -D -f /etc/haproxy/haproxy.cfg ;;
        'restart prometheus' | 'mask etcd' | *' --now' | *' --quiet' | *' --no-block') ;;
        *) return 1 ;;
        esac
    done
}

# Sets up a nightly copy on a machine of the store. A test calls run_night after each later procedure.
set_up_copy()
{
    echo first | larder put nights/0 >&2
    larder offsite setup /var/backups/copy --nightly --local >&2
}

# Checks that a night copies a new object, and notes a deletion.
run_night()
{
    local last restored

    # The first night after a rebuild or a takeover cannot tell a deletion from a loss, and would hold the
    # deleted object. So that night comes first, and the restore below fails if it has found a loss.
    larder offsite run --once >&2

    last=$(find /var/backups/copy/nights -type f -printf '%f\n' | cut -d '~' -f 1 | sort -n | tail -n 1)
    echo next | larder put "nights/$((last + 1))" >&2
    larder rm "nights/$last" >&2

    larder offsite run --once >&2
    larder offsite status >&2
    restored=$(mktemp -d)
    larder offsite restore --to "$restored" nights/ >&2
    diff <(larder ls nights/) <(find "$restored" -type f -printf '/nights/%f\n' | sort)
}
