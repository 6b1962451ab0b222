#!/usr/bin/env bash
# Lets openapi-generator make clients in Go and Java, for the gateway and for API v2, and pays and reads with each.
# The clients of API v2 sign by docs/reference/signing.md alone.
# Usage: run.sh PATH/TO/cairn
set -euo pipefail
# shellcheck disable=SC2034 # federation.sh uses it
cairn=$(realpath "$1")
cd "$(dirname "$0")"
for program in go javac mvn; do
  command -v "$program" >/dev/null ||
    { echo "SKIPPED, not tested: generated clients, because there is no $program: see make needs"; exit; }
done

version=7.27.0
tools=${TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/cairn-tools}/openapi-generator
# These programs end before the optimising compiler pays off.
export JAVA_TOOL_OPTIONS="${JAVA_TOOL_OPTIONS:-} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
dependency() { # GOAL FLAG...
  mvn --quiet --batch-mode "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:$1" "${@:2}"
}
generator=$tools/openapi-generator-cli-$version.jar
[ -e "$generator" ] ||
  dependency copy "-Dartifact=org.openapitools:openapi-generator-cli:$version" "-DoutputDirectory=$tools"

# shellcheck source=/dev/null
source ../../federation.sh
port=${BASE_PORT:-23984}
export LEDGER_URL=http://127.0.0.1:$port GATEWAY_URL=http://127.0.0.1:$((port - 4))
SIGNING_PAGE=$(realpath ../../../docs/reference/signing.md)
export SIGNING_PAGE
data=$(mktemp -d)
trap end_federation EXIT
launch_federation "$port" --validators 1 --gateway "${GATEWAY_URL#http://}" || { cat "$data/dev.log"; exit 1; }

cp -r go java "$data"
cd "$data"
curl -fsS "$LEDGER_URL/api/v2/openapi.json" --output ledger.json
curl -fsS "$GATEWAY_URL/v1/openapi.json" --output gateway.json
# The options only choose names, and let Java's callers leave out optional parameters.
for api in ledger gateway; do
  cat >"go-$api.yaml" <<YAML
generatorName: go
inputSpec: $api.json
outputDir: go/$api
globalProperties: {apiTests: "false"}
additionalProperties: {packageName: $api, withGoMod: false}
YAML
  cat >"java-$api.yaml" <<YAML
generatorName: java
inputSpec: $api.json
outputDir: java/$api
globalProperties: {apiTests: "false", modelTests: "false", apiDocs: "false", modelDocs: "false"}
additionalProperties: {invokerPackage: $api, apiPackage: $api.api, modelPackage: $api.model, useSingleRequestParameter: true}
YAML
done
java -jar "$generator" batch --fail-fast --threads 1 ./*.yaml >generator.log 2>&1 || { tail -n 40 generator.log; exit 1; }

(cd go && go test -count=1 -tags generated .)

dependency build-classpath --file java/ledger/pom.xml -DincludeScope=compile "-Dmdep.outputFile=$data/libraries"
find java/*.java java/*/src/main -name '*.java' >sources
javac -nowarn -proc:none -encoding UTF-8 -cp "$(cat libraries)" -d classes @sources
# The first leaves a class, a hold and an attestation, which the second reads.
for test in GatewayTest LedgerTest; do java -cp "classes:$(cat libraries)" "$test"; done
echo "the generated clients pay and read"
