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
    /// The memory of the node's container or service, in MiB, if a limit applies that the node cannot see.
    /// Default: the lowest limit of its cgroups, or the machine's memory.
    limit_mb: Option<u32>,
    /// The requests and replies that one owner can have in flight, in MiB and at least 32. They take up to three times
    /// as much memory. Default: a thirty-second of the node's memory, up to 128, or a 256th if that is more.
    in_flight_mb: Option<u32>,
}

impl MemoryConfig {
    /// The node's memory, if the operator has set it.
    pub fn limit_bytes(self) -> Option<u64> {
        self.limit_mb.map(|mb| u64::from(mb) << 20)
    }

    /// The bytes that one owner can have in flight, if the operator has set them.
    pub fn in_flight_bytes(self) -> Option<u64> {
        self.in_flight_mb.map(|mb| u64::from(mb) << 20)
    }

    /// The reserve, if the operator has set it.
    pub fn reserve_bytes(self) -> Option<u64> {
        self.reserve_mb.map(|mb| u64::from(mb) << 20)
    }
}
