#!/usr/bin/env bash
# Draws the dashboards into docs/images, with data of two federations and two operators under load.
# Usage: pictures.sh FOLDER, which contains cairn and cairn-load
# One validator is killed and restarted meanwhile. MINUTES (10) is the time span that the pictures show.
# Needs chromium, and python3 to serve the files.
set -euo pipefail
programs=$(realpath "$1")
source "$(dirname "$0")/environment.sh"
root=$(realpath "$here/../../..")
minutes=${MINUTES:-10}
port=${BASE_PORT:-27984}
browser=$(command -v chromium-headless-shell || command -v chromium || command -v google-chrome) || {
  echo "pictures.sh: chromium is not installed" >&2
  exit 75
}

need_prometheus
start_environment "$port" production/orders production/assets
python3 -m http.server --bind 127.0.0.1 --directory "$root" $((port + 130)) >"$work/files.log" 2>&1 &
processes+=("$!")

echo "collecting metrics for $minutes minutes ..."
sleep $((minutes * 36))
kill -KILL "$(cat "$work/federation-1/validator-2/pid")"
sleep 40
"$programs/cairn" node --config "$work/federation-1/validator-2/cairn.toml" >"$work/validator-2.log" 2>&1 &
processes+=("$!")
sleep $((minutes * 24 - 40))

files=http://127.0.0.1:$((port + 130))
browse() { # HEIGHT OPTION URL
  "$browser" --headless --no-sandbox --hide-scrollbars --force-device-scale-factor=1 --window-size="1600,$1" \
    --virtual-time-budget=60000 "$2" "$3" 2>"$work/browser.log" || { cat "$work/browser.log" >&2; exit 1; }
}
picture() { # FILE DASHBOARD [MORE]
  local page="$files/e2e/suites/monitoring/render.html?dashboard=/dashboards/$2.json&prometheus=$prometheus&minutes=$minutes&${3:-}" height
  # render.html sets the page's title to its height in pixels.
  height=$(browse 1000 --dump-dom "$page" | sed -n 's/.*<title>\([0-9]*\)<.*/\1/p')
  [ -n "$height" ] || { echo "$1 was not drawn: $page" >&2; exit 1; }
  browse "$height" --screenshot="$root/docs/images/$1.png" "$page"
}
mkdir -p "$root/docs/images"
picture dashboard-cluster cairn-cluster 'rows=Overview&cluster=orders'
picture dashboard-cluster-consensus cairn-cluster 'rows=Consensus&cluster=orders'
picture dashboard-fleet cairn-fleet
picture dashboard-operator cairn-operator
ls -l "$root"/docs/images/dashboard-*.png
# With a terminal, or HOLD=1: keeps running until Enter, so that the page can be opened in another browser.
if [ -t 0 ] || [ -n "${HOLD:-}" ]; then
  echo "$files/e2e/suites/monitoring/render.html?dashboard=/dashboards/cairn-cluster.json&prometheus=$prometheus"
  read -r _ || true
fi
