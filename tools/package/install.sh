#!/bin/bash
# Implements `make install` and `make uninstall`. Both use the list of files at the end.
# Usage: install.sh install|uninstall, with BIN, DESTDIR, PREFIX and SYSCONFDIR from the Makefile
set -euo pipefail
shopt -s nullglob
umask 022
action=$1
here=tools/package
top=$DESTDIR$PREFIX
etc=$DESTDIR$SYSCONFDIR/larder
doc=$top/share/doc/larder

# place TARGET MODE COMMAND...: installs the output of the command as TARGET, or removes TARGET.
place()
{
    if [ "$action" = install ]; then
        "${@:3}" | install -D -m "$2" /dev/stdin "$1"
    else
        rm -f "$1"
    fi
}

# configuration NAME: installs or removes a configuration file, unless the user has changed it.
configuration()
{
    if [ -L "$etc/$1" ] || { [ -e "$etc/$1" ] && ! cmp -s "$etc/$1" "$here/$1"; }; then
        echo "$etc/$1 differs from the example, so it was left unchanged."
    elif [ "$action" = uninstall ] || [ ! -e "$etc/$1" ]; then
        place "$etc/$1" 644 cat "$here/$1"
    fi
}

# render PART TEMPLATE: prints a systemd unit. A line of the template that starts with a list of parts,
# such as "master volume: ", goes only into the units of those parts.
render()
{
    sed -e "s/^[a-z ]*$1[a-z ]*: //; /^[a-z ]*: /d; s/@PART@/$1/; s|@ETC@|$SYSCONFDIR/larder|" \
        -e "s|@TOKEN@|$SYSCONFDIR/larder/token|" \
        -e "s|@PREFIX@|${PREFIX// /\\\\x20}|g; s|@SYSCONFDIR@|${SYSCONFDIR// /\\\\x20}|" "$here/$2"
}

# unit PART TITLE CONFIG: prints the unit of a server. PART is "server", "master" or "volume".
unit()
{
    render "$1" larder.service.in | sed "s/@TITLE@/$2/; s/@CONFIG@/$3/"
}

# document FILE: prints a Markdown file. The source is not installed, so a link into it becomes text.
document()
{
    local folder='(common|master|tests|volume|tools/larder|tools/README)'
    sed -E -e 's@\[`?('"$folder"'[/.][^]`]*)`?\]\((\.\./)*'"$folder"'[/.][^)]*\)@`\1` in the source tree@g' \
        -e 's@\[([^]]*)\]\((\.\./)*('"$folder"'[/.][^)#]*)[^)]*\)@\1 (`\3` in the source tree)@g' "$1"
}

for program in larder larder-master larder-volume; do
    place "$top/bin/$program" 755 cat "$BIN/$program"
    place "$top/share/bash-completion/completions/$program" 644 cat $here/completion.bash
done
zsh=site-functions
[ "$PREFIX" != /usr ] || zsh=vendor-completions
place "$top/share/zsh/$zsh/_larder" 644 cat $here/completion.zsh
place "$top/lib/larder/start-server" 755 cat $here/start-server.sh
place "$top/lib/larder/keep-temporary" 755 cat $here/keep-temporary.sh
place "$top/lib/systemd/system/larder-server.service" 644 unit server "object store" server
place "$top/lib/systemd/system/larder-master.service" 644 unit master master master
place "$top/lib/systemd/system/larder-volume.service" 644 unit volume volume volume
place "$top/lib/systemd/system/larder-volume@.service" 644 unit volume "volume %i" volume-%i
place "$top/lib/systemd/system/larder-offsite.service" 644 render continuous larder-offsite.service.in
place "$top/lib/systemd/system/larder-offsite-nightly.service" 644 render nightly larder-offsite.service.in
place "$top/lib/systemd/system/larder-offsite-nightly.timer" 644 cat $here/larder-offsite-nightly.timer
place "$top/lib/sysusers.d/larder.conf" 644 cat $here/sysusers.conf
# The pages keep their paths, so that the links in the README and between the pages resolve.
for page in README.md tools/manual/{,*/}*.md $here/NEWS.md; do
    place "$doc/$page" 644 document "$page"
done
for picture in tools/manual/{,pictures/}*.{png,svg}; do
    place "$doc/$picture" 644 cat "$picture"
done
place "$doc/copyright" 644 cat LICENSE
for example in "$here"/{server,master,volume}.conf "$here"/proxies/* tools/monitoring/*; do
    [ -d "$example" ] || place "$doc/examples/${example##*/}" 644 cat "$example"
done
# This file tells the larder command where the configuration is.
[ "$SYSCONFDIR" = /etc ] && [ "$action" = install ] ||
    place "$top/share/larder/config-dir" 644 echo "$SYSCONFDIR/larder"
configuration server.conf
configuration master.conf
configuration volume.conf

if [ "$action" = uninstall ]; then
    tools/internal/man.sh --remove "$top/share/man"
    find "$doc" -type d -empty -delete 2>/dev/null || true
    rmdir "$etc" "$top/share/larder" "$top/lib/larder" 2>/dev/null || true
elif command -v lowdown >/dev/null; then
    tools/internal/man.sh "$top/share/man"
else
    echo "The manual pages were not installed, because lowdown is missing (apt-get install lowdown)."
fi
