//! JSON bodies for the files of a session's workspace.

use runs::workspace::{Entry, EntryKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::rfc3339;

/// The response header that says whether the body is a `file`, a `directory` listing or an `archive`.
pub const FILE_KIND: &str = "x-mcp-kind";
/// The response header with a file's permission bits, in octal.
pub const FILE_MODE: &str = "x-mcp-mode";
/// The response header with a warning of the run that changed a file.
pub const RUN_WARNING: &str = "x-mcp-warning";

/// A request to move or rename a file or a directory.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"source": "data.csv", "destination": "in/sales.csv"}))]
pub struct MoveFileBody {
    /// The current path: relative, or absolute in `/workspace` or `/tmp`.
    pub source: String,
    /// The new path, including the name. Missing parent directories are created.
    pub destination: String,
    /// Whether a file may replace a file, and a directory an empty directory.
    #[serde(default)]
    pub overwrite: bool,
}

/// A directory listing from a session's workspace.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "entries": [
        {"name": "data.csv", "kind": "file", "bytes": 1204, "modified_at": "2026-01-02T03:04:05.678Z"},
        {"name": "out", "kind": "directory", "modified_at": "2026-01-02T03:04:05.678Z"}
    ]
}))]
pub struct DirectoryBody {
    /// The entries, sorted by name.
    pub entries: Vec<EntryBody>,
}

/// A directory entry.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct EntryBody {
    /// The name or, with `recursive`, the path relative to the listed directory.
    pub name: String,
    /// The entry type.
    pub kind: EntryKindName,
    /// The file size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The modification time (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub modified_at: String,
}

/// The type of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum EntryKindName {
    /// A file, or a symbolic link to one.
    File,
    /// A directory.
    Directory,
    /// A symbolic link to a directory, or a dangling link.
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
