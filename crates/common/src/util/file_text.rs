//! Turns a user's file into text to show, and edited text back into that file's encoding.
//!
//! A byte order mark or valid UTF-8 settles the encoding. Otherwise `chardetng` guesses it, and whoever shows the text
//! must say so. Code and requests are never guessed at: they go through [`super::text`].

use std::borrow::Cow;
use std::fmt;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};

/// As in git, a file is binary if it has a NUL character within this many bytes.
const SNIFFED_BYTES: usize = 8000;
/// How much the detector reads, from the first byte that is not ASCII. It manages only a few megabytes a second.
const GUESSED_FROM_BYTES: usize = 64 << 10;

/// The text of a file.
#[derive(Debug)]
pub struct FileText<'a> {
    /// The text, without a byte order mark, and with the file's own line endings.
    pub text: Cow<'a, str>,
    /// The encoding in which it was read.
    pub encoding: FileEncoding,
    /// Whether some bytes are invalid in that encoding, and became U+FFFD.
    pub is_lossy: bool,
}

/// How a file stores its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileEncoding {
    encoding: &'static encoding_rs::Encoding,
    has_mark: bool,
}

/// Decodes a whole file, or returns `None` if it is binary.
pub fn decode(bytes: &[u8]) -> Option<FileText<'_>> {
    let encoding = FileEncoding::of(bytes, true)?;
    let (text, is_lossy) = encoding.encoding.decode_with_bom_removal(bytes);
    Some(FileText {
        text,
        encoding,
        is_lossy,
    })
}

/// Whether the file that starts with these bytes is binary.
pub fn is_binary(start: &[u8]) -> bool {
    let sniffed = &start[..start.len().min(SNIFFED_BYTES)];
    // In UTF-16, a zero byte is usually half of another character.
    sniffed.contains(&0) && UTF_8.decode(sniffed).0.contains('\0')
}

impl FileText<'_> {
    /// A sentence for the reader, if the text may differ from what its author wrote.
    pub fn note(&self) -> Option<String> {
        let encoding = self.encoding;
        let guess = format!("The file is not UTF-8. It was read as {encoding}, which is a guess.");
        let loss = format!("Bytes that are not valid {encoding} are shown as \u{FFFD}.");
        match (encoding.is_guessed(), self.is_lossy) {
            (false, false) => None,
            (true, false) => Some(guess),
            (false, true) => Some(loss),
            (true, true) => Some(format!("{guess} {loss}")),
        }
    }
}

impl FileEncoding {
    /// UTF-8 without a byte order mark.
    pub const PLAIN_UTF8: Self = Self {
        encoding: &encoding_rs::UTF_8_INIT,
        has_mark: false,
    };

    /// The encoding of the file that starts with these bytes, or `None` if it is binary.
    pub fn of(start: &[u8], is_whole: bool) -> Option<Self> {
        let marked = encoding_rs::Encoding::for_bom(start).map(|(encoding, _)| encoding);
        (!is_binary(start)).then(|| Self {
            encoding: marked.unwrap_or_else(|| unmarked(start, is_whole)),
            has_mark: marked.is_some(),
        })
    }

    /// The name in the WHATWG Encoding Standard, such as `UTF-8` or `windows-1252`. It is valid as a `charset`.
    pub fn name(self) -> &'static str {
        self.encoding.name()
    }

    /// Whether the encoding is a guess, which the reader must be told.
    pub fn is_guessed(self) -> bool {
        !self.has_mark && !self.is_utf8()
    }

    /// Whether it is UTF-8, with or without a byte order mark.
    pub fn is_utf8(self) -> bool {
        self.encoding == UTF_8
    }

    /// Whether the file starts with a byte order mark.
    pub fn has_mark(self) -> bool {
        self.has_mark
    }

    /// The bytes of a file with this text, or `None` if the encoding cannot hold one of its characters.
    pub fn encode(self, text: &str) -> Option<Vec<u8>> {
        let text = match self.has_mark && !text.starts_with('\u{FEFF}') {
            true => Cow::Owned(format!("\u{FEFF}{text}")),
            false => Cow::Borrowed(text),
        };
        // The Encoding Standard has no encoder for UTF-16.
        if self.encoding == UTF_16LE {
            return Some(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
        }
        if self.encoding == UTF_16BE {
            return Some(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
        }
        // Encoders substitute some characters without reporting it, such as `\` for `¥` in Shift_JIS.
        let (bytes, _, _) = self.encoding.encode(&text);
        let is_exact = self.encoding.decode_without_bom_handling(&bytes).0 == text;
        is_exact.then(|| bytes.into_owned())
    }
}

impl fmt::Display for FileEncoding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

fn unmarked(start: &[u8], is_whole: bool) -> &'static encoding_rs::Encoding {
    match str::from_utf8(start) {
        Ok(_) => UTF_8,
        // The start of a file may end inside a character.
        Err(error) if !is_whole && error.error_len().is_none() => UTF_8,
        Err(_) => {
            let end = encoding_rs::Encoding::ascii_valid_up_to(start) + GUESSED_FROM_BYTES;
            let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
            detector.feed(
                &start[..end.min(start.len())],
                is_whole && end >= start.len(),
            );
            detector.guess(None, Utf8Detection::Deny)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_writes_back_what_spreadsheets_save() {
        let files: [(&[u8], &str, &str, bool); 6] = [
            ("Zoé;12 €\r\n".as_bytes(), "Zoé;12 €\r\n", "UTF-8", false),
            (b"\xEF\xBB\xBFZo\xC3\xA9", "Zoé", "UTF-8", false),
            (b"\xFF\xFEZ\0o\0\xE9\0", "Zoé", "UTF-16LE", false),
            (b"\xFE\xFF\0Z\0o\0\xE9", "Zoé", "UTF-16BE", false),
            (
                b"nom;\xE9tat\nZo\xE9;12 \x80\n",
                "nom;état\nZoé;12 €\n",
                "windows-1252",
                true,
            ),
            (
                b"\x96\xBC\x91\x4F,\x82\xB1\x82\xF1\x82\xC9\x82\xBF\x82\xCD\n",
                "名前,こんにちは\n",
                "Shift_JIS",
                true,
            ),
        ];
        for (bytes, text, name, is_guessed) in files {
            let read = decode(bytes).unwrap();
            assert_eq!((&*read.text, read.encoding.name()), (text, name));
            assert_eq!(read.encoding.is_guessed(), is_guessed, "{name}");
            assert_eq!(read.note().is_some(), is_guessed, "{name}");
            assert_eq!(read.encoding.encode(text).as_deref(), Some(bytes));
            assert_eq!(read.encoding.encode("😀").is_none(), is_guessed, "{name}");
        }
    }

    #[test]
    fn binary_files_are_not_text() {
        assert!(decode(b"\x89PNG\r\n\x1A\n\0\0\0\rIHDR").is_none());
        assert!(decode(b"\xFF\xFE\0\0a\0\0\0").is_none());
    }

    #[test]
    fn names_invalid_bytes() {
        let note = decode(b"\xEF\xBB\xBFa\xFF").unwrap().note().unwrap();
        assert_eq!(
            note,
            "Bytes that are not valid UTF-8 are shown as \u{FFFD}."
        );
    }

    #[test]
    fn a_start_may_end_inside_a_character() {
        assert!(FileEncoding::of(b"Zo\xC3", false).unwrap().is_utf8());
        assert!(FileEncoding::of(b"Zo\xC3", true).unwrap().is_guessed());
    }
}
