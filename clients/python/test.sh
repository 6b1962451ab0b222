#!/usr/bin/env bash
# Builds the wheel, installs it into an empty project, checks its types, and tests it against a federation of four.
# Exits with 75 if the packages that it needs cannot be installed.
# Usage: test.sh PATH/TO/cairn [ARGUMENTS OF PYTEST]
set -euo pipefail
cairn=$(realpath "$1")
shift
cd "$(dirname "$0")"
package=$PWD

venv=$(tests/environment.sh)

# shellcheck disable=SC1091
source ../../e2e/federation.sh
data= # set by start_federation
export BASE_PORT=${BASE_PORT:-5200}
start_federation "$BASE_PORT"
CAIRN_URL=$(federation_urls "$BASE_PORT")
export CAIRN_URL CAIRN=$cairn FEDERATION=$data/federation PYTHONDONTWRITEBYTECODE=1 no_proxy=127.0.0.1

mkdir "$data/project"
cd "$data/project"
"$venv/bin/pip" --quiet --disable-pip-version-check install --no-index --no-build-isolation --no-deps --target packages "$package"
[ -e packages/cairn_client/py.typed ]
code_of() { awk '/^```/ { is_code = /python/; next } is_code'; }
sed '/^## Registers$/,$d' "$package"/{README,reference}.md | code_of >readme.py
sed -n '/^## Shards$/,$p' "$package/reference.md" | code_of >sharded.py
sed -n '/^## Registers$/,/^## Shards$/p' "$package/reference.md" | code_of >registers.py
"$venv/bin/mypy" --strict --cache-dir "$venv/mypy-cache" "$package/src" readme.py sharded.py registers.py
export PYTHONPATH=$PWD/packages
"$venv/bin/pytest" --quiet -p no:cacheprovider --basetemp "$data/tests" "$package/tests" "$@"
