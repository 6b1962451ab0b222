#!/usr/bin/env bash
# Builds the package, installs it into an empty project, and tests it there against a federation of four.
# Usage: test.sh PATH/TO/cairn
set -euo pipefail
cairn=$(realpath "$1")
cd "$(dirname "$0")"
root=$(realpath ../..)

# shellcheck disable=SC1091
source "$root/e2e/federation.sh"
data= # set by start_federation
port=${BASE_PORT:-7100}
start_federation "$port"
# For the page of browser.test.mjs.
stop_federation
printf '\n[api.cors]\norigins = ["*"]\n' | tee -a "$data"/federation/validator-*/cairn.toml >/dev/null
launch_federation "$port"

tools=$(./project.sh "$data")
cp test/* "$data/project"
code_of() { awk '/^```/ { inside = /^```ts/; next } inside' "$@"; }
sed '/^## Registers$/,$d' README.md reference.md | code_of >"$data/project/readme.ts"
sed -n '/^## Registers$/,/^## Shards$/p' reference.md | code_of >"$data/project/registers.ts"
sed -n '/^## Shards$/,$p' reference.md | code_of >"$data/project/sharded.ts"
code_of "$root/docs/guides/both-or-neither.md" >"$data/project/both-or-neither.ts"
cd "$data/project"
ln -s ../federation cairn-dev
"$tools/node_modules/.bin/tsc" --strict --skipLibCheck --target es2022 --module nodenext \
  --typeRoots "$tools/node_modules/@types" --types node readme.ts registers.ts sharded.ts both-or-neither.ts

CHROMIUM=$(command -v chromium || command -v chromium-browser || command -v google-chrome) ||
  echo "SKIPPED, not tested: the library in a browser, because there is no chromium: apt-get install chromium" >&2
CAIRN_URL=$(federation_urls "$port")
PYTHON=$("$root/clients/python/tests/environment.sh")/bin/python
export PYTHON PYTHONPATH=$root/clients/python/src PYTHONDONTWRITEBYTECODE=1 no_proxy=127.0.0.1
export CHROMIUM CAIRN_URL CAIRN=$cairn ROOT=$root TOOLS=$tools
node --test --test-reporter=spec --test-concurrency=2 {api-keys,browser,certified,chains,costs,current,defaults,demands,digests,wallet,faults,keys,ledger-time,outbox,privacy,proofs,registers,shards,times,values,vectors}.test.mjs
# It changes the policy, so it runs alone.
node --test --test-reporter=spec declarations.test.mjs
# It kills a validator, so it runs last.
node --test --test-reporter=spec workers.test.mjs
