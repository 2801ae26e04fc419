//! Base64 for `atob`, `btoa` and `Buffer`, through V8's copy of simdutf.

use v8::simdutf::{self, Base64Options, LastChunkHandling};

use super::text::latin1_string;

/// The number of characters that `decode_leniently` passes to simdutf at once.
const CHUNK_CHARS: usize = 2048;

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "base64Decode" => base64_decode,
        "base64Encode" => base64_encode,
    });
}

/// Encodes bytes as base64.
pub fn encode(bytes: &[u8], alphabet: Base64Options) -> Vec<u8> {
    let mut text = vec![0; simdutf::base64_length_from_binary(bytes.len(), alphabet)];
    // SAFETY: `text` has the length that simdutf requires.
    unsafe { simdutf::binary_to_base64(bytes, &mut text, alphabet) };
    text
}

/// Implements the web's forgiving base64 decoding, which skips whitespace and makes padding optional.
fn decode(text: &[u8], alphabet: Base64Options) -> Option<Vec<u8>> {
    let mut bytes = vec![0; simdutf::maximal_binary_length_from_base64(text)];
    // SAFETY: `bytes` has the length that simdutf requires.
    let outcome =
        unsafe { simdutf::base64_to_binary(text, &mut bytes, alphabet, LastChunkHandling::Loose) };
    bytes.truncate(outcome.count);
    outcome.is_ok().then_some(bytes)
}

/// Decodes as `Buffer` does: accepts both alphabets, skips other characters, and stops at padding or when `target` is
/// full. Returns the number of bytes written, and changes no others.
pub fn decode_leniently(mut text: &[u8], target: &mut [u8]) -> usize {
    let mut written = 0;
    while !text.is_empty() && written < target.len() {
        let (chunk, rest) = text.split_at(text.len().min(CHUNK_CHARS));
        let decoded =
            decode(chunk, Base64Options::Default).or_else(|| decode(chunk, Base64Options::Url));
        // After skipped characters, a chunk may end inside a group of four digits.
        let Some(bytes) =
            decoded.filter(|bytes| rest.is_empty() || bytes.len() == CHUNK_CHARS / 4 * 3)
        else {
            return written + decode_digits(text, &mut target[written..]);
        };
        let count = bytes.len().min(target.len() - written);
        target[written..][..count].copy_from_slice(&bytes[..count]);
        written += count;
        text = rest;
    }
    written
}

/// The value of each digit of either alphabet.
static DIGIT_VALUES: [Option<u8>; 256] = {
    let mut values = [None; 256];
    let mut code = 0_u8;
    while code.is_ascii() {
        values[code as usize] = match code {
            b'A'..=b'Z' => Some(code - b'A'),
            b'a'..=b'z' => Some(code - b'a' + 26),
            b'0'..=b'9' => Some(code - b'0' + 52),
            b'+' | b'-' => Some(62),
            b'/' | b'_' => Some(63),
            _ => None,
        };
        code += 1;
    }
    values
};

/// The general case of [`decode_leniently`].
fn decode_digits(text: &[u8], target: &mut [u8]) -> usize {
    let mut digits = text
        .iter()
        .take_while(|code| **code != b'=')
        .filter_map(|code| DIGIT_VALUES[usize::from(*code)]);
    let mut bits = 0_u32;
    let mut bit_count = 0;
    for (written, byte) in target.iter_mut().enumerate() {
        while bit_count < 8 {
            let Some(digit) = digits.next() else {
                return written;
            };
            bits = (bits << 6) | u32::from(digit);
            bit_count += 6;
        }
        bit_count -= 8;
        *byte = (bits >> bit_count) as u8;
    }
    target.len()
}

/// Calls `convert` with a string's characters. Returns `None` if one of them is above U+00FF.
fn with_latin1<T>(
    isolate: &mut v8::Isolate,
    value: v8::Local<'_, v8::Value>,
    convert: impl FnOnce(&[u8]) -> T,
) -> Option<T> {
    match v8::ValueView::new(isolate, value.try_into().ok()?).data() {
        v8::ValueViewData::OneByte(bytes) => Some(convert(bytes)),
        v8::ValueViewData::TwoByte(units) => {
            let bytes: Option<Vec<u8>> =
                units.iter().map(|unit| u8::try_from(*unit).ok()).collect();
            Some(convert(&bytes?))
        }
    }
}

/// `base64Decode(string)`: returns the result of `atob`, or `undefined` for invalid input.
fn base64_decode(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let bytes = with_latin1(scope, arguments.get(0), |text| {
        decode(text, Base64Options::Default)
    });
    if let Some(text) = bytes
        .flatten()
        .and_then(|bytes| latin1_string(scope, &bytes))
    {
        result.set(text.into());
    }
}

/// `base64Encode(string)`: returns the result of `btoa`, `undefined` for invalid input, or `null` if it is too long.
fn base64_encode(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let digits = with_latin1(scope, arguments.get(0), |bytes| {
        encode(bytes, Base64Options::Default)
    });
    match digits.map(|digits| latin1_string(scope, &digits)) {
        Some(Some(text)) => result.set(text.into()),
        Some(None) => result.set_null(),
        None => {}
    }
}
