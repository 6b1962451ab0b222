#!/usr/bin/env bash
# aims.sh RELEASED FOLDER
#
# Measures the aims of speed and memory: the release build in turns with the program RELEASED, then
# CometBFT. It writes the raw data of each part into FOLDER, and takes a quarter of an hour,
# 16 GiB of memory and 25 GB of disk.
set -euo pipefail
released=$(realpath "${1:?usage: aims.sh RELEASED FOLDER}")
folder=$(realpath --canonicalize-missing "${2:?usage: aims.sh RELEASED FOLDER}")
cd "$(dirname "$0")/.."
mkdir -p "$folder"

bench() { # NAME FLAG...
  target/release/cairn-bench --again 0 --output json "${@:2}" | tr -d '\n' | tr -s ' ' >"$folder/$1.json"
}

best=(--search one --order direct)
turns=(--against "$released" --against-defaults --seconds 3)
bench default "${turns[@]}" --rounds 3 --per-request 100 --loads ''
bench best "${turns[@]}" --rounds 3 "${best[@]}"
e2e/peers/run.sh --seconds 6 cometbft >"$folder/cometbft.jsonl"
for signers in 1 100000; do
  bench "signers-$signers" "${turns[@]}" --rounds 2 --per-request 100 --loads '' --workload W1 --signers "$signers"
done
bench memory --memory 5000,100000
bench outputs --workload '' --grow outputs --live-outputs 10000000 "${best[@]}"
