//! Rewrites the parts of valid JSON text that a parser would reject or round.
//!
//! `serde_json` rejects a lone surrogate, which JavaScript produces when it cuts a string inside an emoji. It also
//! rounds integers beyond 64 bits, and `JSON.parse` rounds those beyond 2^53.

use std::borrow::Cow;
use std::ops::Range;

use serde::de::{DeserializeOwned, Error as _};

use super::reserved_key;

/// The length of `\uXXXX`.
const ESCAPE_BYTES: usize = 6;
/// A double holds every integer of this many digits.
const EXACT_DIGITS_MAX: usize = 15;

/// Parses JSON after [`for_serde`].
///
/// # Errors
/// The text is not JSON, has the [reserved key](reserved_key), or does not match `T`.
pub fn parse<T: DeserializeOwned>(json: &str) -> serde_json::Result<T> {
    reserved_key::check(json).map_err(serde_json::Error::custom)?;
    serde_json::from_str(&for_serde(json))
}

/// Replaces lone surrogates with U+FFFD, and quotes the integers that a [`serde_json::Value`] would round.
pub fn for_serde(json: &str) -> Cow<'_, str> {
    let quoted = quote_integers(json, |literal| {
        literal.parse::<i64>().is_err() && literal.parse::<u64>().is_err() && is_rounded(literal)
    });
    if let Cow::Owned(replaced) = replace_lone_surrogates(&quoted) {
        return Cow::Owned(replaced);
    }
    quoted
}

/// Quotes the integers that `JSON.parse` would round. Every number that JavaScript wrote stays a number.
pub fn for_javascript(json: &str) -> Cow<'_, str> {
    quote_integers(json, is_rounded)
}

/// Replaces each escaped lone surrogate with `\ufffd`. All positions in the text stay the same.
pub fn replace_lone_surrogates(json: &str) -> Cow<'_, str> {
    let mut replaced = Cow::Borrowed(json);
    for (escape, _) in lone_surrogates(json) {
        replaced.to_mut().replace_range(escape, "\\ufffd");
    }
    replaced
}

/// Yields the position and the code unit of each escaped lone surrogate.
pub fn lone_surrogates(json: &str) -> impl Iterator<Item = (Range<usize>, u16)> {
    let unit_at = move |start: usize| {
        let digits = json.get(start..start + ESCAPE_BYTES)?.strip_prefix("\\u")?;
        u16::from_str_radix(digits, 16).ok()
    };
    let mut position = 0;
    std::iter::from_fn(move || {
        loop {
            let start = position + memchr::memchr(b'\\', json.as_bytes().get(position..)?)?;
            let end = start + ESCAPE_BYTES;
            position = start + 2;
            match unit_at(start) {
                Some(0xD800..=0xDBFF) if matches!(unit_at(end), Some(0xDC00..=0xDFFF)) => {
                    position = end + ESCAPE_BYTES;
                }
                Some(unit @ 0xD800..=0xDFFF) => return Some((start..end, unit)),
                _ => {}
            }
        }
    })
}

/// Whether the nearest double prints other digits than this integer literal.
fn is_rounded(literal: &str) -> bool {
    let printed = literal.parse::<f64>().map(|double| double.to_string());
    printed.as_deref() != Ok(literal)
}

fn quote_integers(json: &str, needs_quotes: impl Fn(&str) -> bool) -> Cow<'_, str> {
    let bytes = json.as_bytes();
    let mut quoted = String::new();
    let mut copied = 0;
    let mut position = 0;
    while let Some(byte) = bytes.get(position) {
        let start = position;
        position += 1;
        match byte {
            b'"' => position = string_end(bytes, position).unwrap_or(bytes.len()),
            b'-' | b'0'..=b'9' => {
                while let Some(b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-') = bytes.get(position)
                {
                    position += 1;
                }
                let literal = &json[start..position];
                if is_long_integer(literal) && needs_quotes(literal) {
                    quoted.extend([&json[copied..start], "\"", literal, "\""]);
                    copied = position;
                }
            }
            _ => {}
        }
    }
    if copied == 0 {
        return Cow::Borrowed(json);
    }
    quoted.push_str(&json[copied..]);
    Cow::Owned(quoted)
}

fn is_long_integer(literal: &str) -> bool {
    let digits = literal.strip_prefix('-').unwrap_or(literal);
    digits.len() > EXACT_DIGITS_MAX
        && !digits.starts_with('0')
        && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// The position after the closing quote of the string that contains `position`.
pub fn string_end(bytes: &[u8], mut position: usize) -> Option<usize> {
    loop {
        position += memchr::memchr2(b'"', b'\\', bytes.get(position..)?)?;
        if bytes[position] == b'"' {
            return Some(position + 1);
        }
        position += 2;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_only_integers_that_would_be_rounded() {
        let unchanged = r#"[3.10, 1e300, 100000000000000000000, 9007199254740992, 0.12345678901234567891,
            9007199254740993.0, 1e-9007199254740993, "\"9007199254740993", "é\\"]"#;
        assert_eq!(for_javascript(unchanged), unchanged);
        assert_eq!(for_serde(unchanged), unchanged);
        let large = r#"["\\",-9007199254740993,18446744073709551617]"#;
        assert_eq!(
            for_javascript(large),
            r#"["\\","-9007199254740993","18446744073709551617"]"#
        );
        assert_eq!(
            for_serde(large),
            r#"["\\",-9007199254740993,"18446744073709551617"]"#
        );
    }

    #[test]
    fn all_short_strings_agree_with_lossy_utf16_decoding() {
        let parts: [(&str, &[u16]); 6] = [
            (r"\ud83d", &[0xD83D]),
            (r"\uDE00", &[0xDE00]),
            (r"\\", &[0x5C]),
            (r#"\""#, &[0x22]),
            ("ud800", &[0x75, 0x64, 0x38, 0x30, 0x30]),
            ("é", &[0xE9]),
        ];
        for number in 0..6_usize.pow(4) {
            let chosen = [1, 6, 36, 216].map(|weight| parts[number / weight % 6]);
            let json = format!("\"{}\"", chosen.map(|part| part.0).concat());
            let expected = String::from_utf16_lossy(&chosen.map(|part| part.1).concat());
            assert_eq!(parse::<String>(&json).unwrap(), expected, "{json}");
            for (end, _) in json.char_indices() {
                assert!(parse::<String>(&json[..end]).is_err(), "{json}");
            }
        }
    }
}
