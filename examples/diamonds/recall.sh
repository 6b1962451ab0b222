#!/usr/bin/env bash
# A rough stone turns out to be stolen after it was cut and sold. With plain HTTP, the regulator finds and stops all that
# was cut from it. Run it once for each chain.
set -euo pipefail
# shellcheck disable=SC1091
source "$(dirname "$0")/../parties.sh"

step "No cut can add weight, and a regulator may freeze stones"
post classes '{"name": "stone", "administrator": "registry", "issuers": ["mine", "cutter"], "unique": ["serial"],
  "conserved_field": "carats", "authority": {"account": "regulator", "may": ["freeze"]}}'

step "A stone is cut twice, and the pieces are sold"
post assets '{"issuer": "mine", "class": "stone", "data": {"serial": "R-7", "carats": 4.2}, "to": "cutter"}'
post splits '{"asset": "stone/R-7", "from": "cutter", "amount": "1",
  "parts": [{"data": {"serial": "R-7a", "carats": 2.5}}, {"data": {"serial": "P-7b", "carats": 0.6}}]}'
post splits '{"asset": "stone/R-7a", "from": "cutter", "amount": "1", "parts": [{"data": {"serial": "P-7a", "carats": 1.5}}]}'
post transfers '{"asset": "stone/P-7a", "from": "cutter", "to": "jeweller", "amount": "1"}'
post transfers '{"asset": "stone/P-7b", "from": "cutter", "to": "collector", "amount": "1"}'

step "One read shows all that was cut from it, and who has it now"
get assets/stone%2FR-7/descendants

step "One act recalls them all"
post freezes '{"authority": "regulator", "asset": "stone/R-7", "descendants": true, "reason": "reported stolen"}'
get assets/stone%2FP-7a
refused post transfers '{"asset": "stone/P-7a", "from": "jeweller", "to": "buyer", "amount": "1"}'
