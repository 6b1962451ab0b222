#!/usr/bin/env bash
# Records what concurrent clients see under faults, and lets Porcupine judge it. It takes 60 ports from BASE_PORT on.
# SEED chooses the victims and the operations, and ROUNDS repeats the faults.
# Usage: run.sh PATH/TO/cairn
set -euo pipefail
CAIRN=$(realpath "$1")
command -v go >/dev/null || { echo "SKIPPED, not tested: histories, because there is no go: see make needs"; exit; }
results=$(realpath -m "${CARGO_TARGET_DIR:-$(dirname "$0")/../../../target}/histories")
cd -P "$(dirname "$0")"
rm -rf "$results"
mkdir -p "$results"
(cd checker && go test . && go build -buildvcs=false -o "$results/checker" .)
export CAIRN BASE_PORT=${BASE_PORT:-27400} PYTHONPATH=$PWD/../backup:$PWD/../gateway no_proxy=127.0.0.1,localhost
exec python3 -uB judge.py "$results"
