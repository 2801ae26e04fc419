name: Rust
description: Selects the Rust version that Cargo.toml names
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        source scripts/common.sh
        rustup toolchain install "$(rust_version)" --profile minimal --component clippy,rustfmt
        rustup default "$(rust_version)"
