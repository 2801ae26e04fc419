//! Prints the commit of this build.
//!
//! `scripts/serve` selects this example because it has no dependencies. With any example selected, Cargo resolves the
//! same features as for the tests, so the server and the tests share all compiled crates.

fn main() {
    println!("{}", built_from::COMMIT.unwrap_or("unknown"));
}
