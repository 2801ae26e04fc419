use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::rfc3339;
use crate::service::workspace::{Entry, EntryKind};

/// The header of a reply that tells whether it is a `file` or a `directory`.
pub const FILE_KIND: &str = "x-mcp-kind";

/// What is in a directory of a session's workspace.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "entries": [
        {"name": "data.csv", "kind": "file", "bytes": 1204, "modified_at": "2026-01-02T03:04:05.678Z"},
        {"name": "out", "kind": "directory", "modified_at": "2026-01-02T03:04:05.678Z"}
    ]
}))]
pub struct DirectoryBody {
    /// In the order of their names.
    pub entries: Vec<EntryBody>,
}

/// A name in a directory.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct EntryBody {
    /// The name; with `recursive`, the path from the directory that was asked for.
    pub name: String,
    /// What it stands for.
    pub kind: EntryKindName,
    /// The size of a file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// When it was written last (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub modified_at: String,
}

/// What a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum EntryKindName {
    /// A file, or a symbolic link to one.
    File,
    /// A directory.
    Directory,
    /// A symbolic link to a directory, or to nothing.
    Link,
}

impl From<Vec<Entry>> for DirectoryBody {
    fn from(entries: Vec<Entry>) -> Self {
        let entries = entries.into_iter().map(EntryBody::from).collect();
        Self { entries }
    }
}

impl From<Entry> for EntryBody {
    fn from(entry: Entry) -> Self {
        Self {
            name: entry.name,
            kind: match entry.kind {
                EntryKind::File => EntryKindName::File,
                EntryKind::Directory => EntryKindName::Directory,
                EntryKind::Link => EntryKindName::Link,
            },
            bytes: (entry.kind == EntryKind::File).then_some(entry.bytes),
            modified_at: rfc3339(entry.modified_ms),
        }
    }
}
