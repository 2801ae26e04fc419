//! Changes that requests make to a workspace. Workers read these types and commits store them, so serialized names
//! must not change.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use storage::BlobId;

use super::FilePath;

/// All external file inputs of a run. They allow the run to be replayed in another engine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FileInputs {
    /// The changes applied before the code runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// The packs supplied to the run. They are stored as blobs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub packs: BTreeSet<BlobId>,
    /// The responses to the run's blocking calls, keyed by request.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub notes: BTreeMap<String, serde_json::Value>,
}

/// A change to one path. Missing parent directories are created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The path to change.
    pub path: FilePath,
    /// The change to make.
    #[serde(flatten)]
    pub kind: ChangeKind,
}

/// What the path holds after the change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum ChangeKind {
    /// A file.
    File {
        /// The contents, as consecutive (pack, offset, length) ranges.
        parts: Vec<(BlobId, usize, usize)>,
        /// The tag that identifies the contents.
        tag: ContentTag,
        /// The permission bits. `None` leaves them unchanged.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        mode: Option<u32>,
        /// The modification time, in milliseconds since the Unix epoch. Defaults to the current time.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        modified_ms: Option<u64>,
    },
    /// A directory.
    Directory,
    /// A symbolic link.
    Link {
        /// The link's target.
        target: String,
    },
    /// A hard link.
    HardLink {
        /// The path of the existing file.
        target: FilePath,
    },
    /// The file or directory that was at another path.
    Move {
        /// Its path before the change.
        source: FilePath,
        /// Whether it may replace a file or an empty directory.
        overwrite: bool,
    },
    /// Nothing: the path is removed.
    Remove,
}

/// Identifies a file's contents, like an ETag. For an uploaded file it is the SHA-256 in hex.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String")]
pub struct ContentTag(String);

impl From<String> for ContentTag {
    /// Replaces unsafe characters, so that a tag from any source is valid in an HTTP header.
    fn from(text: String) -> Self {
        Self(text.replace(|it: char| !it.is_ascii_graphic() || it == '"', "_"))
    }
}

impl fmt::Display for ContentTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The contents that a condition matches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TagMatch {
    /// Any contents, as long as the file exists.
    Any,
    /// Contents with one of these tags.
    OneOf(Vec<ContentTag>),
}

impl TagMatch {
    /// Whether a file with this tag matches.
    pub fn has(&self, tag: &ContentTag) -> bool {
        match self {
            Self::Any => true,
            Self::OneOf(tags) => tags.contains(tag),
        }
    }
}

/// Preconditions for changing a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conditions {
    /// The file must exist and match.
    pub if_match: Option<TagMatch>,
    /// The file must be absent or must not match.
    pub if_none_match: Option<TagMatch>,
}
