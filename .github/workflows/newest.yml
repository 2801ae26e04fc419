# This workflow passes actionlint, but has not run on GitHub yet.
# The suites pin third-party versions, but users install the newest ones.
name: Newest versions
on:
  schedule:
    - cron: "41 4 * * 1"
  workflow_dispatch:
permissions:
  contents: read
env:
  CARGO_INCREMENTAL: "0"
  CARGO_PROFILE_DEV_DEBUG: "false"
jobs:
  suites:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: clients
            fixtures: mcp-apps mcp-sdk mcp-servers group:mcp-sdk
            suites: mcp-apps,mcp-typescript-sdk,mcp-reference-servers,mcp-sdk
          - name: frameworks
            fixtures: frameworks workerd group:libraries group:models
            suites: libraries,frameworks,typescript-frameworks,models
          - name: packages
            fixtures: jobs package-managers bundlers
            suites: npm-jobs,npm-archives
          - name: open-webui
            fixtures: group:open-webui
            suites: open-webui
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/rust
      - uses: ./.github/actions/suite-tools
      - run: .github/unpin ${{ matrix.fixtures }}
      # With CI set, a test that needs a released binary would fail instead of being listed as skipped.
      - run: env -u CI scripts/test --suite ${{ matrix.suites }}
