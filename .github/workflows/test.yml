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
env:
  CARGO_INCREMENTAL: "0"
  CARGO_PROFILE_DEV_DEBUG: "false"
# A runner has no ../shared, so both jobs build with the official V8 library.
jobs:
  verify:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/rust
      - uses: ./.github/actions/suite-tools
      # With CI set, the tests that need root or a released binary would fail instead of being listed as skipped.
      - run: env -u CI make verify
      - run: env -u CI scripts/test --rest

  suites:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/rust
      - uses: ./.github/actions/suite-tools
      - run: .ci/github-suites restart python-downloads mcp-conformance node-fs library-types fault-checkers
