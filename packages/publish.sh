#!/usr/bin/env bash
# `make publish`: pushes the images and charts of a release, and attaches its files to a draft release on GitHub.
# Usage: [REPOSITORY=…] [REGISTRY=…] publish.sh FOLDER... TAG
# Each FOLDER is the release for one architecture. Needs skopeo, helm and gh, all logged in.
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
# shellcheck source=packages/settings.sh
. "$root/packages/settings.sh"

die() { echo "publish.sh: $*" >&2 && exit 1; }

[ $# -ge 2 ] || die "expected FOLDER... TAG"
folders=("${@:1:$#-1}")
tag=${!#}
version=${tag#v}
images=(cairn cairn-operator)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files

check() { # FOLDER
  (cd "$1" && sha256sum --check --quiet SHA256SUMS >&2)
  [ -e "$1/cairn-$version.cdx.json" ] || die "$1 is not the release $tag"
  grep -qF "=$registry/cairn:$version" "$1/install.yaml" || die "$1 was not built with REGISTRY=$registry"
  grep -qF "//github.com/$repository/" "$1/cairn.yaml" || die "$1 was not built with REPOSITORY=$repository"
}

# Adds the files that depend on the architecture to those of the first folder.
add_architecture() { # FOLDER
  local arch name
  arch=$(sed -n 's/.* arch: \(.*\)}/\1/p' "$1/cairn.yaml")
  [ ! -e "$files/cairn-image-$version-linux-$arch.tar" ] || die "two folders are for $arch"
  cp "$1"/*[-_]"$arch".* "$files"
  for name in "${images[@]}"; do
    cp "$1/$name-$version.cdx.json" "$files/$name-$version-linux-$arch.cdx.json"
  done
  sed '1,/^  platforms:/d' "$1/cairn.yaml" >>"$files/cairn.yaml"
}

for program in skopeo helm gh; do command -v "$program" >/dev/null || die "$program is not installed"; done
for folder in "${folders[@]}"; do check "$folder"; done
cp -R "${folders[0]}/." "$files"
for folder in "${folders[@]:1}"; do add_architecture "$folder"; done
cd "$files"
rm SHA256SUMS
sha256sum -- * >../SHA256SUMS
mv ../SHA256SUMS .
for name in "${images[@]}"; do "$root/images/index.py" "$work/$name" "$name-image-$version"-*.tar; done

for name in "${images[@]}"; do
  skopeo copy --all --preserve-digests "oci:$work/$name" "docker://$registry/$name:$version"
done
# Below charts/, because the chart cairn-operator would replace the image of that name.
for chart in "$root"/charts/*/; do
  helm push "$(basename "$chart")-$version.tgz" "oci://$registry/charts"
done
gh release create "$tag" --repo "$repository" --verify-tag --draft --title "Cairn $version" \
  --notes "See the [changelog](https://github.com/$repository/blob/$tag/CHANGELOG.md)." ./*
