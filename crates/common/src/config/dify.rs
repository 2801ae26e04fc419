//! The `[dify]` table.

use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::Deserialize;

/// Dify stops waiting for a response after 60 s, and then reports a network failure instead of the step's timeout.
const TIMEOUT_SECS: u32 = 50;

/// How a node runs the code and template steps of Dify.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct DifyConfig {
    /// Time limit of a step, in seconds. `--timeout-secs-max` caps it. Default: 50.
    timeout_secs: Option<NonZeroU32>,
}

impl DifyConfig {
    /// The time limit of a step, before the node's maximum applies.
    pub fn timeout_ms(self) -> u64 {
        u64::from(self.timeout_secs.map_or(TIMEOUT_SECS, NonZeroU32::get)) * 1000
    }
}
