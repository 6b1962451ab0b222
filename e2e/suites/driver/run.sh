#!/usr/bin/env bash
# Installs the official JavaScript driver, starts a federation of four and runs the driver's flows against it.
# Usage: run.sh PATH/TO/cairn
#        run.sh --against URL...     against a federation that runs already
set -euo pipefail
if [ "$1" != --against ]; then cairn=$(realpath "$1"); fi
cd "$(dirname "$0")"
npm ci --ignore-scripts --no-audit --no-fund --loglevel=error

if [ "$1" = --against ]; then
  shift
  CAIRN_URLS=$(IFS=,; echo "$*")
else
  source ../../federation.sh
  port=${BASE_PORT:-24984}
  start_federation "$port"
  CAIRN_URLS=$(federation_urls "$port")
  export CAIRN_PROGRAM=$cairn CAIRN_SPARE_PORT=$((port + 40))
fi
export CAIRN_URLS
node --test
