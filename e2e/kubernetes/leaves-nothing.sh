#!/usr/bin/env bash
# `make test-cluster`: checks that cluster.sh removes a cluster completely, whichever of its processes were killed
# before.
set -euo pipefail
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")"

if ! ./cluster.sh check 1; then
  echo "SKIPPED, not tested: the removal of a cluster, because this machine cannot run one" >&2
  exit 0
fi
before=$(mktemp)
trap 'trap - EXIT; ./cluster.sh down; rm -f "$before"' EXIT
trap 'exit 130' INT TERM
./traces.py >"$before"

# Runs a pod with a volume that is a file system on a loop device.
run_a_pod() {
  ./cluster.sh up 1
  eval "$(./cluster.sh env)"
  kubectl apply -f - <<'YAML' >/dev/null
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: volume}
spec: {accessModes: [ReadWriteOnce], storageClassName: sized, resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: idler}
spec:
  containers: [{name: idler, image: "cairn.local/pause:1", volumeMounts: [{name: volume, mountPath: /volume}]}]
  volumes: [{name: volume, persistentVolumeClaim: {claimName: volume}}]
YAML
  kubectl wait pod/idler --for=condition=Ready --timeout=90s >/dev/null
  # Checks that traces.py finds a running cluster, so that the checks below mean something.
  ! cmp -s "$before" <(./traces.py) || {
    echo "traces.py does not find the running cluster" >&2
    exit 1
  }
}
leaves_nothing() { # AFTER-WHAT
  ./cluster.sh down
  ./traces.py "$before"
  echo "leaves nothing behind $1"
}
# Kills the first processes of boxes, given by name.
kill_boxes() {
  local box process
  for box; do
    read -r process _ <"$(./cluster.sh where)/box/$box/first"
    kill -KILL "$process"
  done
}

run_a_pod
leaves_nothing "with a pod on it"
run_a_pod
kill_boxes n1
leaves_nothing "when a node was killed"
run_a_pod
kill_boxes cp n1
leaves_nothing "when everything was killed"
./cluster.sh up 1 >/dev/null 2>&1 &
starting=$!
until grep -qs . "$(./cluster.sh where)/box/n1/first"; do sleep 0.05; done
kill -KILL $starting
wait $starting || true
leaves_nothing "when it was killed while it started"
