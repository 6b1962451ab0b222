#!/usr/bin/env bash
# Only admitted traders hold certificates, with plain HTTP. Run it once for each chain.
set -euo pipefail
# shellcheck disable=SC1091
source "$(dirname "$0")/../parties.sh"

step "The agency admits traders for a time, and only they receive certificates"
post classes '{"name": "trader", "administrator": "agency", "admits": true, "expires_field": "valid_until",
  "authority": {"account": "regulator", "may": ["withdraw"]}}'
post classes '{"name": "mwh", "administrator": "agency", "decimals": 3, "receivers": "attested", "attested_by": "trader"}'
admit() { post attestations '{"issuer": "agency", "class": "trader", "about": "'"$1"'", "data": {"valid_until": "2099-12-31"}}'; }
admit wind-park
post assets '{"issuer": "agency", "class": "mwh", "data": {"plant": "W-01"}, "amount": "900", "to": "wind-park"}'

step "A buyer receives them only after its admission"
sale='{"asset": "mwh", "from": "wind-park", "to": "buyer", "amount": "12.5"}'
refused post transfers "$sale"
admission=$(admit buyer | sed 's/.*"transaction_id":"\([0-9a-f]*\)".*/\1/')
post transfers "$sale"

step "The regulator withdraws the admission. The buyer gets no more, and can still retire what it has"
post "attestations/$admission/withdraw" '{"authority": "regulator", "reason": "licence ended"}'
refused post transfers "$sale"
post retirements '{"asset": "mwh", "from": "buyer", "amount": "10", "metadata": {"purpose": "office electricity"}}'
get 'accounts/buyer/balances?asset=mwh'
