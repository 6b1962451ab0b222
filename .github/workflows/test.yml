name: Test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # Not in a container: Docker's default profile denies system calls of the whole-node simulator, which would be skipped.
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: make demo
      - run: make test

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: rustup toolchain install 1.95 --profile minimal --component clippy,rustfmt && rustup default 1.95
      - run: make test-workflows
      - run: .ci/no-skips make check

  choose:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      suites: ${{ steps.affected.outputs.suites }}
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - id: affected
        shell: bash
        run: |
          suites=$(.ci/suites.py affected "origin/$GITHUB_BASE_REF" | jq -Rnc '[inputs] - ["lints"]')
          echo "suites=$suites" | tee -a "$GITHUB_OUTPUT"

  # The suites of `make test-changed`, one in each job, in the container of the nightly run.
  suite:
    needs: choose
    if: needs.choose.outputs.suites != '[]'
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.choose.outputs.suites) }}
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      options: --init --privileged --shm-size 8g
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: make needs INSTALL=1
      - run: .ci/no-skips make "test-$SUITE"
        env:
          SUITE: ${{ matrix.suite }}
