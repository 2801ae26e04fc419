//! The `[restore]` table.

use schemars::JsonSchema;
use serde::Deserialize;

/// How an empty node restores a cluster from `--s3-bucket`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct RestoreConfig {
    /// Pause the restored tasks and schedules until `mcp-v8 admin tasks resume`. Default: `false`.
    pause_tasks: Option<bool>,
}

impl RestoreConfig {
    /// Whether the restored cluster starts with its tasks and schedules paused.
    pub fn pauses_tasks(self) -> bool {
        self.pause_tasks.unwrap_or(false)
    }
}
