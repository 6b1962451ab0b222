#!/usr/bin/env bash
# helm-4.sh    prints a folder with the programs of build.sh, in which helm is Helm 4
#
# With CAIRN_KUBERNETES_PROGRAMS=FOLDER the operator's tests use it. Helm names its field manager after its file, so
# the program cannot lie beside Helm 3 under another name.
set -euo pipefail
version=4.2.0
here=$(dirname "$0")
usual=$("$here/build.sh" | tail -n 1)
out=$(dirname "$usual")/helm-$version
mkdir -p "$out"
ln -sf "$usual"/{etcd,kube-apiserver,kube-controller-manager,kubectl} "$out/"
[ -x "$out/helm" ] || "$here/../servers/prebuilt.sh" "$out" "kubernetes-helm=$version" helm ||
  CGO_ENABLED=0 GOBIN=$out go install "helm.sh/helm/v4/cmd/helm@v$version"
echo "$out"
