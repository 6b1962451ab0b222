#!/usr/bin/env bash
# `make publish`: pushes the images of a release folder, and attaches its files to a draft release on GitHub.
# Usage: publish.sh FOLDER TAG
# Needs skopeo and gh, both logged in.
set -euo pipefail
tag=$2 version=${2#v}
cd "$1"
sha256sum --check --quiet SHA256SUMS
[ -e "cairn-$version.cdx.json" ] || { echo "$1 is not the release $tag" >&2 && exit 1; }
for name in cairn cairn-operator; do
  skopeo copy --preserve-digests "oci-archive:$(echo "$name-image-$version"-*.tar)" "docker://ghcr.io/cairndb/$name:$version"
done
gh release create "$tag" --repo cairndb/cairn --verify-tag --draft --title "Cairn $version" \
  --notes "See the [changelog](https://github.com/cairndb/cairn/blob/$tag/CHANGELOG.md)." ./*
