//! The `[restore]` table.

use schemars::JsonSchema;
use serde::Deserialize;

/// How an empty node restores a cluster from `--s3-bucket`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct RestoreConfig {
    /// `true` pauses all tasks and schedules until `mcp-v8 admin tasks resume`. `false` continues them, although they may
    /// repeat calls. Default: the restored ones wait, unless the old cluster stopped cleanly.
    pause_tasks: Option<bool>,
}

impl RestoreConfig {
    /// Whether the restored cluster starts with its tasks and schedules paused, if the operator has chosen.
    pub fn pauses_tasks(self) -> Option<bool> {
        self.pause_tasks
    }
}
