#!/usr/bin/env bash
# Measures the rates of one gateway with real validators, on 60 ports from BASE_PORT on.
# Usage: rate.sh PATH/TO/cairn [--help]
set -euo pipefail
CAIRN=$(realpath "$1")
shift
cd -P "$(dirname "$0")"
export CAIRN PYTHONPATH=$PWD/../backup no_proxy=127.0.0.1,localhost
exec python3 -B rate.py "$@"
