//! The `[scrub]` table.

use std::num::NonZeroU32;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

/// How a node checks its blobs, its snapshot and the rows of its state for damage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct ScrubConfig {
    /// Interval between two passes, in seconds. Default: 86400.
    interval_secs: Option<NonZeroU32>,
    /// Maximum rate at which a pass reads files, in MiB per second. Default: 16.
    read_mb_per_sec: Option<NonZeroU32>,
}

impl ScrubConfig {
    /// The interval between two passes.
    pub fn interval(self) -> Duration {
        Duration::from_secs(self.interval_secs.map_or(86_400, NonZeroU32::get).into())
    }

    /// The maximum rate of reading, which is never 0.
    pub fn read_bytes_per_sec(self) -> u64 {
        u64::from(self.read_mb_per_sec.map_or(16, NonZeroU32::get)) << 20
    }
}
