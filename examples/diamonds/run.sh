#!/usr/bin/env bash
# Passports for diamonds, from the mine to the buyer. Run it in an empty directory, once for each chain.
set -euo pipefail
here=$(dirname "$0")
# shellcheck disable=SC1091
source "$here/../parties.sh"
parties registry mine-a mine-b cutter laboratory bank buyer forger

step "A registry says who may issue passports, what is in one, and that no serial number occurs twice"
cairn class create diamond --issuer mine-a --issuer mine-b --issuer cutter \
  --schema "$here/stone.json" --unique serial --key registry.key
cairn attest key mine-a --name "Mine A" --key registry.key
cairn attest key cutter --name "Cutting workshop" --key registry.key
cairn attest key laboratory --name "Grading laboratory" --key registry.key

step "A mine registers its stones"
cairn asset import "$here/stones.csv" --class diamond --owner-column Owner --key mine-a.key

step "A forger cannot issue a passport, and another mine cannot copy one"
copy='{"serial": "R-1001", "carats": 4.2, "shape": "rough", "origin": "Botswana"}'
refused cairn asset create --class diamond --data "$copy" --key forger.key
refused cairn asset create --class diamond --data "$copy" --key mine-b.key

step "A stone is cut: its passport is retired, and two new ones name it as their parent"
cairn asset transfer --asset diamond/R-1001 --to cutter --key mine-a.key
cairn asset split diamond/R-1001 --key cutter.key \
  --part '{"serial": "P-1001-A", "carats": 1.5, "shape": "round", "origin": "Botswana"}' \
  --part '{"serial": "P-1001-B", "carats": 0.6, "shape": "pear", "origin": "Botswana"}'

step "A laboratory grades one of them, and attaches its report"
cairn attest asset diamond/P-1001-A --data '{"colour": "F", "clarity": "VS1"}' \
  --attach "$here/report.txt" --key laboratory.key

step "A bank issues dollars to the buyer"
cairn class create usd --reissuable --key bank.key
cairn asset create --class usd --data '{"name": "US dollar"}' --amount 20000 --to buyer --key bank.key

step "The stone is sold: stone and money change hands together, or not at all"
cairn swap offer --give diamond/P-1001-A --get usd:9000 --with buyer --until 1h --key cutter.key >offer.json
cairn swap accept offer.json --give usd:9000 --get diamond/P-1001-A --yes --key buyer.key

step "The passport shows issuer, parent, certificate and owner"
cairn asset show diamond/P-1001-A
cairn balance --owner buyer
