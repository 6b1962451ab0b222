name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    container:
      # The programs need the C library of the system that builds them, so this is the oldest supported one.
      image: rust:1.95-bookworm
      options: --init
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - uses: ./.github/actions/settings
        with:
          registry: ${{ vars.REGISTRY }}
      - run: make needs INSTALL=1
      - run: make release TAG="$GITHUB_REF_NAME"
      - run: make test-release RELEASE="target/release-${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.arch }}
          path: target/release-*/*
          if-no-files-found: error

  # Only this job may write, and it runs no code of dependencies.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/settings
        with:
          registry: ${{ vars.REGISTRY }}
      - uses: actions/download-artifact@v7
        with:
          path: target
      - run: |
          host=${REGISTRY%%/*}
          if [ "$host" = ghcr.io ]; then : "${REGISTRY_USER:=$GITHUB_ACTOR}" "${REGISTRY_PASSWORD:=$GH_TOKEN}"; fi
          skopeo login "$host" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          helm registry login "$host" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          make publish TAG="$GITHUB_REF_NAME" RELEASE="$(echo target/{amd64,arm64}/release-*)"
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
