#!/usr/bin/env bash
# Measures the aims of speed, memory and disk. docs/internals/benchmarks.md has the method.
set -euo pipefail

usage() {
  cat <<'END'
aims.sh [OPTION NUMBER]... RELEASED FOLDER [PART]...

Measures the release build in turns with the program RELEASED. Writes the raw data of each part into FOLDER, and prints
the table of all parts that are there. The parts are, and by default all run:

  defaults payments best one cometbft tikv memory disk

  --rounds N        rounds of both programs; 5
  --transactions N  in a window; 250000. The part tikv takes a half, and one a request a tenth
  --again N         how often a disturbed window is measured again; 2
  --seconds N       of a window of CometBFT; 25
  --outputs N       unspent outputs of the part memory; 10000000
  --transfers N     of the part disk, at least 300000; 2000000

CAIRN and CAIRN_BENCH name other programs than those in target/release. Exits with 1 if a part failed.
END
}

rounds=5 transactions=250000 again=2 seconds=25 outputs=10000000 transfers=2000000
while [[ ${1:-} == -* ]]; do
  case $1 in
    --help | -h) usage; exit ;;
    --rounds | --transactions | --again | --seconds | --outputs | --transfers)
      [[ ${2:-} =~ ^[0-9]+$ ]] || { echo "aims.sh: $1 needs a number" >&2; exit 2; }
      declare "${1#--}=$2"
      shift 2
      ;;
    *) usage >&2; exit 2 ;;
  esac
done
[ $# -ge 2 ] || { usage >&2; exit 2; }
here=$(cd "$(dirname "$(readlink -f "$0")")" && pwd)
released=$1 folder=$2
shift 2
all=(defaults payments best one cometbft tikv memory disk)
[ $# -gt 0 ] || set -- "${all[@]}"
for part; do
  [[ " ${all[*]} " == *" $part "* ]] || { echo "aims.sh: $part is none of ${all[*]}" >&2; exit 2; }
done

bench() {
  "${CAIRN_BENCH:-$here/../../target/release/cairn-bench}" --cairn "${CAIRN:-$here/../../target/release/cairn}" --output json "$@"
}
windows() { # WORKLOADS PER_REQUEST TRANSACTIONS FLAG...
  bench --rounds "$rounds" --workload "$1" --per-request "$2" --transactions "$3" "${@:4}"
}
measure() { # PART
  local closed=(--again "$again" --loads '') against=(--against "$released") best=(--search one --order direct)
  case $1 in
    defaults) windows W1,W3 100 "$transactions" "${closed[@]}" "${against[@]}" ;;
    payments) windows W7 100 "$transactions" "${closed[@]}" "${against[@]}" ;;
    best)
      windows W3 100 "$transactions" "${closed[@]}" "${best[@]}" &&
        windows W3 1 $((transactions / 10)) "${closed[@]}" "${best[@]}"
      ;;
    one) windows W3 1 $((transactions / 10)) --again "$again" --loads 50 "${against[@]}" ;;
    cometbft) "$here/peers/run.sh" --seconds "$seconds" cometbft ;;
    # The servers count as other programs, so every window looks disturbed.
    tikv) windows W3 100 $((transactions / 2)) --again 0 --loads '' --order tikv --store tikv "${against[@]}" ;;
    memory) CAIRN_SEARCH=false bench --validators 1 --memory $((outputs / 200)) --outputs-each 200 --per-request 10 ;;
    disk) bench --validators 1 --prune "$transfers" "${against[@]}" ;;
  esac
}

mkdir -p "$folder"
failed=0
for part; do
  began=$SECONDS
  measure "$part" >"$folder/$part.jsonl" || { echo "aims.sh: $part failed" >&2; failed=1; }
  echo "aims.sh: $part took $((SECONDS - began)) s" >&2
done
"$here/aims.py" "$folder"
exit $failed
