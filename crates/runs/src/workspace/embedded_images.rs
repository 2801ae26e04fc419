//! Finds images that a result holds as MCP content, as in `{ content: [{ type: "image", data }] }`.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use common::util::json_text;
use serde_json::Value;

/// Returns the decoded data of each image item and binary resource in a result's JSON. It may not be an image.
pub(super) fn find(json: &str) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    // Few results have either, so a substring search avoids parsing the rest.
    if (json.contains("\"blob\"") || (json.contains("\"image") && json.contains("\"data\"")))
        && let Ok(value) = json_text::parse(json)
    {
        collect(&value, &mut found);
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

/// The parser has limited the depth.
fn collect(value: &Value, found: &mut Vec<Vec<u8>>) {
    let base64 = match value["type"].as_str() {
        Some("image") => value["data"].as_str(),
        Some("resource") => value["resource"]["blob"].as_str(),
        _ => None,
    };
    match (base64, value) {
        (Some(text), _) => found.extend(BASE64_STANDARD.decode(text)),
        (None, Value::Array(items)) => items.iter().for_each(|item| collect(item, found)),
        (None, Value::Object(fields)) => fields.values().for_each(|field| collect(field, found)),
        (None, _) => {}
    }
}
