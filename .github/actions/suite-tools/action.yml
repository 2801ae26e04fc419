name: Suite tools
description: Provides the prerequisites that scripts/test does not install itself
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
    # Several suites compare their results with this version.
    - uses: actions/setup-node@v6
      with:
        node-version: 20
    - name: Install Debian's keys, to verify the download of CPython's tests
      shell: bash
      run: |
        sudo apt-get update -qq
        sudo apt-get install -qq debian-archive-keyring
    - name: Allow user namespaces, for the tests of shell commands
      shell: bash
      run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
