//! JSON bodies for purging deleted data.

use serde::{Deserialize, Serialize};
use sessions::PurgeReport;
use utoipa::ToSchema;

/// What to purge. Set either `session` or `all`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"session": "scratch"}))]
pub struct PurgeBody {
    /// The name of a deleted session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    /// Purge the heaps of all your deleted sessions, agents, tasks, tags and templates.
    #[serde(default)]
    pub all: bool,
    /// Also purge the heaps that live sessions left by a reset and, with `all`, every other unreferenced heap of yours.
    #[serde(default)]
    pub unreferenced: bool,
}

/// The result of a purge.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(example = json!({"sessions": 1, "heaps": 12, "freed_bytes": 1048576, "retained_heaps": 0}))]
pub struct PurgeReportBody {
    /// Number of sessions whose reflog was removed.
    pub sessions: u64,
    /// Number of heaps removed.
    pub heaps: u64,
    /// Bytes that no longer count towards `stored-mb`. Always 0 for `admin`, who is not charged.
    pub freed_bytes: u64,
    /// Number of those sessions' former heads that a fork, tag, template, task or other reflog still needs, or that are
    /// unnamed branches.
    pub retained_heaps: u64,
}

impl From<PurgeReport> for PurgeReportBody {
    fn from(report: PurgeReport) -> Self {
        Self {
            sessions: report.sessions,
            heaps: report.heaps,
            freed_bytes: report.freed_bytes,
            retained_heaps: report.retained_heaps,
        }
    }
}
