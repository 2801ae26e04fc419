//! Finds images that a result holds as MCP content, as in `{ content: [{ type: "image", data }] }`.

use std::fmt;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use common::caller::Owner;
use common::offload;
use common::util::json_text;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// Returns the decoded data of each image item and binary resource in a result's JSON. It may not be an image.
pub(super) async fn find(owner: &Owner, json: &str) -> Vec<Vec<u8>> {
    // Few results have either, so a substring search avoids parsing the rest.
    let has_image = json.contains("\"image") && json.contains("\"data\"");
    if !has_image && !json.contains("\"blob\"") {
        return Vec::new();
    }
    let json = json.to_owned();
    offload::run(owner, json.len(), move || collect(&json)).await
}

fn collect(json: &str) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    let json = json_text::replace_lone_surrogates(json);
    let mut reader = serde_json::Deserializer::from_str(&json);
    if Collector(&mut found).deserialize(&mut reader).is_err() {
        found.clear();
    }
    found
}

/// Whether data that starts like an image also ends like one. Code that inspects a file often returns only its header,
/// for which a model's API would reject the whole conversation.
pub(super) fn is_complete(bytes: &[u8]) -> bool {
    let has = |marker: &[u8]| memchr::memmem::rfind(bytes, marker).is_some();
    match worker_protocol::picture_type(bytes) {
        Some("image/png") => has(b"IEND"),
        Some("image/jpeg") => has(b"\xff\xd9"),
        Some("image/gif") => bytes.ends_with(b"\0;"),
        Some("image/webp") => bytes[4..]
            .first_chunk()
            .is_some_and(|size| u32::from_le_bytes(*size) as usize + 8 <= bytes.len()),
        _ => bytes.trim_ascii_end().ends_with(b">"),
    }
}

/// Collects the data in a value while it is read, because a tree of a large result would take gigabytes.
struct Collector<'a>(&'a mut Vec<Vec<u8>>);

/// What an enclosing object needs to know of a value.
#[derive(Default)]
struct Visited {
    text: Option<String>,
    /// The string `blob` of an object.
    blob: Option<String>,
}

impl<'de> DeserializeSeed<'de> for Collector<'_> {
    type Value = Visited;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Visited, D::Error> {
        deserializer.deserialize_any(self)
    }
}

macro_rules! ignore_scalars {
    ($($method:ident($($kind:ty)?),)*) => {
        $(fn $method<E: Error>(self $(, _: $kind)?) -> Result<Visited, E> {
            Ok(Visited::default())
        })*
    };
}

impl<'de> Visitor<'de> for Collector<'_> {
    type Value = Visited;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    ignore_scalars! {
        visit_unit(),
        visit_bool(bool),
        visit_u64(u64),
        visit_i64(i64),
        visit_f64(f64),
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Visited, E> {
        let text = Some(text.to_owned());
        Ok(Visited { text, blob: None })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Visited, A::Error> {
        while items.next_element_seed(Collector(&mut *self.0))?.is_some() {}
        Ok(Visited::default())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Visited, A::Error> {
        let outer_count = self.0.len();
        let (mut kind, mut data, mut resource_blob, mut blob) = (None, None, None, None);
        while let Some(key) = members.next_key::<String>()? {
            let member = members.next_value_seed(Collector(&mut *self.0))?;
            match key.as_str() {
                "type" => kind = member.text,
                "data" => data = member.text,
                "resource" => resource_blob = member.blob,
                "blob" => blob = member.text,
                _ => {}
            }
        }
        let base64 = match kind.as_deref() {
            Some("image") => data,
            Some("resource") => resource_blob,
            _ => None,
        };
        if let Some(text) = base64 {
            self.0.truncate(outer_count);
            self.0.extend(BASE64_STANDARD.decode(text));
        }
        Ok(Visited { text: None, blob })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_outermost_items_in_order() {
        let json = r#"[null, -1, 0.5, true, "\ud800", {"data": "YQ==", "type": "image"},
            {"a": {"type": "resource", "resource": {"blob": "Yg=="}, "b": {"type": "image", "data": "eA=="}}},
            {"type": "image", "data": [{"type": "image", "data": "Yw=="}]}, {"blob": "eA=="}]"#;
        assert_eq!(collect(json), [b"a", b"b", b"c"]);
    }
}
