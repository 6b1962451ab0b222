#!/usr/bin/env bash
# A stand-in for a cloud's load balancers: gives each Service of the type LoadBalancer an address.
#
#   balancer.sh NETWORK FILE KUBECTL...
#
# kube-proxy then forwards what arrives for that address. FILE counts the addresses that were given, so a Service that is
# created again gets another one, as in a cloud. After 254, they repeat.
set -euo pipefail
prefix=${1%/*} counter=$2
prefix=${prefix%0}
shift 2

fields='{.metadata.namespace} {.metadata.name} {.metadata.resourceVersion} {.status.loadBalancer.ingress[0].ip}{"\n"}'
"$@" get services --all-namespaces --field-selector spec.type=LoadBalancer --watch --output "jsonpath=$fields" |
  while read -r namespace name version address; do
    [ -z "$address" ] || continue
    given=$(cat "$counter" 2>/dev/null || echo 0)
    address=$prefix$((given % 254 + 1))
    # With the version, a Service that has changed meanwhile waits for its next event.
    printf -v patch '{"metadata": {"resourceVersion": "%s"}, "status": {"loadBalancer": {"ingress": [{"ip": "%s"}]}}}' \
      "$version" "$address"
    if "$@" patch service "$name" --namespace "$namespace" --subresource status --type merge --patch "$patch"; then
      echo $((given + 1)) >"$counter"
    fi
  done
