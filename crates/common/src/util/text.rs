//! Decodes text that must be read exactly: UTF-8, or UTF-16 with a byte order mark.
//!
//! Request bodies, code, configuration files and standard input are all decoded here. [`super::file_text`] reads the
//! files that are only shown or edited, for which a guess is better than an error.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};

use super::file_text::is_binary;

/// How much of the start must be free of NUL characters. Code may have them later, in its strings.
const SNIFFED_BYTES: usize = 4;

/// The bytes are not text in a supported encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// Invalid UTF-8, most likely a legacy code page such as Windows-1252.
    #[error("byte {position} (0x{byte:02X}, in line {line}) is not UTF-8: save the text as UTF-8")]
    Utf8 {
        /// The first invalid byte.
        byte: u8,
        /// The 0-based offset of that byte.
        position: usize,
        /// The 1-based line number of that byte.
        line: usize,
    },
    /// The text has the byte order mark of UTF-16, but is cut off or has half of a surrogate pair.
    #[error("the text starts as UTF-16 but has an incomplete character: save it as UTF-8")]
    Utf16,
    /// The start has a NUL character. Such text is often valid UTF-8, and a secret would get another value.
    #[error("the text is binary, UTF-32, or UTF-16 without a byte order mark: save it as UTF-8")]
    Binary,
    /// A file starts as UTF-8, but has a NUL character later.
    #[error(
        "line {line} has a NUL character, as when PowerShell's >> appends UTF-16 to UTF-8: write the lines from there \
         on again, and save the file as UTF-8"
    )]
    Mixed {
        /// The 1-based line number of the first NUL character.
        line: usize,
    },
}

/// Decodes text and removes its byte order mark.
///
/// # Errors
/// The bytes are neither valid UTF-8 nor valid UTF-16.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    if is_binary(&bytes[..bytes.len().min(SNIFFED_BYTES)]) {
        return Err(NotText::Binary);
    }
    let (encoding, mark_bytes) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    let bytes = &bytes[mark_bytes..];
    let text = encoding.decode_without_bom_handling_and_without_replacement(bytes);
    text.ok_or_else(|| match encoding == UTF_8 {
        true => not_utf8(bytes, Encoding::utf8_valid_up_to(bytes)),
        false => NotText::Utf16,
    })
}

/// Like [`decode`], but reuses the buffer where possible.
///
/// # Errors
/// The bytes are neither valid UTF-8 nor valid UTF-16.
pub fn decode_owned(bytes: Vec<u8>) -> Result<String, NotText> {
    match decode(&bytes)? {
        Cow::Owned(text) => Ok(text),
        Cow::Borrowed(text) if text.len() < bytes.len() => Ok(text.to_owned()),
        // The whole buffer is valid UTF-8, so it is reused without copying.
        Cow::Borrowed(_) => String::from_utf8(bytes)
            .map_err(|error| not_utf8(error.as_bytes(), error.utf8_error().valid_up_to())),
    }
}

/// Reads settings or a secret to the end, and decodes the bytes as [`decode`] does. Unlike code, they have no NUL.
///
/// # Errors
/// Reading fails, or the bytes are neither valid UTF-8 nor valid UTF-16.
pub fn read(mut reader: impl io::Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes)?;
    let is_utf8 = Encoding::for_bom(&bytes).is_none_or(|(encoding, _)| encoding == UTF_8);
    let text = match bytes.iter().position(|byte| *byte == 0) {
        Some(position) if is_utf8 && position >= SNIFFED_BYTES => Err(NotText::Mixed {
            line: line_at(&bytes, position),
        }),
        _ => decode_owned(bytes),
    };
    text.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Like [`read`], for a file.
///
/// # Errors
/// Reading fails, or the bytes are neither valid UTF-8 nor valid UTF-16.
pub fn read_file(path: &Path) -> io::Result<String> {
    read(std::fs::File::open(path)?)
}

fn not_utf8(bytes: &[u8], position: usize) -> NotText {
    NotText::Utf8 {
        byte: bytes.get(position).copied().unwrap_or_default(),
        position,
        line: line_at(bytes, position),
    }
}

fn line_at(bytes: &[u8], position: usize) -> usize {
    let before = bytes.iter().take(position);
    1 + before.filter(|byte| **byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "let s = 'Grüße 😀';\r\ns";

    fn in_utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn decodes_all_supported_encodings() {
        let marked = format!("\u{FEFF}{TEXT}");
        for bytes in [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            in_utf16(&marked, u16::to_le_bytes),
            in_utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(TEXT));
            assert_eq!(read(&bytes[..]).unwrap(), TEXT);
            assert_eq!(decode_owned(bytes).as_deref(), Ok(TEXT));
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode(b"\xEF\xBB\xBF").as_deref(), Ok(""));
    }

    #[test]
    fn encoding_errors_report_position() {
        let error = decode(b"let a;\nlet s = 'Gr\xFC\xDFe'").unwrap_err();
        assert_eq!(
            error.to_string(),
            "byte 18 (0xFC, in line 2) is not UTF-8: save the text as UTF-8"
        );
        let half = in_utf16("\u{FEFF}ab", u16::to_le_bytes);
        assert_eq!(decode(&half[..5]), Err(NotText::Utf16));
        assert_eq!(decode(b"\xFF\xFEa\0\0\xD8b\0"), Err(NotText::Utf16));
    }

    #[test]
    fn names_utf16_that_was_appended_to_a_file() {
        for appended in ["b = 2", "\u{FEFF}b = 2", "ü = 2"] {
            let bytes = [b"a = 1\n".to_vec(), in_utf16(appended, u16::to_le_bytes)].concat();
            let error = read(&bytes[..]).unwrap_err().to_string();
            assert_eq!(error, NotText::Mixed { line: 2 }.to_string());
        }
    }

    #[test]
    fn refuses_utf32_and_unmarked_utf16() {
        for bytes in [
            in_utf16("secret", u16::to_le_bytes),
            in_utf16("secret", u16::to_be_bytes),
            in_utf16(TEXT, u16::to_le_bytes),
            b"\xFF\xFE\0\0a\0\0\0".to_vec(),
            b"\0\0\xFE\xFF\0\0\0a".to_vec(),
        ] {
            assert_eq!(decode(&bytes), Err(NotText::Binary), "{bytes:?}");
        }
        assert_eq!(decode(b"let s = '\0'").as_deref(), Ok("let s = '\0'"));
    }
}
