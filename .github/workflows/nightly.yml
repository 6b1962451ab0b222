name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suites:
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, test-cargo-install]
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      # Tests mount small disks and cut networks. Without room in /dev/shm, those of the store wait for the disk.
      options: --init --privileged --shm-size 8g
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # tests run the programs of earlier commits
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: rustup component add clippy rustfmt
      - run: make needs INSTALL=1
      - run: .ci/no-skips make ${{ matrix.target }}

  # Not in a container, because it starts a Kubernetes cluster. It installs the packages that it needs.
  scenarios:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/no-skips make e2e PROFILE=debug AT_ONCE=3
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: support-bundles
          path: target/scenarios

  dockerfile:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: |
          for name in cairn cairn-operator; do
            docker build --file images/Dockerfile --build-arg PROFILE=debug --target "$name" --tag "$name" .
            docker run --rm "$name" --version
          done
