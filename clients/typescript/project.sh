#!/usr/bin/env bash
# Builds the package, and installs it into the new project FOLDER/project. Prints the folder of the development tools.
# Usage: project.sh FOLDER
set -euo pipefail
data=$(realpath "$1")
cd "$(dirname "$0")"
root=$(realpath ../..)

tools=${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools/typescript-$(sha256sum package-lock.json | cut -c 1-12)
export npm_config_cache=$tools/cache npm_config_loglevel=error
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false
mkdir -p "$tools"
# Several suites use the tools, and may start together.
exec 9>"$tools.lock"
flock 9
if [ ! -e "$tools/installed" ]; then
  cp package.json package-lock.json "$tools"
  (cd "$tools" && npm ci --ignore-scripts >&2 && touch installed)
fi
mapfile -t pinned < <(node -p 'Object.entries(require("./package-lock.json").packages)
  .filter(([path, it]) => path && !it.dev).map(([path, it]) => path.split("node_modules/").pop() + "@" + it.version).join("\n")')

# A copy is built, so the checkout stays as it is.
build=$data/checkout/clients/typescript
mkdir -p "$build" "$data/project"
cp -r src bundle.mjs generate.mjs package.json tsconfig.json ./*.md "$build"
ln -s "$root/docs" "$root/node" "$data/checkout"
ln -s "$tools/node_modules" "$build"
(cd "$build" && npm pack >&2 && node bundle.mjs --check)

cd "$data/project"
echo '{ "type": "module" }' >package.json
npm install --prefer-offline --ignore-scripts "$build"/*.tgz "${pinned[@]}" >&2
ln -s "$tools"/node_modules/{@types,dayjs,decimal.js,fast-check,pg,sequelize,zod} node_modules
echo "$tools"
