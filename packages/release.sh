#!/usr/bin/env bash
# `make release`: writes all files of a release into FOLDER, which appears complete or not at all.
# Usage: [TAG=v1.2.3] [PROFILE=dist] [REPOSITORY=…] [REGISTRY=…] release.sh FOLDER MDBOOK [PROGRAMS]
# MDBOOK is the program that builds the site. PROGRAMS is a folder with built programs, for tests.
set -euo pipefail
folder=$(realpath -m "$1") mdbook=$(realpath "$2") built=${3:+$(realpath "$3")}
cd "$(dirname "$0")/.."
# shellcheck source=packages/settings.sh
. packages/settings.sh
version=$(packages/version.py ${TAG:+"$TAG"})
platform=linux-$(dpkg --print-architecture)
[ -z "${ARCH:-}" ] || [ "linux-$ARCH" = "$platform" ] ||
  { echo "ARCH=$ARCH: this machine can build a release only for $platform" >&2 && exit 1; }
images=${CARGO_TARGET_DIR:-target}/images
helm=$(e2e/kubernetes/build.sh --where)/helm
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH
mkdir -p "$(dirname "$folder")"
work=$(mktemp -d "$folder.XXXXXX")
trap 'rm -rf "$work"' EXIT
out=$work/release
mkdir "$out"

pack() { # NAME ARGUMENTS-OF-TAR...
  tar --create --gzip --file "$out/$1.tar.gz" --sort name --owner 0 --group 0 --mtime "@$SOURCE_DATE_EPOCH" "${@:2}"
}

# The sources name the default repository and registry. This puts those of the release into a copy.
apply_settings() { # FOLDER
  find "$1" -type f -exec sed -i -e "s|github.com/$DEFAULT_REPOSITORY\b|github.com/$repository|g" \
    -e "s|$DEFAULT_REGISTRY/|$registry/|g" {} +
}

# The images, the archives and the Debian package hold the same programs, so the SBOMs describe them all.
programs() {
  local name program
  images/build.py --profile "${PROFILE:-dist}" --repository "$repository" --registry "$registry" \
    --out "$images" --programs "$work/programs" ${built:+--built "$built"}
  for program in "$work"/programs/*; do
    "$program" --version | grep -qwF "$version" ||
      { echo "$(basename "$program") does not have the version $version: $("$program" --version)" >&2 && exit 1; }
  done
  for name in cairn cairn-operator; do
    cp "$images/$name.tar" "$out/$name-image-$version-$platform.tar"
    cp "$images/$name.cdx.json" "$out/$name-$version.cdx.json"
  done
  pack "cairn-$version-$platform" LICENSE --directory "$work/programs" cairn cairn-operator kubectl-cairn
  # xz takes minutes for the large programs of a debug build.
  [ -z "$built" ] || export DPKG_DEB_COMPRESSOR_TYPE=none
  packages/deb.sh "$work/programs/cairn" "$out" >/dev/null
  URL=https://github.com/$repository/releases/download/v$version packages/krew.sh "$work/programs" "$out" >/dev/null
}

namespace() { printf 'apiVersion: v1\nkind: Namespace\nmetadata:\n  name: %s\n' "$1"; } # NAME

# Renders a packaged chart, without the marks of an object that Helm manages.
render() { # RELEASE CHART ARGUMENTS-OF-HELM...
  "$helm" template "$1" "$out/$2-$version.tgz" --kube-version 1.33.0 "${@:3}" |
    grep -vE '^ *(app.kubernetes.io/managed-by: "?Helm|helm.sh/(chart|resource-policy):)'
}

kubernetes() {
  mkdir "$work/sources"
  cp -R --parents charts dashboards/*.json dashboards/rules "$work/sources"
  apply_settings "$work/sources"
  "$helm" package --destination "$out" "$work"/sources/charts/*/ >/dev/null
  {
    echo "# The CRDs and the operator of Cairn $version: kubectl apply -f install.yaml"
    namespace cairn-system
    render cairn-crds cairn-crds
    render cairn-operator cairn-operator --namespace cairn-system
  } >"$out/install.yaml"
  {
    echo "# A ledger for evaluation: four validators of Cairn $version, three PDs and three stores of TiKV."
    echo "# A restore needs a copy of the Secrets with the label cairndb.io/secret-of=bikes."
    namespace bikes
    render bikes cairn-cluster --namespace bikes --set preset=tikv-small
  } >"$out/ledger-on-tikv.yaml"
  pack "cairn-dashboards-$version" --directory "$work/sources" dashboards
}

# Unpacks a gzipped archive into the working folder, and applies the settings to it.
unpack_with_settings() { # ARCHIVE FOLDER-IN-IT
  tar --extract --gzip --file "$1" --directory "$work"
  apply_settings "$work/$2"
}

clients() {
  local venv
  venv=$(clients/python/tests/environment.sh)
  cp -R clients/python "$work"
  apply_settings "$work/python"
  "$venv/bin/pip" --quiet --disable-pip-version-check \
    wheel --no-index --no-build-isolation --no-deps --wheel-dir "$out" "$work/python"

  mkdir "$work/npm"
  clients/typescript/project.sh "$work/npm" >/dev/null
  unpack_with_settings "$work/npm/checkout/clients/typescript/cairn-client-$version.tgz" package
  pack "cairn-client-$version" --directory "$work" package
  mv "$out/cairn-client-$version".{tar.gz,tgz}

  unpack_with_settings "$(packages/crate.sh "$work/crates")" cairn-client-rust
  pack "cairn-client-rust-$version" --directory "$work" cairn-client-rust
}

manual() {
  python3 -B packages/manual.py "$mdbook" "$work/cairn-docs-$version"
  apply_settings "$work/cairn-docs-$version"
  pack "cairn-docs-$version" --directory "$work" "cairn-docs-$version"
  git ls-files examples | pack "cairn-examples-$version" --files-from -
}

# The site is first, because a dead link should not show only after the programs are compiled.
manual
programs
kubernetes
clients
(cd "$out" && sha256sum -- * >../SHA256SUMS && mv ../SHA256SUMS .)
rm -rf "$folder"
mv "$out" "$folder"
echo "Cairn $version is in $1. Its programs need $(objdump -T "$work"/programs/* | grep -o 'GLIBC_[0-9.]*' | sort -Vu | tail -n 1)."
