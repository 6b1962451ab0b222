#!/usr/bin/env bash
# prebuilt.sh OUT "PACKAGE=VERSION..." PROGRAM...    copies programs from packages of conda-forge into the folder OUT
#
# Exits with 75 if the caller has to build them from source: micromamba is not installed, conda-forge lacks one of the
# packages for this machine, or CAIRN_FROM_SOURCE=1 is set.
set -euo pipefail
out=$1
read -ra packages <<<"$2"
programs=("${@:3}")

[ "${CAIRN_FROM_SOURCE:-}" != 1 ] || exit 75
unavailable() {
  echo "not taken from conda-forge: ${programs[*]}, because $1" >&2
  exit 75
}
command -v micromamba >/dev/null || unavailable "micromamba is not installed"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The programs need only the system's C library, so they run without their packages' dependencies.
micromamba create --yes --no-deps --override-channels --channel conda-forge \
  --root-prefix "${MAMBA_ROOT_PREFIX:-$work/root}" --prefix "$work/packages" "${packages[@]/=/==}" >"$work/log" 2>&1 ||
  unavailable "micromamba cannot install ${packages[*]}:"$'\n'"$(tail -n 5 "$work/log")"
for program in "${programs[@]}"; do
  [ -x "$work/packages/bin/$program" ] || unavailable "$program is not in ${packages[*]}"
done
mkdir -p "$out"
for program in "${programs[@]}"; do
  # A program appears complete or not at all.
  install -m 755 "$work/packages/bin/$program" "$out/$program.part"
  mv "$out/$program.part" "$out/$program"
done
echo "taken from conda-forge: ${packages[*]}" >&2
