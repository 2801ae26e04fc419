//! A fast path that renders simple results without calling JavaScript. Most runs end with such a value.

use super::RenderedValue;

/// Longer strings are rendered by the prelude.
const STRING_CHARS_MAX: usize = 200;

/// Produces the same output as the prelude's `render`. Returns `None` if the value needs the full renderer.
pub fn render(
    scope: &v8::PinScope<'_, '_>,
    value: v8::Local<'_, v8::Value>,
    bytes_max: u64,
) -> Option<RenderedValue> {
    let (json, text) = if value.is_undefined() {
        (None, "undefined".to_owned())
    } else if value.is_null() {
        both("null".to_owned())
    } else if value.is_boolean() {
        both(value.is_true().to_string())
    } else if value.is_int32() {
        both(value.int32_value(scope)?.to_string())
    } else {
        let string = v8::Local::<v8::String>::try_from(value).ok()?;
        if string.length() > STRING_CHARS_MAX {
            return None;
        }
        let string = string.to_rust_string_lossy(scope);
        let is_plain = |byte| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\'' | b'\\');
        if !string.bytes().all(is_plain) {
            return None;
        }
        (Some(format!("\"{string}\"")), format!("'{string}'"))
    };
    let text_bytes = text.len() as u64;
    (text_bytes <= bytes_max).then_some(RenderedValue {
        json,
        text,
        text_bytes,
        truncated: false,
        warning: None,
        is_plain_data: true,
    })
}

fn both(text: String) -> (Option<String>, String) {
    (Some(text.clone()), text)
}
