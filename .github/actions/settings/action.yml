name: Settings
description: Sets REPOSITORY and REGISTRY for the later steps

inputs:
  registry:
    description: The registry for images and charts. If it is empty, the repository's owner on ghcr.io is used.

runs:
  using: composite
  steps:
    # The name of an image cannot have capital letters.
    - run: |
        echo "REPOSITORY=$GITHUB_REPOSITORY" >>"$GITHUB_ENV"
        echo "REGISTRY=${REGISTRY:-ghcr.io/${GITHUB_REPOSITORY_OWNER,,}}" >>"$GITHUB_ENV"
      shell: bash
      env:
        REGISTRY: ${{ inputs.registry }}
