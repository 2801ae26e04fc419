# This workflow passes actionlint, but has not run on GitHub yet. See RELEASING.md.
name: Release
on:
  push:
    tags: ["v[0-9]*"]
  # A manual run builds and tests, and publishes nothing.
  workflow_dispatch:
permissions:
  contents: read
jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, architecture: amd64 }
          - { runner: ubuntu-24.04-arm, architecture: arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
      VERSION: ${{ github.event_name == 'push' && github.ref_name || '--unreleased' }}
      PROGRAM: ${{ github.workspace }}/target/packaged/mcp-v8
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/rust
      - uses: ./.github/actions/suite-tools
      - run: packaging/release "${VERSION#v}" "mcp-v8:$ARCHITECTURE"
      - name: Collect the packages and the image, and unpack the binary
        run: |
          mkdir -p "target/builds/$ARCHITECTURE" target/packaged
          cp dist/mcp* "target/builds/$ARCHITECTURE/"
          docker save --output "target/builds/$ARCHITECTURE/image.tar" "mcp-v8:$ARCHITECTURE"
          tar --extract --file dist/*-linux.tar.gz --strip-components 1 --directory target/packaged
      - run: python3 -m tests.deploy.release.check_binary "$PROGRAM" restart
      - run: python3 -m tests.deploy.release.check_binary "$PROGRAM" python
      - if: matrix.architecture == 'amd64'
        run: .ci/github-suites npm-archives
        env:
          NPM_ARCHIVES: ${{ github.workspace }}/dist
      - if: matrix.architecture == 'arm64'
        run: scripts/test --suite harness,node-scripts
      # This step is last, so an artifact exists only for a build that passed its tests.
      - uses: actions/upload-artifact@v7
        with:
          name: build-${{ matrix.architecture }}
          path: target/builds
          if-no-files-found: error
          overwrite: true

  # Only this job can push and sign, because the build runs third-party code.
  draft:
    needs: build
    # It also runs after a failed build: packaging/publish requires x86_64, but not arm64.
    if: ${{ !cancelled() && github.event_name == 'push' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: builds
          merge-multiple: true
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      - id: image
        run: packaging/publish stage "$GITHUB_REF_NAME"
      - name: Attest the image
        uses: actions/attest-build-provenance@v4
        with:
          subject-name: ${{ steps.image.outputs.name }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
          create-storage-record: false
      - name: Attest the packages, the SBOMs and the checksums
        uses: actions/attest-build-provenance@v4
        with:
          subject-path: assets/*
      - run: packaging/publish draft "$GITHUB_REF_NAME"
