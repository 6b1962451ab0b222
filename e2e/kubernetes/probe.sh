#!/usr/bin/env bash
# Checks that the kernel has the features that a node needs; cluster.sh check runs it in temporary namespaces.
set -uo pipefail
try() { # WHAT COMMAND...
  local what=$1 said
  shift
  said=$("$@" 2>&1) || {
    echo "$what: $said"
    exit 1
  }
}
try "no bridges" ip link add bridge type bridge
try "no pairs of virtual interfaces" ip link add one type veth peer name other
try "no nftables" nft -f - <<<'table inet probe { chain forward { type filter hook forward priority 0; ct state new accept; }; }'
# The kernel loads the other modules on demand. Errors are ignored: a container may have the feature without modprobe.
modprobe br_netfilter 2>/dev/null
try "no filters on bridges (run \`modprobe br_netfilter\` on the host)" test -e /proc/sys/net/bridge/bridge-nf-call-iptables
try "no tmpfs" mount -t tmpfs tmpfs /mnt
mkdir /mnt/{below,above,work,merged}
try "no overlayfs" mount -t overlay -o lowerdir=/mnt/below,upperdir=/mnt/above,workdir=/mnt/work overlay /mnt/merged
