//! Carries JSON text inside the SDK's [`Value`]s, because a tree takes up to 130 times the memory of its text.
//!
//! The text is wrapped in an object with the [reserved key](common::util::reserved_key), which neither a message nor a
//! stored value can have. Tools unwrap their arguments, and `transport::ReplyParts` unwraps replies.

use std::borrow::Cow;
use std::fmt;

use common::util::json_text::string_end;
use common::util::reserved_key::RESERVED_KEY;
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

/// The longest argument, or member of a large reply, that becomes a tree.
pub(super) const TREE_BYTES_MAX: usize = 4 << 10;

/// Wraps valid JSON.
pub(super) fn wrap(json: String) -> Value {
    Value::Object(Map::from_iter([(RESERVED_KEY.to_owned(), json.into())]))
}

/// The text of a value that [`wrap`] returned.
pub(super) fn text(value: &Value) -> Option<&str> {
    let (key, json) = value.as_object()?.iter().next()?;
    json.as_str().filter(|_| key == RESERVED_KEY)
}

/// Returns the text of a value that [`wrap`] returned, and any other value as the error.
pub(super) fn unwrap(mut value: Value) -> Result<String, Value> {
    if text(&value).is_some()
        && let Value::String(json) = value[RESERVED_KEY].take()
    {
        return Ok(json);
    }
    Err(value)
}

/// Visits the name and the text of each member of valid JSON, if it is an object.
pub(super) fn for_each_member<'a>(json: &'a str, visit: &mut dyn FnMut(&str, &'a str)) {
    if json.starts_with('{') {
        // A name with a lone surrogate ends the visit, and the rest stays unseen.
        let _ = serde_json::Deserializer::from_str(json).deserialize_map(Members(visit));
    }
}

struct Members<'a, 'v>(&'v mut dyn FnMut(&str, &'a str));

impl<'a> Visitor<'a> for Members<'a, '_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut members: A) -> Result<(), A::Error> {
        while let Some((name, value)) = members.next_entry::<String, &'a RawValue>()? {
            (self.0)(&name, value.get());
        }
        Ok(())
    }
}

/// Accepts the JSON that a tree accepts, without building one. `IgnoredAny` checks neither depth nor numbers.
pub(super) struct Skipped;

impl<'de> Deserialize<'de> for Skipped {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

macro_rules! skip {
    ($($method:ident($($kind:ty)?)),*) => {
        $(fn $method<E>(self $(, _: $kind)?) -> Result<Self, E> {
            Ok(self)
        })*
    };
}

impl<'de> Visitor<'de> for Skipped {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    skip! { visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str) }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self, A::Error> {
        while members.next_entry::<Self, Self>()?.is_some() {}
        Ok(self)
    }
}

/// Removes white space and needless escapes from valid JSON, as a tree would. Limits and digests of a value therefore
/// do not depend on the client's encoder.
pub(super) fn compact(json: &str) -> Cow<'_, str> {
    let bytes = json.as_bytes();
    let mut compact = String::new();
    let (mut copied, mut position) = (0, 0);
    while let Some(byte) = bytes.get(position) {
        let start = position;
        position += 1;
        let replacement = match byte {
            b' ' | b'\t' | b'\r' | b'\n' => Some(String::new()),
            b'"' => {
                position = string_end(bytes, position).unwrap_or(bytes.len());
                with_plain_escapes(&json[start..position])
            }
            _ => None,
        };
        if let Some(replacement) = replacement {
            compact.reserve_exact(json.len() - copied);
            compact.push_str(&json[copied..start]);
            compact.push_str(&replacement);
            copied = position;
        }
    }
    if copied == 0 {
        return Cow::Borrowed(json);
    }
    Cow::Owned(compact + &json[copied..])
}

/// Like [`compact`], but reuses the buffer if nothing changes.
pub(super) fn compacted(json: String) -> String {
    match compact(&json) {
        Cow::Owned(compact) => compact,
        Cow::Borrowed(_) => json,
    }
}

fn with_plain_escapes(literal: &str) -> Option<String> {
    let bytes = literal.as_bytes();
    memchr::memchr_iter(b'\\', bytes)
        .find(|escape| matches!(bytes.get(escape + 1), Some(b'u' | b'/')))?;
    serde_json::to_string(&serde_json::from_str::<String>(literal).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_wrapped_text_is_unwrapped() {
        assert_eq!(unwrap(wrap("[1]".into())), Ok("[1]".into()));
        let own = json!({ "a": 1, RESERVED_KEY: "[1]" });
        assert_eq!(unwrap(own.clone()), Err(own));
    }

    #[test]
    fn compact_text_equals_that_of_a_tree() {
        let parts = [
            " ",
            r"\u00e9",
            r"\/",
            r"\\u",
            r#"\""#,
            r"\u000A",
            "é",
            r"\ud83d\ude00",
        ];
        for seed in 0..512_usize {
            let text = [1, 8, 64].map(|weight| parts[seed / weight % 8]).concat();
            let json = format!("{{ \"{text}\" :\t[1.5, \"{text}\",\r\n null ] }} ");
            let tree: Value = serde_json::from_str(&json).unwrap();
            assert_eq!(compact(&json), tree.to_string(), "seed {seed}");
        }
    }
}
