#!/usr/bin/env bash
# Lets real log shippers deliver to a gateway under faults. It takes 20 ports from BASE_PORT on.
# EVENTS is the number of events of each shipper, and EXPORTER a program that was built from exporter/ before.
# Usage: run.sh PATH/TO/cairn [ARGUMENTS OF UNITTEST]
set -euo pipefail
CAIRN=$(realpath "$1")
shift
for program in go /usr/sbin/syslog-ng; do
  command -v $program >/dev/null || { echo "SKIPPED, not tested: shippers, because there is no $program: see make needs"; exit; }
done
built=$(realpath -m "${CARGO_TARGET_DIR:-$(dirname "$0")/../../../target}/shippers/exporter")
cd -P "$(dirname "$0")"
export CGO_ENABLED=0 GOWORK=off GOFLAGS=
[ -n "${EXPORTER:-}" ] || (cd exporter && go build -mod=readonly -buildvcs=false -o "$built" . && go vet .)
export CAIRN EXPORTER=${EXPORTER:-$built} BASE_PORT=${BASE_PORT:-27500}
export PYTHONPATH=$PWD/../backup:$PWD/../gateway no_proxy=127.0.0.1,localhost
exec python3 -B -m unittest "$@"
