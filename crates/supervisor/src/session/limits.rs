//! Limits on the state of a session.

use std::time::Duration;

use common::config::StateConfig;
use worker_protocol::{ToWorker, to_worker};

/// Time limit for capturing a run: about 100 times what the largest delta needs.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(10);
const PYTHON_CAPTURE_TIMEOUT: Duration = Duration::from_secs(60);

/// Limits on a session's state. A run that exceeds one is not committed, and the session is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateLimits {
    /// Maximum size of one run's encoded delta.
    pub delta_bytes_max: u64,
    /// Maximum number of pages to read after a run: those not shared with the previous process.
    pub pages_max: u64,
    /// Replaces `delta_bytes_max` in Python runs, if it is larger.
    pub python_delta_bytes_max: u64,
    /// Replaces `pages_max` in Python runs, if it is larger.
    pub python_pages_max: u64,
    /// Maximum number of separate memory mappings.
    pub mappings_max: usize,
    /// Maximum mapped address space, whether or not it is backed by memory.
    pub address_bytes_max: u64,
    /// Maximum size of one process's page tables.
    pub page_table_bytes_max: u64,
    /// Time limit for capturing a run's changes.
    pub capture_timeout: Duration,
    /// Whether to compare all memory with the result of applying the deltas after each run.
    pub verify: bool,
}

impl StateLimits {
    /// The limits of the run that `frame` starts.
    pub(super) fn for_run(self, frame: &ToWorker) -> Self {
        match &frame.frame {
            Some(to_worker::Frame::Run(run)) if run.python_source.is_some() => Self {
                delta_bytes_max: self.delta_bytes_max.max(self.python_delta_bytes_max),
                pages_max: self.pages_max.max(self.python_pages_max),
                capture_timeout: self.capture_timeout.max(PYTHON_CAPTURE_TIMEOUT),
                ..self
            },
            _ => self,
        }
    }
}

impl From<StateConfig> for StateLimits {
    fn from(config: StateConfig) -> Self {
        Self {
            delta_bytes_max: config.delta_bytes_max,
            pages_max: config.touched_pages_max,
            python_delta_bytes_max: config.python_delta_bytes_max,
            python_pages_max: config.python_touched_pages_max,
            mappings_max: config.mappings_max,
            address_bytes_max: config.address_gb_max << 30,
            page_table_bytes_max: config.page_tables_mb_max << 20,
            capture_timeout: CAPTURE_TIMEOUT,
            verify: config.verify,
        }
    }
}

impl Default for StateLimits {
    fn default() -> Self {
        StateConfig::default().into()
    }
}
