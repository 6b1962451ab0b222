#!/usr/bin/env bash
# Packs the Rust client and the crates that it needs into FOLDER/cairn-client-rust.tar.gz.
# Usage: crate.sh FOLDER
set -euo pipefail
mkdir -p "$1"
archive=$(realpath "$1")/cairn-client-rust.tar.gz
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cargo package --quiet --no-verify --no-metadata --exclude-lockfile --allow-dirty --target-dir "$work" \
  --package=cairn-{api-types,base,client,keys,ledger,seal,simd,verifier}
for crate in "$work"/package/*.crate; do
  folder=$work/cairn-client-rust/$(basename "${crate%-*}")
  mkdir -p "$folder"
  tar -xzf "$crate" -C "$folder" --strip-components 1
  # No registry has the others, so each finds them beside itself.
  sed -i -E 's|^\[(dev-)?dependencies\.(cairn-[a-z-]+)\]$|&\npath = "../\2"|' "$folder/Cargo.toml"
done
tar -czf "$archive" -C "$work" cairn-client-rust
echo "$archive"
