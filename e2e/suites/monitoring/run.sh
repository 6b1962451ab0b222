#!/usr/bin/env bash
# Runs every query of the dashboards against a real Prometheus, with a federation and two operators under load.
# Then kills the validators, and checks the texts and colours that Grafana's libraries compute for the panels.
# Usage: run.sh FOLDER, which contains cairn and cairn-load
set -euo pipefail
programs=$(realpath "$1")
source "$(dirname "$0")/environment.sh"

need_prometheus
# What needs no federation comes first, so that it does not share the processor with one.
if npm=$(command -v npm); then
  (cd "$here/grafana" && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error && node --test {schema,values}.test.mjs)
else
  echo "SKIPPED, not tested: the texts and colours of the dashboards, because there is no npm" >&2
fi

# A light load fills every panel, and leaves the processor to Prometheus and to validators that catch up.
RATE=${RATE:-4} start_environment "${BASE_PORT:-27984}"
export CAIRN_PROMETHEUS=$prometheus
[ -n "$operators" ] || export CAIRN_WITHOUT_OPERATOR=1
$TEST --test prometheus -- --ignored --nocapture --test-threads=1
[ -z "$npm" ] || CAIRN=$programs/cairn CAIRN_FEDERATION=$work/federation-1 node --test "$here/grafana/outages.test.mjs"
