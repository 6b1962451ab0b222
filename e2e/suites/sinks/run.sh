#!/usr/bin/env bash
# Tests the sinks with real validators, PostgreSQL, PgBouncer and NATS, on 500 ports from BASE_PORT on.
# Exits with 75 if the packages that it needs cannot be installed.
# Usage: run.sh PATH/TO/cairn [ARGUMENTS OF PYTEST]
#        run.sh PATH/TO/cairn measure.py /PATH/TO/cairn-bench
set -euo pipefail
cairn=$(realpath "$1")
shift
cd -P "$(dirname "$0")"

pinned=$(sha256sum requirements.txt | cut -c1-16)
venv=${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools/sinks-$pinned
mkdir -p "$(dirname "$venv")"
(
  flock 9
  [ ! -e "$venv/installed" ] || exit 0
  rm -rf "$venv"
  python3 -m venv "$venv" &&
    "$venv/bin/pip" install --quiet --disable-pip-version-check --no-compile -r requirements.txt &&
    touch "$venv/installed"
) 9>"$venv.lock" || { echo "the packages of the sinks' tests cannot be installed" >&2; exit 75; }

PYTHONPATH=$(realpath ../../../clients/python/src)
export PYTHONPATH CAIRN=$cairn PYTHONPYCACHEPREFIX=$venv/bytecode no_proxy=127.0.0.1,localhost
[ "${1-}" != measure.py ] || exec "$venv/bin/python" "$@"
pytest=("$venv/bin/pytest" --quiet -p no:cacheprovider)
[ $# = 0 ] || exec "${pytest[@]}" "$@"

# The other tests mostly wait, so they run during the minute of kills.
BASE_PORT=$((${BASE_PORT:-14000} + 250)) "${pytest[@]}" test_kills.py &
status=0
"${pytest[@]}" --ignore test_kills.py || status=$?
wait $!
exit $status
