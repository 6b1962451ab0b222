#!/usr/bin/env bash
# Makes a Debian package of the `cairn` command, with systemd units, manual pages and completions.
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
install -D -m 644 -t "$root/usr/lib/systemd/system" packages/{cairn,cairn-gateway}.service
# It may get an API key, and only systemd has to read it.
install -D -m 600 packages/cairn-gateway.default "$root/etc/default/cairn-gateway"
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
 The command runs a validator or a gateway, and creates, transfers, queries and verifies assets.
CONTROL
echo /etc/default/cairn-gateway >"$root/DEBIAN/conffiles"
# Neither service starts by itself: each needs a configuration, and is updated one machine at a time.
# The gateway has a user of its own, so that a validator cannot read the keys of its accounts.
cat >"$root/DEBIAN/postinst" <<'SCRIPT'
#!/bin/sh
set -e
if [ "$1" = configure ]; then
  adduser --quiet --system --group --home /var/lib/cairn cairn
  adduser --quiet --system --group --home /var/lib/cairn-gateway cairn-gateway
  if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
fi
SCRIPT
# A removal stops the services; an upgrade leaves them running.
cat >"$root/DEBIAN/prerm" <<'SCRIPT'
#!/bin/sh
set -e
if [ "$1" = remove ] && command -v systemctl >/dev/null; then
  systemctl stop cairn-gateway.service cairn.service || [ ! -d /run/systemd/system ]
  systemctl disable cairn-gateway.service cairn.service || true
fi
SCRIPT
# A purge keeps the keys and the ledger, which nothing can make again, and the users who own them.
cat >"$root/DEBIAN/postrm" <<'SCRIPT'
#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
if [ "$1" = purge ] && [ -d /var/lib/cairn ]; then
  echo "cairn: /var/lib/cairn is kept, with the keys and the ledger"
fi
if [ "$1" = purge ] && [ -e /var/lib/cairn-gateway/gateway.secret ]; then
  echo "cairn: /var/lib/cairn-gateway is kept, with the secret of the gateway's accounts"
fi
SCRIPT
chmod 755 "$root"/DEBIAN/{postinst,prerm,postrm}
package="$folder/cairn_${version}_$architecture.deb"
dpkg-deb --root-owner-group --build "$root" "$package" >/dev/null
echo "$package"
