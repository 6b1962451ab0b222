#!/usr/bin/env bash
# Makes a Debian package of the `cairn` command, with a systemd unit, manual pages and completions.
# Usage: deb.sh PATH/TO/cairn FOLDER
# Prints the path of the package. Needs dpkg-deb, objdump and gzip.
set -euo pipefail
cairn=$(realpath "$1")
mkdir -p "$2"
folder=$(realpath "$2")
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.."

root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
version=$("$cairn" --output json version | sed -n 's/.*"cairn": *"\([^"]*\)".*/\1/p')
architecture=$(dpkg --print-architecture)
# The newest symbols that the program uses say which C library it needs.
libc=$(objdump -T "$cairn" | grep -o 'GLIBC_[0-9.]*' | sort -Vu | tail -n 1)

install -D -m 755 "$cairn" "$root/usr/bin/cairn"
# strip can change a program that is stripped already, and a release has the same bytes in all its files.
if [[ $(objdump --section-headers "$cairn") == *.debug_info* ]]; then strip --strip-debug "$root/usr/bin/cairn"; fi
install -D -m 644 packages/cairn.service "$root/usr/lib/systemd/system/cairn.service"
install -D -m 644 LICENSE "$root/usr/share/doc/cairn/copyright"
mkdir -p "$root/usr/share/man/man1"
"$cairn" man "$root/usr/share/man/man1" >/dev/null
gzip -9n "$root"/usr/share/man/man1/*
mkdir -p "$root/usr/share/bash-completion/completions" "$root/usr/share/zsh/vendor-completions"
"$cairn" completions bash >"$root/usr/share/bash-completion/completions/cairn"
"$cairn" completions zsh >"$root/usr/share/zsh/vendor-completions/_cairn"

mkdir "$root/DEBIAN"
cat >"$root/DEBIAN/control" <<CONTROL
Package: cairn
Version: $version
Architecture: $architecture
Maintainer: Cairn <packages@cairndb.io>
Installed-Size: $(du -sk "$root/usr" | cut -f1)
Depends: adduser, ca-certificates, libc6 (>= ${libc#GLIBC_}), libgcc-s1
Section: database
Priority: optional
Description: blockchain database that several organisations run together
 The command runs a validator, and creates, transfers, queries and verifies assets.
CONTROL
# The validator does not start by itself: it needs a configuration, and is updated one machine at a time.
cat >"$root/DEBIAN/postinst" <<'SCRIPT'
#!/bin/sh
set -e
if [ "$1" = configure ]; then
  adduser --quiet --system --group --home /var/lib/cairn cairn
  if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
fi
SCRIPT
# A removal stops the validator; an upgrade leaves it running.
cat >"$root/DEBIAN/prerm" <<'SCRIPT'
#!/bin/sh
set -e
if [ "$1" = remove ] && command -v systemctl >/dev/null; then
  systemctl stop cairn.service || [ ! -d /run/systemd/system ]
  systemctl disable cairn.service || true
fi
SCRIPT
# A purge keeps the keys and the ledger, which nothing can make again, and the user who owns them.
cat >"$root/DEBIAN/postrm" <<'SCRIPT'
#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
if [ "$1" = purge ] && [ -d /var/lib/cairn ]; then
  echo "cairn: /var/lib/cairn is kept, with the keys and the ledger"
fi
SCRIPT
chmod 755 "$root"/DEBIAN/{postinst,prerm,postrm}
package="$folder/cairn_${version}_$architecture.deb"
dpkg-deb --root-owner-group --build "$root" "$package" >/dev/null
echo "$package"
