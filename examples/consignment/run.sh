#!/usr/bin/env bash
# A gallery sells an artist's work on consignment. It never owns the work, and cannot part with it unless the artist is
# paid. Run it in an empty directory, once for each chain.
set -euo pipefail
here=$(dirname "$0")
# shellcheck disable=SC1091
source "$here/../parties.sh"
parties artist gallery collector bank

step "The artist registers two works, and the collector has money"
cairn class create artwork --unique title --key artist.key
cairn asset import "$here/works.csv" --class artwork --key artist.key
cairn class create chf --decimals 2 --key bank.key
cairn asset create --class chf --data '{"name": "Swiss franc"}' --amount 10000 --to collector --key bank.key

step "The artist consigns both for 90 days, and names the price that she wants"
consign() { cairn asset allowance give "$1" --spender gallery --price "chf:$2" --deadline 90d --key "$3" | field allowance; }
harbour=$(consign "artwork/Harbour at Dawn" 4000 artist.key)
field=$(consign "artwork/Blue Field" 2500 artist.key)
cairn asset allowance list --spender gallery

step "The gallery cannot keep a work, or give it away"
refused cairn asset allowance use "$harbour" --to gallery --key gallery.key

step "It sells one: the collector pays the artist and the commission, and gets the work, all or nothing"
cairn asset allowance sell "$harbour" --to collector --commission 1000 --key gallery.key >sale.json
cairn group sign sale.json --give chf:5000 --get "artwork/Harbour at Dawn" --key collector.key >signed.json
cairn group send signed.json

step "The artist takes the other one back"
cairn asset allowance revoke "$field" --key artist.key
refused cairn asset allowance sell "$field" --to collector --key gallery.key

step "She lets the gallery draw its costs from her money, up to 300"
costs=$(cairn asset allowance give chf 300 --spender gallery --deadline 30d --key artist.key | field allowance)
draw() { cairn asset allowance use "$costs" --to gallery --amount "$1" --idempotency-key "$2" --key gallery.key; }
draw 180.50 framing
draw 180.50 framing
refused draw 150 catalogue

step "Her laptop is stolen, so she replaces her key from a copy: the address stays, and her allowances end"
cairn key replace --key artist.key --successor artist-2.key
refused cairn asset transfer --asset chf --to collector:1 --key artist.key
refused draw 10 postage
cairn asset import "$here/works.csv" --class artwork --key artist-2.key
consign "artwork/Blue Field" 3000 artist-2.key
cairn asset allowance list --owner artist
cairn balance --owner artist
