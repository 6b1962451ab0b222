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
  test:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      # Reaps the processes that tests kill.
      options: --init
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # tests run the programs of earlier commits
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: rustup component add clippy rustfmt
      - run: make needs INSTALL=1
      - run: make test
      - run: make test-workflows
