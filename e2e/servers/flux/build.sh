#!/bin/bash
# build.sh            builds flux-apply from its pinned Go modules, and prints its path
# build.sh --where    prints that path, and builds nothing
#
# About a minute and a half the first time, and nothing while the sources stay the same.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")"
hash=$(cat build.sh go.mod go.sum main.go | sha256sum)
program=${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools/flux-${hash:0:12}/flux-apply

case ${1:-} in
    --where) echo "$program"; exit ;;
    ?*) echo "build.sh: $1 is not an option; --where would do" >&2; exit 2 ;;
esac
if [ ! -x "$program" ]; then
    command -v go >/dev/null || {
        echo "build.sh: Go is not installed (go.dev/dl); $(sed -n 's/^go //p' go.mod) or newer would do" >&2
        exit 1
    }
    echo "building flux-apply ..." >&2
    export CGO_ENABLED=0 GOWORK=off GOFLAGS=
    # It sends a few requests, so optimising it would only cost time.
    go build -mod=readonly -buildvcs=false -trimpath -gcflags='all=-N -l' -ldflags "-s -w" -o "$program.new" .
    mv "$program.new" "$program"
fi
echo "$program"
