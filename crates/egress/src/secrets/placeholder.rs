//! The placeholder that a script sees instead of a secret. It is the same in every run and on every node, and the
//! worker computes it too.

use common::util::hex;
use memchr::memmem;
use sha2::{Digest as _, Sha256};

/// The prefix of every placeholder.
pub const MARK: &str = "mcpv8_";
/// Maximum length of the secret's name in a placeholder.
const NAME_BYTES_MAX: usize = 64;
/// The number of hash bytes that end a placeholder, in hex.
const HASH_BYTES: usize = 8;
/// Maximum number of prefix occurrences examined in one text.
const MARKS_MAX: usize = 64;

/// Returns the placeholder for the secret called `name`.
pub fn placeholder(name: &str) -> String {
    let hash = Sha256::digest(format!("mcp-v8 secret {name}"));
    format!("{MARK}{name}_{}", hex::encode(&hash[..HASH_BYTES]))
}

/// Returns the placeholder for the HMAC key called `name`. It is valid hexadecimal and base64, because libraries decode
/// such keys before they use them. Its zeros keep it from being base32, which the node does not decode.
pub fn key_placeholder(name: &str) -> String {
    let hash = Sha256::digest(format!("mcp-v8 key {name}"));
    format!("facade00{}", hex::encode(&hash[4..]))
}

/// The names of the placeholders in a text, whether or not this node has such secrets.
pub fn names_in(text: &[u8]) -> impl Iterator<Item = &str> {
    let marks = memmem::find_iter(text, MARK).take(MARKS_MAX);
    marks.filter_map(|at| {
        let rest = &text[at + MARK.len()..];
        let ends = memchr::memchr_iter(b'_', &rest[..rest.len().min(NAME_BYTES_MAX + 1)]);
        let mut names = ends.filter_map(|end| str::from_utf8(&rest[..end]).ok());
        names.find(|name| text[at..].starts_with(placeholder(name).as_bytes()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_names_only_from_valid_placeholders() {
        let (pay, long) = (placeholder("PAY_KEY"), "L".repeat(NAME_BYTES_MAX));
        let cut = &pay[..pay.len() - 1];
        let text = format!(
            "{cut} Bearer {pay}_x mcpv8_NO_0011223344556677 {} mcpv8_",
            placeholder(&long)
        );
        assert_eq!(
            Vec::from_iter(names_in(text.as_bytes())),
            ["PAY_KEY", &long]
        );
    }
}
