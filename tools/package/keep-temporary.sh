#!/bin/sh
# Keeps systemd from deleting a store that is in a service's private /tmp or /var/tmp, which releases
# before 1.6.0 allowed. systemd runs this as root whenever the service has stopped or crashed.
# Usage: keep-temporary UNIT
set -u

for private in /tmp/systemd-private-*-"$1"-* /var/tmp/systemd-private-*-"$1"-*; do
    # Any user can create something with such a name.
    [ -n "$(find "$private" -maxdepth 0 -type d -user root 2>/dev/null)" ] || continue
    [ -n "$(find "$private" \( -name security -o -name .larder -o -name CURRENT \) -print -quit)" ] || continue

    # A copy to another file system could fill that, or outlast systemd's timeout.
    parent=${private%/*}
    if [ "$(stat -c %m "$parent")" = "$(stat -c %m /var/lib)" ]; then
        parent=/var/lib
    fi

    # A full disk has no space for a new directory, so this only chooses a name.
    saved=$(mktemp -u "$parent/larder-rescued.XXXXXXXXXX")
    if mv -T "$private" "$saved"; then
        echo "larder: moved the store's files from ${private%/*} to $saved, because systemd would have" \
            "deleted them. Before the next reboot, follow larder-by-hand(7), 'Rescue a temporary directory'." >&2
    fi
done
