#!/usr/bin/env bash
# Installs the official Python driver from PyPI into a cache folder (once), starts a federation of four and runs
# flows.py and test_terms.py against it. Exits with 75 if the driver cannot be installed on this machine.
# Usage: run.sh PATH/TO/cairn
set -euo pipefail
cairn=$(realpath "$1")
cd "$(dirname "$0")"
python=${PYTHON:-python3}
pinned=$(sha256sum requirements.txt | cut -c1-16)
venv=${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools/driver-python-$pinned

cannot() {
  echo "the Python driver cannot be installed: $1" >&2
  exit 75
}
if [ ! -e "$venv/installed" ]; then
  command -v "$python" >/dev/null || cannot "$python is not installed"
  rm -rf "$venv"
  "$python" -m venv "$venv" || cannot "$python cannot create virtual environments"
  # --no-deps: the packages' own requirements ask for versions that do not build any more.
  "$venv/bin/pip" install --quiet --disable-pip-version-check --no-deps -r requirements.txt \
    || cannot "pip failed, see above (tested with Python 3.11 and a C compiler)"
  touch "$venv/installed"
fi

source ../../federation.sh
port=${BASE_PORT:-26984}
start_federation "$port"
CAIRN_URLS=$(federation_urls "$port")
export CAIRN_URLS
"$venv/bin/python" -B -m unittest --verbose flows test_terms
