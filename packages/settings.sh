# The repository on GitHub and the registry that a release is built for and published to. Fails if one is invalid.
# shellcheck shell=bash disable=SC2034
DEFAULT_REPOSITORY=cairndb/cairn
DEFAULT_REGISTRY=ghcr.io/cairndb
repository=${REPOSITORY:-$DEFAULT_REPOSITORY}
registry=${REGISTRY:-$DEFAULT_REGISTRY}

[[ $repository =~ ^[[:alnum:]_-]+/[[:alnum:]._-]+$ ]] ||
  { echo "REPOSITORY=$repository: expected OWNER/NAME" >&2 && exit 1; }
[[ $registry =~ ^[[:lower:]0-9.:-]+(/[[:lower:]0-9._-]+)*$ ]] ||
  { echo "REGISTRY=$registry: expected a name in lower case, such as registry.example/you" >&2 && exit 1; }
