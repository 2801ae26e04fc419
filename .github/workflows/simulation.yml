# This workflow passes actionlint, but has not run on GitHub yet.
# The suites run fixed seeds. This runs new ones each night, and a failure prints the command that replays it.
name: Simulation
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  CARGO_INCREMENTAL: "0"
jobs:
  new-seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/rust
      - name: Run 20,000 seeds that no earlier run has tried
        run: |
          first=$((GITHUB_RUN_NUMBER * 20000))
          simulation/run --seeds "$first..$((first + 19999))" --keep-going
