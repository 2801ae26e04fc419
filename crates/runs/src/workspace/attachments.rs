//! The files and images that a run returns to its caller.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use common::util::media_type;
use common::util::string_or_object::StringOrObject;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;
use worker_protocol::ResultFile;

use super::FilePath;
use crate::run::KeptProcess;

/// Maximum length of the media type of a returned `File`.
const MEDIA_TYPE_BYTES_MAX: usize = 255;

/// What a run returns in addition to its result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunAttachments {
    /// Whether the last file that the request wrote was newly created.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub created: bool,
    /// The requested files, by path.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, FileContents>,
    /// The result if it is an image, or else the first image inside it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub picture: Option<Picture>,
    /// The result rendered as PNG, if it is an SVG image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub picture_png: Option<Picture>,
    /// The further images inside the result.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub more_pictures: Vec<Picture>,
    /// The images that `picture` combines, if a Python run has shown several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub figures: Vec<Picture>,
    /// The files that a run in a session created or changed.
    #[serde(skip_serializing_if = "WrittenFiles::is_empty")]
    pub written: WrittenFiles,
    /// Set if the result is a `File`. Its contents are in `files`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result_file: Option<FileLabel>,
    /// The sizes of the first few requested files that exceeded the result limit, by path.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub oversized: BTreeMap<String, u64>,
    /// The first few files that a run without a session wrote and did not return.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub discarded: Vec<String>,
    /// The output of a run with `separate_output`.
    #[serde(skip_serializing_if = "OutputStreams::is_absent")]
    pub streams: OutputStreams,
    /// The processes that continue after a `bash` run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub processes: Vec<KeptProcess>,
}

/// The files that a run created or changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenFiles {
    /// The sizes of the first few in bytes, by path.
    pub sizes: BTreeMap<String, u64>,
    /// The number of the others.
    pub omitted: u64,
}

impl WrittenFiles {
    /// Whether no file is named.
    pub fn is_empty(&self) -> bool {
        self.sizes.is_empty()
    }
}

/// The exact output of a run, if the request asked for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputStreams {
    /// Standard output.
    pub stdout: Option<FileContents>,
    /// Standard error.
    pub stderr: Option<FileContents>,
    /// Whether a stream exceeded `output_bytes`, so that its end is missing.
    pub is_truncated: bool,
}

impl OutputStreams {
    /// Whether the reply has no separate streams.
    pub fn is_absent(&self) -> bool {
        self.stdout.is_none()
    }

    /// The total size of both streams.
    pub fn bytes(&self) -> usize {
        self.stdout
            .iter()
            .chain(&self.stderr)
            .map(|stream| stream.as_bytes().len())
            .sum()
    }
}

/// The name and media type of a `File` that a run returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLabel {
    /// A valid file name without directories.
    pub name: String,
    /// A media type that is valid in an HTTP header.
    pub media_type: String,
}

impl From<&ResultFile> for FileLabel {
    /// Replaces a name or type that is unusable, because user code chooses both.
    fn from(file: &ResultFile) -> Self {
        let name = file.name.rsplit(['/', '\\']).next().unwrap_or_default();
        let name = name.replace(char::is_control, "_");
        let name = match name.parse::<FilePath>() {
            Ok(_) => name,
            Err(_) => "file".to_owned(),
        };
        let given = &file.media_type;
        let is_valid = given.contains('/')
            && given.len() <= MEDIA_TYPE_BYTES_MAX
            && given.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        let media_type = match is_valid {
            true => given.clone(),
            false => media_type::of_name(&name).to_owned(),
        };
        Self { name, media_type }
    }
}

impl RunAttachments {
    /// All images in order. The first may appear both as SVG and as PNG.
    pub fn pictures(&self) -> impl Iterator<Item = &Picture> {
        self.picture
            .iter()
            .filter(|_| self.figures.is_empty())
            .chain(&self.picture_png)
            .chain(&self.figures)
            .chain(&self.more_pictures)
    }

    /// Each image once, as the code produced it.
    pub fn original_pictures(&self) -> impl Iterator<Item = &Picture> {
        self.pictures()
            .filter(|picture| Some(*picture) != self.picture_png.as_ref())
    }

    /// Each image, unless `picture` is the only one.
    pub fn separate_pictures(&self) -> Vec<Picture> {
        if self.figures.is_empty() && self.more_pictures.is_empty() {
            return Vec::new();
        }
        self.original_pictures().cloned().collect()
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        let files = self
            .files
            .iter()
            .map(|(path, it)| path.len() + it.as_bytes().len());
        let combined = self.picture.iter().filter(|_| !self.figures.is_empty());
        let pictures = self.pictures().chain(combined);
        let paths = self
            .oversized
            .keys()
            .chain(&self.discarded)
            .chain(self.written.sizes.keys());
        files
            .chain(pictures.map(|it| it.base64.0.len()))
            .chain(paths.map(String::len))
            .chain([self.streams.bytes()])
            .sum()
    }

    /// The media type of the returned file at `path`.
    pub fn media_type_of(&self, path: &str) -> &str {
        match &self.result_file {
            Some(file) if file.name == path => &file.media_type,
            _ => media_type::of_name(path),
        }
    }
}

/// The contents of a file: a string, or `{"base64": …}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema, ToSchema)]
#[serde(untagged)]
pub enum FileContents {
    /// UTF-8 text.
    Text(String),
    /// Binary data.
    Bytes {
        /// The bytes in base64, with padding.
        #[schemars(with = "String")]
        #[schema(value_type = String)]
        base64: Base64,
    },
}

impl FileContents {
    /// The contents as bytes.
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Bytes { base64 } => &base64.0,
        }
    }
}

impl<'de> Deserialize<'de> for FileContents {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Encoded {
            base64: Base64,
        }
        let message = "file contents must be a string, or an object with the bytes in `base64`";
        Ok(match StringOrObject::read(deserializer, message)? {
            StringOrObject::String(text) => Self::Text(text),
            StringOrObject::Object(Encoded { base64 }) => Self::Bytes { base64 },
        })
    }
}

impl From<Vec<u8>> for FileContents {
    /// Produces text if the bytes are valid UTF-8 without NUL, and base64 otherwise.
    fn from(bytes: Vec<u8>) -> Self {
        let bytes = match String::from_utf8(bytes) {
            Ok(text) if !text.contains('\0') => return Self::Text(text),
            Ok(text) => text.into_bytes(),
            Err(error) => error.into_bytes(),
        };
        let base64 = Base64(bytes.into());
        Self::Bytes { base64 }
    }
}

/// A result that is an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct Picture {
    /// `image/png`, `image/jpeg`, `image/gif`, `image/webp` or `image/svg+xml`.
    pub media_type: String,
    /// The image data, in base64.
    #[schemars(with = "String")]
    #[schema(value_type = String)]
    pub base64: Base64,
}

impl Picture {
    /// The media type of SVG images, which model APIs do not accept.
    pub const SVG: &str = "image/svg+xml";
}

/// Bytes that are serialized as a base64 string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Base64(pub Bytes);

impl Base64 {
    /// Encodes the bytes as base64.
    pub fn text(&self) -> String {
        BASE64_STANDARD.encode(&self.0)
    }
}

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&Base64Display::new(&self.0, &BASE64_STANDARD))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut text = String::deserialize(deserializer)?.into_bytes();
        // The `base64` command wraps its output in lines.
        if text.contains(&b'\n') {
            text.retain(|byte| !byte.is_ascii_whitespace());
        }
        let bytes = BASE64_STANDARD
            .decode(text)
            .map_err(serde::de::Error::custom)?;
        Ok(Self(bytes.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_names_and_types_are_replaced() {
        for (given, expected) in [
            (("a.csv", "text/x-own"), ("a.csv", "text/x-own")),
            (("../out/a.json", ""), ("a.json", "application/json")),
            (
                ("C:\\a\nb.pdf", "a/b\r\nc: d"),
                ("a_b.pdf", "application/pdf"),
            ),
            (("..", "plain"), ("file", "application/octet-stream")),
            (("", ""), ("file", "application/octet-stream")),
        ] {
            let label = FileLabel::from(&ResultFile {
                name: given.0.to_owned(),
                media_type: given.1.to_owned(),
                ..ResultFile::default()
            });
            assert_eq!((&label.name[..], &label.media_type[..]), expected);
        }
    }
}
