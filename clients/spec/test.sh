#!/usr/bin/env bash
# Runs the specification through all four clients and the gateway.
# Usage: test.sh PATH/TO/cairn [OPTIONS OF run_spec.py]
set -euo pipefail
cairn=$(realpath "$1")
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

venv=$(../python/tests/environment.sh)
../typescript/project.sh "$work" >/dev/null
cp runners/typescript.mjs "$work/project"
export PYTHONPATH=$PWD/../python/src:$PWD/../../e2e/suites/backup PYTHONPYCACHEPREFIX=$work/cache no_proxy=127.0.0.1
"$venv/bin/python" run_spec.py "$cairn" "$work/project/typescript.mjs" "${@:2}"
