#!/usr/bin/env bash
# Takes the released libraries for Python and TypeScript from the history of this repository, and runs their own tests
# of writes, receipts and certified reads against new ledgers of this program.
# Usage: released.sh PATH/TO/cairn [COMMIT...]
set -euo pipefail
cairn=$(realpath "$1")
shift
[ $# != 0 ] || set -- 89aec61a cb39863f
root=$(realpath "$(dirname "$0")/..")
venv=$("$root/clients/python/tests/environment.sh")
export BASE_PORT=${BASE_PORT:-12400} CAIRN=$cairn PYTHON=$venv/bin/python PYTHONDONTWRITEBYTECODE=1 no_proxy=127.0.0.1
# shellcheck disable=SC1091
source "$root/e2e/federation.sh"
data= # set by start_federation

# A ledger of its own, because the tests of both libraries declare the same classes.
start_with_release() { # COMMIT
  start_federation "$BASE_PORT"
  CAIRN_URL=$(federation_urls "$BASE_PORT")
  export CAIRN_URL ROOT=$data/release FEDERATION=$data/federation PYTHONPATH=$data/release/clients/python/src
  mkdir "$ROOT"
  git -C "$root" archive "$1" clients docs node ':!node/tests' | tar -x -C "$ROOT"
}

code_of() { # LANGUAGE PAGE...
  awk -v language="$1" '/^```/ { inside = index($0, language) == 4; next } inside' "${@:2}"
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

for commit; do
  if ! git -C "$root" cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "SKIPPED, not tested: the libraries of commit $commit, because this clone lacks it" >&2
    continue
  fi
  echo "the libraries of commit $commit"
  test_python "$commit"
  test_typescript "$commit"
done
