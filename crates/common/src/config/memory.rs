//! The `[memory]` table.

use schemars::JsonSchema;
use serde::Deserialize;

/// How a node protects itself from running out of memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct MemoryConfig {
    /// The node stops runs and commands to keep this much memory available, in MiB. 0 leaves that to the kernel.
    /// Default: a twelfth of the node's memory, between 32 and 256.
    reserve_mb: Option<u32>,
}

impl MemoryConfig {
    /// The reserve, if the operator has set it.
    pub fn reserve_bytes(self) -> Option<u64> {
        self.reserve_mb.map(|mb| u64::from(mb) << 20)
    }
}
