//! Host functions that convert between strings and bytes in the encodings of `Buffer`.

use v8::WriteFlags;
use v8::simdutf::Base64Options;

use super::base64;
use super::bytes::{range_argument, to_index, with_view_bytes, with_view_bytes_mut};
use super::text::{latin1_string, write_utf8};

/// An encoding of `Buffer`.
#[derive(Clone, Copy)]
pub enum BufferEncoding {
    Utf8,
    Latin1,
    Ascii,
    Utf16,
    Hex,
    Base64,
    Base64Url,
}

impl BufferEncoding {
    /// Looks up an `id` from `node/internal/buffer_text.js`.
    pub fn from_id(id: v8::Local<'_, v8::Value>) -> Option<Self> {
        let all = [
            Self::Utf8,
            Self::Latin1,
            Self::Ascii,
            Self::Utf16,
            Self::Hex,
            Self::Base64,
            Self::Base64Url,
        ];
        all.get(to_index(id)?).copied()
    }

    /// Converts bytes to a string. Returns `None` if it would be too long.
    pub fn read<'s>(
        self,
        scope: &v8::PinScope<'s, '_>,
        bytes: &[u8],
    ) -> Option<v8::Local<'s, v8::String>> {
        let characters = match self {
            Self::Utf8 => {
                return v8::String::new_from_utf8(scope, bytes, v8::NewStringType::Normal);
            }
            Self::Utf16 => {
                let pairs = bytes.as_chunks().0.iter();
                let units: Vec<u16> = pairs.map(|pair| u16::from_le_bytes(*pair)).collect();
                if units.len() > v8::String::MAX_LENGTH {
                    return None;
                }
                return v8::String::new_from_two_byte(scope, &units, v8::NewStringType::Normal);
            }
            Self::Ascii if !bytes.is_ascii() => bytes.iter().map(|byte| byte & 0x7f).collect(),
            Self::Latin1 | Self::Ascii => return latin1_string(scope, bytes),
            Self::Hex => bytes.iter().flat_map(|byte| hex_digits(*byte)).collect(),
            Self::Base64 => base64::encode(bytes, Base64Options::Default),
            Self::Base64Url => base64::encode(bytes, Base64Options::Url),
        };
        latin1_string(scope, &characters)
    }

    /// Writes as much of `text` as fits, and returns the number of bytes.
    fn write(
        self,
        isolate: &mut v8::Isolate,
        text: v8::Local<'_, v8::String>,
        target: &mut [u8],
    ) -> usize {
        let decode = match self {
            Self::Utf8 => return write_utf8(isolate, text, target).1,
            Self::Latin1 | Self::Ascii => {
                let count = text.length().min(target.len());
                text.write_one_byte_v2(isolate, 0, &mut target[..count], WriteFlags::empty());
                return count;
            }
            Self::Utf16 => {
                return match v8::ValueView::new(isolate, text).data() {
                    v8::ValueViewData::OneByte(units) => write_utf16(units, target),
                    v8::ValueViewData::TwoByte(units) => write_utf16(units, target),
                };
            }
            Self::Hex => decode_hex,
            Self::Base64 | Self::Base64Url => base64::decode_leniently,
        };
        match v8::ValueView::new(isolate, text).data() {
            v8::ValueViewData::OneByte(digits) => decode(digits, target),
            v8::ValueViewData::TwoByte(units) => {
                // 0xff is not a digit, like every character above it.
                let digits: Vec<u8> = units.iter().map(|unit| (*unit).min(0xff) as u8).collect();
                decode(&digits, target)
            }
        }
    }
}

/// Returns the two lowercase hexadecimal digits of a byte.
pub fn hex_digits(byte: u8) -> [u8; 2] {
    [byte >> 4, byte & 15].map(|digit| b"0123456789abcdef"[usize::from(digit)])
}

/// Decodes pairs of digits up to the first invalid one.
fn decode_hex(digits: &[u8], target: &mut [u8]) -> usize {
    let mut written = 0;
    for (pair, byte) in digits.as_chunks::<2>().0.iter().zip(target) {
        let [Some(high), Some(low)] = pair.map(|digit| char::from(digit).to_digit(16)) else {
            break;
        };
        *byte = (high * 16 + low) as u8;
        written += 1;
    }
    written
}

fn write_utf16(units: &[impl Into<u16> + Copy], target: &mut [u8]) -> usize {
    let pairs = target.as_chunks_mut().0;
    for (pair, unit) in pairs.iter_mut().zip(units) {
        *pair = u16::to_le_bytes((*unit).into());
    }
    2 * pairs.len().min(units.len())
}

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "readText" => read_text,
        "writeText" => write_text,
    });
}

/// `readText(encoding, view, start?, end?)`: returns a string, or `undefined` if it would be too long.
fn read_text(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let text = with_view_bytes(arguments.get(1), |bytes| {
        let range = range_argument(&arguments, 2, bytes.len());
        BufferEncoding::from_id(arguments.get(0))?.read(scope, &bytes[range])
    });
    if let Some(text) = text.flatten() {
        result.set(text.into());
    }
}

/// `writeText(encoding, view, string, start?, end?)`: writes what fits, and returns the number of bytes.
fn write_text(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let (Some(encoding), Ok(text)) = (
        BufferEncoding::from_id(arguments.get(0)),
        arguments.get(2).try_into(),
    ) else {
        return result.set_uint32(0);
    };
    let write = |bytes: &mut [u8]| {
        let range = range_argument(&arguments, 3, bytes.len());
        encoding.write(scope, text, &mut bytes[range])
    };
    // SAFETY: `write` reads only numbers and a string.
    result.set_double(unsafe { with_view_bytes_mut(arguments.get(1), write) } as f64);
}
