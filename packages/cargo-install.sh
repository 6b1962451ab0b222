#!/usr/bin/env bash
# Runs the `cargo install` of docs/guides/install.md with the last commit of this repository, into a folder of its own.
set -euo pipefail
cd "$(dirname "$0")/.."
url=file://$PWD commit=$(git rev-parse HEAD) version=$(packages/version.py)
read -ra command < <(sed -n "s|^\(cargo install .*\)https://github.com/cairndb/cairn|\1$url --rev $commit|p" docs/guides/install.md)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
env -u RUSTC_WORKSPACE_WRAPPER -u CARGO_TARGET_DIR "${command[@]}" --root .
for program in cairn kubectl-cairn; do
  "bin/$program" --version | grep -wF "$version"
done
