#!/usr/bin/env bash
# Runs a ledger of four validators with the data of the example `diamonds`, until Ctrl-C. Then it deletes the ledger.
# Usage: sample.sh PATH/TO/cairn
# shellcheck disable=SC1091,SC2154 # federation.sh sets base, data and federation
set -euo pipefail
unset CDPATH
programs=$(cd "$(dirname "$1")" && pwd)
examples=$(cd "$(dirname "$0")" && pwd)
export PATH=$programs:$PATH
# shellcheck disable=SC2034 # federation.sh runs it
cairn=$programs/cairn
source "$examples/../e2e/federation.sh"

# The user's own settings would lead the printed commands to another ledger.
settings=${!CAIRN_*}

trap 'exit 130' INT
echo "starting four validators ..."
start_private_federation
export CAIRN_URL=http://127.0.0.1:$base

echo "writing the sample data ..."
mkdir "$data/parties"
cd "$data/parties"
"$BASH" "$examples/diamonds/run.sh" >"$data/sample.log" 2>&1 || { cat "$data/sample.log" >&2; exit 1; }

trap 'exit 0' INT TERM
cat <<END

The ledger has passports for diamonds, from the mine to the buyer.

  explorer: $CAIRN_URL

To use the command in another terminal, with the keys of all parties:

  cd $(printf %q "$PWD")
  ${settings:+unset $settings; }export PATH=$(printf %q "$programs"):"\$PATH" CAIRN_URL=$CAIRN_URL CAIRN_PROFILE="\$PWD/profile.toml"
  cairn asset show diamond/P-1001-A
  cairn asset transfer --asset diamond/R-1002 --to buyer --key mine-a.key

Ctrl-C stops and deletes this ledger. \`cairn dev\` runs one that keeps its data.
END
wait "$federation"
