#!/usr/bin/env bash
# postgresql.sh   prints the folder of PostgreSQL's programs (initdb, postgres)
#
# Uses the installed ones if there are any. Otherwise Debian's packages are unpacked into the cache, not installed: no
# service is started, and root is not needed. Their libraries are in ../../../*-linux-gnu of that folder, which must
# be in LD_LIBRARY_PATH. Exits with 75 if PostgreSQL is not available.
set -euo pipefail

# Prints the folder that contains both programs, of the newest version.
programs() { # ROOT
    local folder
    for folder in "$1"/usr/lib/postgresql/*/bin; do
        if [ -x "$folder/postgres" ] && [ -x "$folder/initdb" ]; then echo "$folder"; fi
    done | sort --version-sort | tail -n 1 | grep .
}
tools=${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools/postgresql
programs "" && exit
if command -v postgres >/dev/null && command -v initdb >/dev/null; then
    dirname "$(realpath "$(command -v initdb)")"
    exit
fi
programs "$tools" && exit

if ! command -v apt-get >/dev/null || ! command -v dpkg >/dev/null; then
    echo "PostgreSQL is not installed, and Debian's package cannot be unpacked without apt-get and dpkg: install it (postgresql.org/download)" >&2
    exit 75
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The package lists are fetched into a folder of their own: the machine's may be missing, and belong to root.
mkdir -p "$work/lists/partial" "$work/cache/archives/partial" "$work/unpacked"
apt=(apt-get --quiet=2 -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o Debug::NoLocking=1
    -o "APT::Sandbox::User=$(id -un)")
# `install` also downloads the libraries that this machine does not have.
{ "${apt[@]}" update && "${apt[@]}" install --download-only --no-install-recommends --yes postgresql; } >"$work/log" 2>&1 || {
    cat "$work/log" >&2
    echo "PostgreSQL is not installed, and apt-get cannot download it: install it, then try again" >&2
    exit 75
}
for package in "$work"/cache/archives/*.deb; do dpkg -x "$package" "$work/unpacked"; done
mkdir -p "$(dirname "$tools")"
rm -rf "$tools"
mv "$work/unpacked" "$tools"
programs "$tools" || { echo "initdb and postgres are not at the expected path of Debian's package" >&2; exit 75; }
