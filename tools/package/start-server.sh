#!/bin/sh
# Starts `larder server` for larder-server.service.
# Usage: start-server PROGRAM CONFIG_DIR
set -eu
program=$1 config_dir=$2
state_dirs=${STATE_DIRECTORY:-/var/lib/larder}
set -- --config "$config_dir/server.conf" --state-file "${state_dirs%%:*}/has-store"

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

# Only root needs to be able to read the token, because systemd gives the service a private copy.
[ ! -e "$config_dir/token" ] || set -- "$@" --token "$CREDENTIALS_DIRECTORY/token"
exec "$program" server "$@"
