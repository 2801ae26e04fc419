//! The only target of this package, whose purpose is in `Cargo.toml`.

fn main() {}
