#!/usr/bin/env bash
# Prints the path of an S3 server, versitygw, which it builds once. Exits with 75 if that fails.
set -euo pipefail
version=v1.8.0
tools=${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools/versitygw-$version
if [ ! -x "$tools/versitygw" ]; then
  GOBIN=$tools go install "github.com/versity/versitygw/cmd/versitygw@$version" >&2 ||
    { echo "the S3 server cannot be installed" >&2; exit 75; }
fi
echo "$tools/versitygw"
