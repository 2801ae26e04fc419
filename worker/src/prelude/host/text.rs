//! Host functions that encode and decode text.

use encoding_rs::Encoding;
use v8::simdutf;

use super::bytes::{with_view_bytes, with_view_bytes_mut};

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "utf8Encode" => utf8_encode,
        "utf8EncodeInto" => utf8_encode_into,
        "utf8Length" => utf8_length,
        "encodingFor" => encoding_for,
        "decode" => decode,
    });
}

/// Creates a string with one character for each byte. Returns `None` if it would be too long.
pub fn latin1_string<'s>(
    scope: &v8::PinScope<'s, '_>,
    bytes: &[u8],
) -> Option<v8::Local<'s, v8::String>> {
    if bytes.len() > v8::String::MAX_LENGTH {
        return None;
    }
    v8::String::new_from_one_byte(scope, bytes, v8::NewStringType::Normal)
}

/// Returns the length of a string's UTF-8. V8's own function looks at short strings one character at a time.
fn utf8_bytes(isolate: &mut v8::Isolate, text: v8::Local<'_, v8::String>) -> usize {
    let ascii_length = v8::ValueView::new(isolate, text).as_str().map(str::len);
    ascii_length.unwrap_or_else(|| text.utf8_length(isolate))
}

/// Writes the whole characters that fit. Returns the number of UTF-16 units read and of bytes written.
pub fn write_utf8(
    isolate: &mut v8::Isolate,
    text: v8::Local<'_, v8::String>,
    target: &mut [u8],
) -> (usize, usize) {
    // V8's encoder handles every case, but is several times slower for text other than ASCII.
    if !text.is_onebyte()
        && let v8::ValueViewData::TwoByte(units) = v8::ValueView::new(isolate, text).data()
        && units.len() <= target.len()
        && simdutf::validate_utf16le(units)
        && simdutf::utf8_length_from_utf16le(units) <= target.len()
    {
        // SAFETY: the text is valid, and `target` has room for all of it.
        let written = unsafe { simdutf::convert_valid_utf16le_to_utf8(units, target) };
        return (units.len(), written);
    }
    let mut read = 0;
    let written = text.write_utf8_v2(
        isolate,
        target,
        v8::WriteFlags::kReplaceInvalidUtf8,
        Some(&mut read),
    );
    (read, written)
}

/// `utf8Encode(string)`: returns a Uint8Array. Lone surrogates become U+FFFD.
pub fn utf8_encode(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let Some(text) = arguments.get(0).to_string(scope) else {
        return;
    };
    let length = utf8_bytes(scope, text);
    let buffer = v8::ArrayBuffer::new(scope, length);
    let view = v8::Uint8Array::new(scope, buffer, 0, length).expect("a view of a whole buffer");
    // SAFETY: the closure reads only a string.
    unsafe { with_view_bytes_mut(view.into(), |target| write_utf8(scope, text, target)) };
    result.set(view.into());
}

/// `utf8EncodeInto(string, uint8array)`: writes the whole characters that fit, and returns the number of bytes. If the
/// string does not fit, it returns `[unitsRead, bytesWritten]` instead.
pub fn utf8_encode_into(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(text) = v8::Local::<v8::String>::try_from(arguments.get(0)) else {
        return;
    };
    // SAFETY: the closure reads only a string.
    let (read, written) =
        unsafe { with_view_bytes_mut(arguments.get(1), |target| write_utf8(scope, text, target)) };
    if read == text.length() {
        return result.set_double(written as f64);
    }
    let pair = [read, written].map(|count| v8::Number::new(scope, count as f64).into());
    result.set(v8::Array::new_with_elements(scope, &pair).into());
}

/// `utf8Length(string)`: returns the length of the UTF-8 encoding in bytes.
pub fn utf8_length(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Ok(text) = v8::Local::<v8::String>::try_from(arguments.get(0)) {
        result.set_double(utf8_bytes(scope, text) as f64);
    }
}

/// `encodingFor(label)`: returns the encoding's name in lowercase, or `undefined` for an unknown label.
pub fn encoding_for(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let label = arguments.get(0).to_rust_string_lossy(scope);
    if let Some(encoding) = Encoding::for_label_no_replacement(label.as_bytes()) {
        let name = v8::String::new(scope, &encoding.name().to_ascii_lowercase());
        result.set(name.expect("a short name").into());
    }
}

/// `decode(name, uint8array, fatal, ignoreBOM)`: returns a string, or `undefined` for malformed input if `fatal`.
pub fn decode(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let name = arguments.get(0).to_rust_string_lossy(scope);
    let fatal = arguments.get(2).is_true();
    let keeps_mark = arguments.get(3).is_true();
    let text = with_view_bytes(arguments.get(1), |bytes| {
        let encoding = match name.as_str() {
            "utf-8" => encoding_rs::UTF_8,
            label => Encoding::for_label_no_replacement(label.as_bytes())?,
        };
        decode_bytes(scope, encoding, bytes, fatal, keeps_mark)
    });
    if let Some(text) = text.flatten() {
        result.set(text.into());
    }
}

fn decode_bytes<'s>(
    scope: &v8::PinScope<'s, '_>,
    encoding: &'static Encoding,
    bytes: &[u8],
    fatal: bool,
    keeps_mark: bool,
) -> Option<v8::Local<'s, v8::String>> {
    // Most input is ASCII or valid UTF-8 without a BOM, which V8 accepts directly.
    if encoding.is_ascii_compatible() && simdutf::validate_ascii(bytes) {
        return latin1_string(scope, bytes);
    }
    if encoding == encoding_rs::UTF_8
        && !bytes.starts_with("\u{feff}".as_bytes())
        && simdutf::validate_utf8(bytes)
    {
        return v8::String::new_from_utf8(scope, bytes, v8::NewStringType::Normal);
    }
    let mut decoder = if keeps_mark {
        encoding.new_decoder_without_bom_handling()
    } else {
        encoding.new_decoder_with_bom_removal()
    };
    let mut text = String::with_capacity(decoder.max_utf8_buffer_length(bytes.len())?);
    if fatal {
        let (end, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
        if end != encoding_rs::DecoderResult::InputEmpty {
            return None;
        }
    } else {
        let (_, _, _) = decoder.decode_to_string(bytes, &mut text, true);
    }
    v8::String::new(scope, &text)
}
