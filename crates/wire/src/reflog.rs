//! JSON bodies for the reflog, which lists the heaps that sessions have moved away from.

use cluster::proto::LeftBy;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sessions::SessionReflogEntry;
use utoipa::ToSchema;

use super::rfc3339;

/// The response header that holds the last heap of a deleted session.
pub const LEFT_HEAP: &str = "x-mcp-left-heap";

/// The heaps that sessions with this name had before being reset or removed, newest first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ReflogBody {
    /// The former heaps.
    pub left: Vec<LeftHeapBody>,
    /// Pass as `cursor` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// A session's former heap. Use `reset` to return to it, or `POST /api/sessions` to create a session from it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "heap": "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
    "commits": 51,
    "by": "reset",
    "left_at": "2026-01-02T03:04:05.678Z"
}))]
pub struct LeftHeapBody {
    /// The heap id.
    pub heap: String,
    /// The number of runs up to it.
    pub commits: u64,
    /// Why the session left it.
    pub by: LeftByName,
    /// When the session left it (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub left_at: String,
}

/// Why a session left a heap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum LeftByName {
    /// It was reset to another heap.
    Reset,
    /// It was deleted.
    Deletion,
    /// Another session took its name.
    Replacement,
}

impl LeftByName {
    /// The serialized name.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Reset => "reset",
            Self::Deletion => "deletion",
            Self::Replacement => "replacement",
        }
    }
}

impl From<SessionReflogEntry> for LeftHeapBody {
    fn from(left: SessionReflogEntry) -> Self {
        Self {
            heap: left.heap.to_string(),
            commits: left.commits,
            by: match left.by {
                LeftBy::Reset | LeftBy::Unspecified => LeftByName::Reset,
                LeftBy::Deletion => LeftByName::Deletion,
                LeftBy::Replacement => LeftByName::Replacement,
            },
            left_at: rfc3339(left.left_ms),
        }
    }
}

impl ReflogBody {
    /// Renders a page.
    pub fn new(left: Vec<SessionReflogEntry>, next: Option<u64>) -> Self {
        Self {
            left: left.into_iter().map(LeftHeapBody::from).collect(),
            next_cursor: next.map(|index| index.to_string()),
        }
    }
}
