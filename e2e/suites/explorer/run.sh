#!/usr/bin/env bash
# Starts a federation of four and plays in a real Chromium what people do with its explorer.
# Usage: run.sh PATH/TO/cairn [DIRECTORY FOR PICTURES]
set -euo pipefail
CHROMIUM=$(command -v chromium || command -v chromium-browser || command -v google-chrome) || {
  echo "SKIPPED, not tested: the explorer in a browser, because there is no chromium: apt-get install chromium" >&2
  exit 0
}
cairn=$(realpath "$1")
if [ $# -gt 1 ]; then PICTURES=$(realpath "$2"); export PICTURES; fi
cd -P "$(dirname "$0")"
npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
# shellcheck disable=SC1091
source ../../federation.sh
data= # set by start_federation
port=${BASE_PORT:-30984}
start_federation "$port"
export CHROMIUM CAIRN="$cairn" CAIRN_URL="http://127.0.0.1:$port" DATA="$data"
node --test --test-concurrency=1
