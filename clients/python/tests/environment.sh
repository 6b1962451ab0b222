#!/usr/bin/env bash
# Prints the path of a virtual environment with the pinned packages. Exits with 75 if they cannot be installed.
set -euo pipefail
cd "$(dirname "$0")"
venv=${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools/python-client-$(sha256sum requirements.txt | cut -c1-16)
mkdir -p "$(dirname "$venv")"
# The tests of both libraries use it, and may start together.
exec 9>"$venv.lock"
flock 9
if [ ! -e "$venv/installed" ]; then
  rm -rf "$venv"
  { python3 -m venv "$venv" && "$venv/bin/pip" --quiet --disable-pip-version-check install -r requirements.txt; } >&2 ||
    { echo "the packages of the Python client cannot be installed" >&2; exit 75; }
  touch "$venv/installed"
fi
echo "$venv"
