//! The one object key that `serde_json` cannot carry.
//!
//! `serde_json` marks raw JSON internally with an object whose first key is [`RESERVED_KEY`]. If a user's object starts
//! with that key, a [`serde_json::Value`] silently becomes the JSON in the key's string, and a [`RawValue`] fails to
//! parse. New JSON with such an object is therefore refused. Releases up to 0.6.0 could store it, so stored JSON gets
//! another key instead, and stays readable. Code that takes a stored input gets the original key back.

use std::borrow::Cow;
use std::ops::Range;

use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::json_text::string_end;

/// The key that must not be the first of an object.
pub const RESERVED_KEY: &str = "$serde_json::private::RawValue";
/// The literal that replaces the key in stored JSON. As in other text, U+FFFD stands for what cannot be passed on. No
/// encoder writes an escape in mixed case, so [`restore`] can tell this literal from a user's own U+FFFD.
const REPLACEMENT: &str = r#""\ufFfDserde_json::private::RawValue""#;

/// An object starts with [`RESERVED_KEY`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "an object starts with the key \"{RESERVED_KEY}\", which the server's JSON parser reserves; rename that key, or \
     pass the JSON as a string"
)]
pub struct ReservedKey;

/// Checks JSON before it is parsed. Syntax errors are left to the parser.
///
/// # Errors
/// An object starts with the reserved key.
pub fn check(json: &str) -> Result<(), ReservedKey> {
    match literals(json).next() {
        Some(_) => Err(ReservedKey),
        None => Ok(()),
    }
}

/// Validates stored JSON, and changes nothing but the reserved key.
///
/// # Errors
/// The text is not JSON.
pub fn stored_raw_value(json: String) -> serde_json::Result<Box<RawValue>> {
    if let Cow::Owned(replaced) = replace(&json) {
        return RawValue::from_string(replaced);
    }
    RawValue::from_string(json)
}

/// Parses a stored record whose fields may hold raw JSON.
///
/// # Errors
/// The bytes are not JSON, or do not match `T`.
pub fn parse_stored<T: DeserializeOwned>(bytes: &[u8]) -> serde_json::Result<T> {
    serde_json::from_slice(bytes).or_else(|error| match str::from_utf8(bytes).map(replace) {
        Ok(Cow::Owned(replaced)) => serde_json::from_str(&replaced),
        _ => Err(error),
    })
}

/// Undoes [`replace`], so that a replayed run or a queued task computes with the input that it was given.
pub fn restore(json: &str) -> Cow<'_, str> {
    if json.contains(REPLACEMENT) {
        Cow::Owned(json.replace(REPLACEMENT, &format!("\"{RESERVED_KEY}\"")))
    } else {
        Cow::Borrowed(json)
    }
}

/// Replaces the reserved key in JSON that cannot be refused any more.
pub fn replace(json: &str) -> Cow<'_, str> {
    let mut replaced = String::new();
    let mut copied = 0;
    for literal in literals(json) {
        replaced.extend([&json[copied..literal.start], REPLACEMENT]);
        copied = literal.end;
    }
    if copied == 0 {
        return Cow::Borrowed(json);
    }
    replaced.push_str(&json[copied..]);
    Cow::Owned(replaced)
}

/// Yields the position of each reserved key that starts an object, with its quotes.
fn literals(json: &str) -> impl Iterator<Item = Range<usize>> {
    let bytes = json.as_bytes();
    let mut position = 0;
    let strings = std::iter::from_fn(move || {
        let start = position + memchr::memchr(b'"', bytes.get(position..)?)?;
        position = string_end(bytes, start + 1)?;
        Some(start..position)
    });
    strings.filter(|string| {
        string.len() > RESERVED_KEY.len()
            && json[..string.start].trim_ascii_end().ends_with('{')
            // Any character of the key can be written as an escape.
            && serde_json::from_str::<String>(&json[string.clone()])
                .is_ok_and(|key| key == RESERVED_KEY)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every sequence of four parts is tried, so the check cannot drift from the parser that it describes.
    #[test]
    fn refuses_exactly_what_the_parser_refuses() {
        let escaped = RESERVED_KEY.replace('$', r"\u0024").replace(':', r"\u003A");
        let wrappers = [
            ("[".to_owned(), "]"),
            (r#"{"é\\":"#.to_owned(), "}"),
            (format!(r#"{{"{RESERVED_KEY}":"#), "}"),
            (format!("{{\n \"{escaped}\" :"), r#","a":1}"#),
            (format!(r#"{{"a":{{}},"{RESERVED_KEY}":"#), "}"),
            (format!(r#"{{"{RESERVED_KEY}2":"#), "}"),
            (format!(r#"["{{","{RESERVED_KEY}","#), "]"),
            (format!(r#"["{{\"{RESERVED_KEY}\":1}}","#), "]"),
        ];
        for number in 0..8_usize.pow(4) {
            let mut json = "1".to_owned();
            for weight in [1, 8, 64, 512] {
                let (before, after) = &wrappers[number / weight % 8];
                json = format!("{before}{json}{after}");
            }
            let is_accepted = RawValue::from_string(json.clone()).is_ok();
            assert_eq!(check(&json).is_ok(), is_accepted, "{json}");
            let stored = stored_raw_value(json.clone()).expect("stored JSON opens");
            assert_eq!(stored.get() == json, is_accepted, "{json}");
            let parsed: Box<RawValue> = parse_stored(json.as_bytes()).expect("stored JSON opens");
            assert_eq!(parsed.get(), stored.get());
            assert_eq!(restore(stored.get()), json.replace(&escaped, RESERVED_KEY));
        }
    }

    #[test]
    fn truncated_text_is_left_to_the_parser() {
        let json = format!(r#"{{"é\\":{{"{RESERVED_KEY}":"\""}}}}"#);
        for (end, _) in json.char_indices() {
            assert!(parse_stored::<Box<RawValue>>(&json.as_bytes()[..end]).is_err());
        }
    }
}
