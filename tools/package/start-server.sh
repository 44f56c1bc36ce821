#!/bin/sh
# Starts `larder server` for larder-server.service.
# Usage: start-server PROGRAM CONFIG_DIR
set -eu
program=$1 config_dir=$2
state_dirs=${STATE_DIRECTORY:-/var/lib/larder}
state_file=${state_dirs%%:*}/has-store
set -- --config "$config_dir/server.conf" --state-file "$state_file"

# Conflicts= would stop the other service. A port that is in use would not be enough either: systemd would
# keep retrying, and this store would take the port during that service's next restart. systemd has one of
# these links for each unit that is running, and does not retry after exit status 2.
for link in /run/systemd/units/invocation:larder-master.service /run/systemd/units/invocation:larder-volume*; do
    [ -L "$link" ] || continue
    echo "larder-server.service cannot run next to ${link#*:}, which is running. To keep the existing" \
        "store, run 'systemctl disable larder-server'. To create a new, empty store instead, first run" \
        "'systemctl disable --now ${link#*:}'." >&2
    exit 2
done

# Succeeds if nobody has configured the service, and it has never had a store.
is_untouched()
{
    package_dir=/var/lib/larder/store
    settings=$(grep -v '^[[:space:]]*\(#\|$\)' "$config_dir/server.conf") || return 1
    [ "$settings" = "dir = $package_dir" ] || return 1
    ! env | grep -Eq '^(LARDER|MINIO)_ROOT_' || return 1
    [ ! -e "$config_dir/token" ] && [ ! -e "$state_file" ] && [ ! -e $package_dir/members.json ]
}

# Such a start would create a store that has no access keys, and that `larder init` cannot secure.
if is_untouched; then
    echo "larder-server.service has no store yet. Mount the disks, and run 'larder init DIR...'. To keep the" \
        "objects on the system disk, run 'larder init $package_dir'. To add this machine to an existing" \
        "store, see 'larder help join'." >&2
    exit 2
fi

# Only root needs to be able to read the token, because systemd gives the service a private copy.
[ ! -e "$config_dir/token" ] || set -- "$@" --token "$CREDENTIALS_DIRECTORY/token"
exec "$program" server "$@"
