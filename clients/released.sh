#!/usr/bin/env bash
# Takes the released libraries from the history of this repository, and tests their writes, receipts and certified reads
# against new ledgers of this program. Python and TypeScript run their own tests. The Rust tests of a release start its
# own validators, so Rust runs the release's example and released.rs.
# Usage: [LIBRARIES="python typescript rust"] released.sh PATH/TO/cairn [COMMIT...]
set -euo pipefail
cairn=$(realpath "$1")
shift
[ $# != 0 ] || set -- 89aec61a cb39863f 23286790
root=$(realpath "$(dirname "$0")/..")
rust_cache=${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools/released-rust
venv=$("$root/clients/python/tests/environment.sh")
export BASE_PORT=${BASE_PORT:-12400} CAIRN=$cairn PYTHON=$venv/bin/python PYTHONDONTWRITEBYTECODE=1 no_proxy=127.0.0.1
# shellcheck disable=SC1091
source "$root/e2e/federation.sh"
data= # set by start_federation

# A ledger of its own, because the tests of Python and TypeScript declare the same classes.
start_with_release() { # COMMIT
  start_federation "$BASE_PORT"
  CAIRN_URL=$(federation_urls "$BASE_PORT")
  export CAIRN_URL ROOT=$data/release FEDERATION=$data/federation PYTHONPATH=$data/release/clients/python/src
  mkdir "$ROOT"
  git -C "$root" archive "$1" clients docs node ':!node/tests' | tar -x -C "$ROOT"
}

# The sections from "Registers" on are programs of their own.
code_of() { # LANGUAGE PAGE...
  awk -v language="$1" '/^## Registers$/ { exit } /^```/ { inside = index($0, language) == 4; next } inside' "${@:2}"
}

test_python() (
  start_with_release "$1"
  package=$ROOT/clients/python
  cd "$data"
  code_of python "$package"/{README,reference}.md >readme.py
  "$venv/bin/pytest" --quiet -p no:cacheprovider --basetemp "$data/tests" \
    "$package"/tests/test_{certified,declarations,erasure_and_sealing,federation}.py
)

test_typescript() (
  start_with_release "$1"
  package=$ROOT/clients/typescript
  cp "$root/clients/typescript/project.sh" "$package"
  TOOLS=$("$package/project.sh" "$data")
  export TOOLS
  cd "$data/project"
  cp "$package"/test/* .
  ln -s ../federation cairn-dev
  code_of ts "$package"/{README,reference}.md >readme.ts
  "$TOOLS/node_modules/.bin/tsc" --noCheck --target es2022 --module nodenext readme.ts
  node --test --test-reporter=spec --test-concurrency=2 {certified,faults,privacy,wallet}.test.mjs
)

# Only the client is compiled, without optimisation. All releases share the compiled dependencies.
build_rust() ( # COMMIT FOLDER
  echo "building the Rust client of commit $1 (once, some minutes) ..." >&2
  tree=$(mktemp -d)
  trap 'rm -rf "$tree"' EXIT
  # With the times of the commit, Cargo could take another release's crates for current.
  git -C "$root" archive "$1" | tar -xm -C "$tree"
  cd "$tree"
  client=node/sdk/client
  [ -d $client ] || client=node/client
  # An example would also need the dependencies of the tests.
  mkdir -p $client/src/bin
  cp $client/examples/pay/program.rs $client/src/bin/example.rs
  cp "$root/clients/released.rs" $client/src/bin/checks.rs
  env -u RUSTC_WORKSPACE_WRAPPER CARGO_TARGET_DIR="$rust_cache/target" CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_OPT_LEVEL=0 \
    CARGO_PROFILE_DEV_DEBUG=false CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false \
    cargo build --quiet --locked --package cairn-client --bins
  mkdir -p "$2.part"
  cp "$rust_cache"/target/debug/{example,checks} "$2.part"
  mv "$2.part" "$2"
)

test_rust() (
  programs=$rust_cache/$1-$(git hash-object "$root/clients/released.rs")
  [ -d "$programs" ] || build_rust "$1" "$programs"
  start_with_release "$1"
  cd "$FEDERATION"
  "$programs/example" | tee "$data/example.log"
  grep -qx 'Bob has 25 points' "$data/example.log"
  "$programs/checks"
)

for commit; do
  if ! git -C "$root" cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "SKIPPED, not tested: the libraries of commit $commit, because this clone lacks it" >&2
    continue
  fi
  echo "the libraries of commit $commit"
  for library in ${LIBRARIES:-python typescript rust}; do
    "test_$library" "$commit"
  done
done
