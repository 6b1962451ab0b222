# Settings and functions of the cluster's scripts: its folder and networks, messages, waiting. Sourced, not run.

here=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
dir=$(realpath -m "${CAIRN_CLUSTER_DIR:-/tmp/cairn-cluster}")
# Later commands use the settings of `up`.
if [ -e "$dir/settings" ]; then
  . "$dir/settings"
else
  network=${CAIRN_CLUSTER_NETWORK:-10.99}
fi

# The control plane has address 1 of the nodes' network, the nodes have 11, 12, ..., and this machine has 254. Among
# Services, 1 is the API server and 10 is DNS. Node 1 has the first of the pods' networks, and so on.
if [[ $network == *:* ]]; then
  nodes=$network:: node_bits=64 services=$network:1:: service_bits=112 balancers=$network:2::/120
  pods_of() { echo "$network:800$1::/64"; }
  all_pods=$network:8000::/33 any=:: server="https://[${nodes}1]:6443"
else
  nodes=$network.0. node_bits=24 services=$network.1. service_bits=24 balancers=$network.2.0/24
  pods_of() { echo "$network.$((128 + $1)).0/24"; }
  all_pods=$network.128.0/17 any=0.0.0.0 server=https://${nodes}1:6443
fi
# The name of the network interface on the machine, and of the control group.
name=cairn${network/[.:]/-}
certificates=$dir/certificates

say() { printf '%s\n' "$*" >&2; }
die() {
  say "$(basename "$0"): $*"
  exit 1
}
# Prints a message with the time since the script began.
lap() {
  local tenths=$((($(date +%s%N) - begun) / 100000000))
  say "$(printf '%4d.%d s  %s' $((tenths / 10)) $((tenths % 10)) "$*")"
}
begun=$(date +%s%N)

# Waits until a command succeeds, which is run ten times a second.
wait_for() { # SECONDS WHAT COMMAND...
  local limit=$1 what=$2 end
  shift 2
  end=$(($(date +%s) + limit))
  until "$@" >/dev/null 2>&1; do
    [ "$(date +%s)" -lt "$end" ] || {
      say "$(basename "$0"): waited $limit s for $what"
      return 1
    }
    sleep 0.1
  done
}

started_at() { awk '{sub(/.*\) /, ""); print $20}' "/proc/$1/stat" 2>/dev/null; }
# Prints the process of a file with its id and start time, if it still runs; the id alone may belong to another
# process.
alive() { # FILE
  local process at
  [ -s "$1" ] || return 1
  read -r process at <"$1" || return 1
  [ "$(started_at "$process")" = "$at" ] && ! grep -q '^State:.Z' "/proc/$process/status" && echo "$process"
}
# Every box that was created, running or not: cp, n1, n2, ...
boxes() {
  local box
  for box in "$dir"/box/*/; do [ ! -e "$box/index" ] || basename "$box"; done
}
index_of() { cat "$dir/box/$1/index"; }
address_of() { echo "$nodes$((10 + $(index_of "$1")))"; }

# Whether the control groups are of version 2 alone.
has_unified_groups() { [ "$(stat --file-system --format %T /sys/fs/cgroup)" = cgroup2fs ]; }
kubelet_controllers=(cpu cpuset memory pids)
# Enables the kubelet's controllers for the groups below a group of version 2.
pass_controllers_on() { # GROUP
  local controller
  for controller in "${kubelet_controllers[@]}"; do
    ! grep -qw "$controller" "$1/cgroup.controllers" || echo "+$controller" >"$1/cgroup.subtree_control" || return
  done
}
