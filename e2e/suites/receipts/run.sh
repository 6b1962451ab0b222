#!/usr/bin/env bash
# Fetches a receipt from a running federation, and checks in Node that the WebAssembly verifier accepts it and rejects
# it with any byte changed.
# The page that has the verifier inside it must give the same verdicts.
# Usage: run.sh PATH/TO/cairn PATH/TO/cairn_verifier_wasm.wasm PATH/TO/verify.html
set -euo pipefail
cairn=$(realpath "$1")
CAIRN_WASM=$(realpath "$2")
page=$(realpath "$3")
cd "$(dirname "$0")/../../.."

source e2e/federation.sh
port=${BASE_PORT:-23984}
start_federation "$port"

url="http://127.0.0.1:$port"
"$cairn" key new --out "$data/alice.key" >/dev/null
id=$("$cairn" --output json asset create --key "$data/alice.key" --url "$url" \
  --data '{"bicycle": {"serial": "A-17", "colour": "sea green"}}' | sed -n 's/.*"transaction_id": *"\([0-9a-f]*\)".*/\1/p')
"$cairn" asset receipt "$id" --url "$url" >"$data/receipt.json"
"$cairn" verify receipt "$data/receipt.json" --genesis "$data/federation/genesis.json"

export CAIRN_WASM CAIRN_RECEIPT="$data/receipt.json" CAIRN_GENESIS="$data/federation/genesis.json"
node --test node/rules/verifier/js/verify.test.mjs

sed -n 's/.*id="module">\([^<]*\)<.*/\1/p' "$page" | base64 --decode >"$data/page.wasm"
CAIRN_WASM="$data/page.wasm" node --test --test-name-pattern vector node/rules/verifier/js/verify.test.mjs
