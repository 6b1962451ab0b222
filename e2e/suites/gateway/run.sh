#!/usr/bin/env bash
# Tests the gateway with real validators, on 200 ports from BASE_PORT on. PAYMENTS=20000 gives the test of replicas
# its full size.
# Usage: run.sh PATH/TO/cairn [ARGUMENTS OF UNITTEST]
set -euo pipefail
CAIRN=$(realpath "$1")
shift
cd -P "$(dirname "$0")"
export CAIRN PYTHONPATH=$PWD/../backup no_proxy=127.0.0.1,localhost
exec python3 -B -m unittest "$@"
