name: Tools
description: Installs Go and Node.js, which Debian 12 has only in older versions, and lets Git read the checkout

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version-file: e2e/kubernetes/server/go.mod
        cache: false
    - uses: actions/setup-node@v6
      with:
        node-version: 20
        package-manager-cache: false
    # The checkout belongs to another user than root, who runs the tests.
    - run: $(command -v sudo) git config --system --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
