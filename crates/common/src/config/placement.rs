//! The `[placement]` table.

use schemars::JsonSchema;
use serde::Deserialize;

/// How the nodes of a cluster share their load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct PlacementConfig {
    /// Whether this node hands runs over to less loaded nodes, and accepts theirs. Default: true.
    enabled: Option<bool>,
    /// How long this node must be more loaded than another before it moves warm sessions, in seconds. Default: 5.
    imbalance_secs: Option<u64>,
}

impl PlacementConfig {
    /// Whether this node takes part in handovers.
    pub fn is_enabled(self) -> bool {
        self.enabled.unwrap_or(true)
    }

    /// How long an imbalance must last before warm sessions move.
    pub fn imbalance(self) -> std::time::Duration {
        std::time::Duration::from_secs(self.imbalance_secs.unwrap_or(5))
    }
}
