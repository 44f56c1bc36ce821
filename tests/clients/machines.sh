# Simulates the machines of larder-production(7) for test_production.py. Each machine has its own network,
# host name, /etc and data directories. Functions stand in for ssh, scp, apt and systemctl.
# Every shell of the test reads this file through BASH_ENV. TOP is the test's directory.
# shellcheck shell=bash

# Starts the empty machine storeN, where N is the argument.
boot()
{
    local name=store$1 root pid
    root=$(mktemp -d "$TOP/$name.XXXX")
    mkdir -p "$root"/{etc/{ssl,cron.d,pam.d},root,run,var/{lib,log,backups}}
    cp -a /etc/{alternatives,ld.so.cache,mke2fs.conf,login.defs} "$root/etc"
    cp /etc/ssl/openssl.cnf "$root/etc/ssl"
    printf '%s\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/:/bin/false >"$root/etc/passwd"
    printf '%s\n' root:x:0: nogroup:x:65534: >"$root/etc/group"
    printf '%s required pam_permit.so\n' auth account session >"$root/etc/pam.d/other"
    printf '192.0.2.%d store%d\n' 1 1 2 2 3 3 >"$root/etc/hosts"
    unshare --net --mount --uts sleep infinity &
    pid=$!
    until [ "$(cat /proc/$pid/comm)" = sleep ]; do sleep 0.01; done
    echo $pid >"$TOP/$name.pid"
    ip link show switch &>/dev/null || ip link add switch up type bridge
    ip link add "port$pid" up master switch type veth peer eth0 address "02:00:00:00:00:0$1" netns $pid
    nsenter --target $pid --net --mount --uts sh -ec "
        for dir in /etc /root /run /var/lib /var/log /var/backups; do mount --bind $root\$dir \$dir; done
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
        [[ $argument != store?:* ]] || argument=/proc/$(cat "$TOP/${argument%%:*}.pid")/root${argument#*:}
        arguments+=("$argument")
    done
    cp "${arguments[@]}"
}

apt()
{
    case $* in
    *larder_*)
        cp -r "$TOP/package/etc/larder" /etc
        sh "$TOP/clone/tools/package/debian/postinst" configure
        ;;
    *nginx*)
        mkdir -p /etc/nginx/conf.d /var/l{ib,og}/nginx
        echo 'pid /run/nginx.pid; events {} http { include conf.d/*.conf; }' >/etc/nginx/nginx.conf
        ;;
    *prometheus*)
        mkdir /etc/prometheus
        groupadd prometheus
        ;;
    esac
}

# Runs a unit's command as the user larder, and waits as systemd does for a unit of Type=notify.
start_unit()
{
    local command port=3001
    command=$(sed -n 's|^ExecStart=/usr/bin/||p' "$TOP/package/usr/lib/systemd/system/$1.service")
    setpriv --reuid larder --regid larder --clear-groups $command &>>"$TOP/clone/$HOSTNAME-$1.log" &
    echo $! >"/run/$1.pid"
    [ "$1" = larder-volume ] || port=3000
    until ss -Hltn "sport = $port" | grep -q .; do
        kill -0 $!
        sleep 0.05
    done
    [ "$1" = larder-volume ] || curl -fs -o /dev/null --retry 5 --retry-delay 1 \
        --cacert /etc/larder/ca.pem "https://$HOSTNAME:3000/admin/ready" || true
}

systemctl()
{
    local unit
    for unit in "${@:2}"; do
        case "$1 $unit" in
        'start larder-'* | 'enable larder-'*) start_unit "$unit" ;;
        'stop larder-'*)
            kill "$(cat "/run/$unit.pid")"
            while [ -e "/proc/$(cat "/run/$unit.pid")/exe" ]; do sleep 0.05; done
            ;;
        'reload larder-'*) larder reload "$(cat "/run/$unit.pid")" ;;
        'restart nginx') nginx ;;
        'restart prometheus' | 'enable --now') ;;
        *) return 1 ;;
        esac
    done
}
