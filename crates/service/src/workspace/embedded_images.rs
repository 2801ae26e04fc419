//! Finds images that a result holds as MCP content, as in `{ content: [{ type: "image", data }] }`.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use common::util::json_text;
use serde_json::Value;

/// Returns the decoded data of each image item and binary resource in a result's JSON. It may not be an image.
pub(super) fn find(json: &str) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    // Few results have either, so a substring search avoids parsing the rest.
    if json.contains("\"image")
        && (json.contains("\"data\"") || json.contains("\"blob\""))
        && let Ok(value) = json_text::parse(json)
    {
        collect(&value, &mut found);
    }
    found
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
