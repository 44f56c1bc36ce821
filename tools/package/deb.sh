#!/bin/bash
# Implements `make deb`: packages the files of `make install` for the running release of Debian.
# Usage: deb.sh DIR, with BIN from the Makefile. DEBFULLNAME and DEBEMAIL name the maintainer.
# DEBVERSION passes the result of `version.sh --package` to a build that has no git.
set -euo pipefail
umask 022
for tool in dpkg-shlibdeps lowdown; do
    command -v $tool >/dev/null || { echo "deb.sh: $tool is missing; install it with tools/deps.sh build" >&2; exit 1; }
done
release=$(tools/package/version.sh)
version=${DEBVERSION:-$(tools/package/version.sh --package)}
if [ "${version%%+*}" != "$release" ]; then
    echo "deb.sh: '$version' is not a version of this source, which is $release." \
        "Use the output of tools/package/version.sh --package" >&2
    exit 1
fi
architecture=$(dpkg --print-architecture)
# The format requires an address. The project has none, so the default is the local administrator.
maintainer="${DEBFULLNAME:-Local build} <${DEBEMAIL:-root@localhost}>"
package=$1/larder_${version}_$architecture.deb
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct 2>/dev/null || date +%s)}"
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/debian/larder # dpkg-shlibdeps expects this layout
doc=$root/usr/share/doc/larder
DESTDIR=$root PREFIX=/usr SYSCONFDIR=/etc tools/package/install.sh install
install -D -m 755 -t "$root/DEBIAN" tools/package/debian/{postinst,prerm,postrm}
strip --remove-section=.comment --remove-section=.note "$root"/usr/bin/*
{
    printf '\nThe programs contain LevelDB:\n\n'
    cat /usr/share/doc/libleveldb-dev/copyright
} >>"$doc/copyright"
printf 'larder (%s) unstable; urgency=medium\n\n  * Built from the source.\n\n -- %s  %s\n' \
    "$version" "$maintainer" "$(date -uR -d "@$SOURCE_DATE_EPOCH")" >"$doc/changelog"
gzip -9n "$doc/changelog" "$root"/usr/share/man/*/*

touch "$work/debian/control"
# Search Debian's libraries first, because a compiler from elsewhere brings a libstdc++ that has no package.
system=/usr/lib/$(dpkg-architecture --query DEB_HOST_MULTIARCH)
libraries=$(cd "$work" && dpkg-shlibdeps --warnings=0 -l"$system" -O debian/larder/usr/bin/*)
(
    cd "$root"
    find etc -type f -printf '/%p\n' | sort >DEBIAN/conffiles
    find usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums
)
# dpkg-shlibdeps does not find libjose0, because the master loads that library with dlopen().
cat >"$root/DEBIAN/control" <<END
Package: larder
Version: $version
Architecture: $architecture
Maintainer: $maintainer
Installed-Size: $(du -sk --apparent-size --exclude=DEBIAN "$root" | cut -f 1)
Depends: ${libraries#shlibs:Depends=}, libjose0, passwd
Recommends: ca-certificates
Suggests: bash-completion, etcd-server, rclone
Section: net
Priority: optional
Description: replicated object store with an S3 endpoint
 A master keeps the index of keys, and volume servers store each replica of an
 object as an ordinary file. Lost and corrupt replicas are repaired
 automatically.
 .
 This package contains both servers, the larder command, and a service that
 runs a whole store. With etcd-server, a store of three machines stays
 available if any one of them fails.
END
mkdir -p "$1"
# In the checkout, ./larder_*.deb must match only the new package.
[ ! "$1" -ef . ] || rm -f larder_*.deb
dpkg-deb --root-owner-group --build "$root" "$package" >/dev/null
echo "  DEB  $package"
