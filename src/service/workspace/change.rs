//! What is done to files from outside. Workers read these forms and commits keep them: names stay as they are.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::FilePath;
use crate::storage::BlobId;

/// All of files that came to a run from outside. With it the run can be repeated in another engine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Brought {
    /// What is done before its code runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// The packs that it was given. They are blobs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub packs: BTreeSet<BlobId>,
    /// What it was answered, by what it asked.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub notes: BTreeMap<String, serde_json::Value>,
}

/// One thing that is done. Directories on the way are made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// Where.
    pub path: FilePath,
    /// What.
    #[serde(flatten)]
    pub kind: ChangeKind,
}

/// What stands at a path afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum ChangeKind {
    /// A file.
    File {
        /// Its bytes: pack, offset and length, one after the other.
        parts: Vec<(BlobId, usize, usize)>,
        /// Their name.
        tag: ContentTag,
        /// Its permissions; else they stay.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        mode: Option<u32>,
        /// When it was written, in milliseconds since 1970; else just then.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        modified_ms: Option<u64>,
    },
    /// A directory.
    Directory,
    /// A symbolic link.
    Link {
        /// Where it leads.
        target: String,
    },
    /// Another name of a file.
    HardLink {
        /// The name that it has.
        target: FilePath,
    },
    /// Nothing.
    Remove,
}

/// The name of what is in a file: of one that came from outside its SHA-256, in hex.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String")]
pub struct ContentTag(String);

impl From<String> for ContentTag {
    /// Whoever has said it, it can stand in a header.
    fn from(text: String) -> Self {
        Self(text.replace(|it: char| !it.is_ascii_graphic() || it == '"', "_"))
    }
}

impl fmt::Display for ContentTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// What a caller takes to be in a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Tags {
    /// Anything, if only the file is there.
    Any,
    /// One of these.
    OneOf(Vec<ContentTag>),
}

impl Tags {
    /// Whether a file with these contents is meant.
    pub fn has(&self, tag: &ContentTag) -> bool {
        match self {
            Self::Any => true,
            Self::OneOf(tags) => tags.contains(tag),
        }
    }
}

/// What has to be true of a file for something to be done to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conditions {
    /// It is there, and is this.
    pub if_match: Option<Tags>,
    /// It is not there, or is not this.
    pub if_none_match: Option<Tags>,
}
