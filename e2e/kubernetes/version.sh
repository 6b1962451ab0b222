#!/usr/bin/env bash
# version.sh VERSION    builds kube-apiserver, kube-controller-manager and kubectl of another Kubernetes than that of
#                       build.sh, such as 1.33.13, and prints their folder
#
# The folder also has etcd and helm. With CAIRN_KUBERNETES_PROGRAMS=FOLDER the operator's tests use it.
# A version that conda-forge lacks takes about 7 minutes on two cores the first time.
set -euo pipefail
version=${1:-}
[[ $version =~ ^1\.([0-9]+)\.[0-9]+$ ]] || {
  echo "version.sh: name a version of Kubernetes, such as 1.33.13" >&2
  exit 2
}
minor=${BASH_REMATCH[1]}
usual=$("$(dirname "$0")/build.sh" | tail -n 1)
out=$(dirname "$usual")/kubernetes-$version
mkdir -p "$out"
ln -sf "$usual/helm" "$out/"
# Always from source: new versions of Kubernetes are not tested with an etcd as old as conda-forge's.
[ -x "$out/etcd" ] || {
  rm -f "$out/etcd"
  CGO_ENABLED=0 GOWORK=off go build -C "$(dirname "$0")/etcd" -mod=readonly -buildvcs=false -trimpath \
    -ldflags "-s -w" -o "$out/etcd" go.etcd.io/etcd/server/v3
}

if [ ! -e "$out/stamp" ] && "$(dirname "$0")/../servers/prebuilt.sh" "$out" \
  "kubernetes-server=$version kubernetes-client=$version" kube-apiserver kube-controller-manager kubectl; then
  echo "$version" >"$out/stamp"
fi
if [ ! -e "$out/stamp" ]; then
  echo "building Kubernetes $version ..." >&2
  export CGO_ENABLED=0 GOWORK=off GOFLAGS=-mod=mod
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  cd "$work"
  go mod init cairn.local/kubernetes 2>/dev/null
  go mod edit -require "k8s.io/kubernetes@v$version"
  # Kubernetes takes these modules from its own tree. Each is published with the version 0.MINOR.PATCH.
  modules=$(go mod download -json "k8s.io/kubernetes@v$version" | sed -n 's/.*"GoMod": "\(.*\)".*/\1/p')
  sed -n 's|^\s*\(k8s.io/[^ ]*\) => ./staging.*|\1|p' "$modules" | while read -r module; do
    go mod edit -replace "$module=$module@v0.${version#1.}"
  done
  stamp="-s -w"
  for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
    stamp+=" -X $package.gitVersion=v$version -X $package.gitMajor=1 -X $package.gitMinor=$minor"
  done
  go build -buildvcs=false -trimpath -ldflags "$stamp" -o "$out/" \
    k8s.io/kubernetes/cmd/{kube-apiserver,kube-controller-manager,kubectl} 2> >(grep -v '^go: downloading' >&2)
  echo "$version" >"$out/stamp"
fi
echo "$out"
