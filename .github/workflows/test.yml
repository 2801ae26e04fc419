# This workflow passes actionlint, but has not run on GitHub yet.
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
  verify:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    env:
      CARGO_INCREMENTAL: "0"
      CARGO_PROFILE_DEV_DEBUG: "false"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The released libraries and their tests come from the history.
          fetch-depth: 0
      - uses: ./.github/actions/rust
      - uses: mamba-org/setup-micromamba@v2
      - name: Allow user namespaces, for the tests of shell commands
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      # The runner has no ../shared and is not root. With CI set, the tests that need either would fail.
      - run: env -u CI make verify
      - run: env -u CI scripts/test --suite libraries,library-types,old-libraries,old-library-tests,client-tools
      - run: env -u CI scripts/test --suite harness,console,terminal,agents,projects,models,mcp-sdk,node-scripts,fault-checkers
