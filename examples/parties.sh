# shellcheck shell=bash
# What the shell examples share. They play all parties, so one directory has all keys.

# parties NAME...: makes NAME.key for each, and a profile in which the name stands for its address.
parties() {
  [ ! -e profile.toml ] || { echo "run the example in an empty directory" >&2; return 1; }
  echo '[names]' >profile.toml
  export CAIRN_PROFILE=$PWD/profile.toml CAIRN_OUTPUT=table
  local name key
  for name; do
    key=$(cairn key new --out "$name.key" | field address)
    echo "$name = \"$key\"" >>profile.toml
  done
}

# field NAME: one value of a command's result.
field() { sed -n "s/^$1  *//p"; }

step() { printf '\n== %s\n' "$1"; }

# refused COMMAND...: shows why a command fails, and fails itself if it succeeds.
refused() {
  if "$@" 2>&1; then
    echo "this should have been refused: $*" >&2
    return 1
  fi
}

# post ROUTE JSON, and get ROUTE: calls of a gateway, by default that of `cairn dev --gateway 127.0.0.1:9980`.
# Each call here is a new write, so its key is random. An application names the order, and repeats that key in a retry.
post() { get "$1" --json "$2" --header "Idempotency-Key: $(od -An -N16 -tx1 /dev/urandom | tr -d ' ')"; }
get() { curl --silent --show-error --fail-with-body --write-out '\n' "${GATEWAY:-localhost:9980}/v1/$1" "${@:2}"; }
