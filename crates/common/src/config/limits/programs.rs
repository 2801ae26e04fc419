//! Settings for durable programs.

use serde::{Deserialize, Serialize};

use crate::config::range::Range;
use crate::config::{Error, Settings};

/// Limits for durable programs: tasks that wait or make outbound calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProgramsConfig {
    /// A program that waits at least this long is suspended and releases its process.
    pub park_ms: u64,
    /// Maximum time that a cancelled program may spend cleaning up.
    pub cancel_ms: u64,
    /// Maximum size of a request body that is stored with a step.
    pub request_bytes_max: usize,
    /// Maximum size of a response body that is read completely before the program sees it.
    pub reply_bytes_max: usize,
    /// Minimum number of recent steps to retain. At most twice as many are retained.
    pub steps_kept: u64,
    /// What happens to a run in a session in which a program waits.
    pub while_waiting: WhileWaiting,
}

/// What happens to a run in a session in which a durable program waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum WhileWaiting {
    /// The run proceeds with a warning, and the program's changes stay out of the session.
    Overtake,
    /// The run is rejected before it starts.
    Refuse,
}

impl Default for ProgramsConfig {
    fn default() -> Self {
        Self {
            park_ms: 1000,
            cancel_ms: 60_000,
            request_bytes_max: 8 << 20,
            reply_bytes_max: 8 << 20,
            steps_kept: 10_000,
            while_waiting: WhileWaiting::Refuse,
        }
    }
}

impl ProgramsConfig {
    pub(in crate::config) fn new(settings: &Settings) -> Result<Self, Error> {
        let builtin = Self::default();
        let bytes = |flag, mb: Option<u64>, builtin| match mb {
            Some(mb) => Range(flag, 1, 32, "MiB")
                .check(mb)
                .map(|mb| (mb as usize) << 20),
            None => Ok(builtin),
        };
        let cancel_secs = settings
            .task_cancel_secs
            .unwrap_or(builtin.cancel_ms / 1000);
        Ok(Self {
            park_ms: Range("task-park-ms", 1, 3_600_000, "milliseconds")
                .check(settings.task_park_ms.unwrap_or(builtin.park_ms))?,
            cancel_ms: Range("task-cancel-secs", 0, 86_400, "seconds").check(cancel_secs)? * 1000,
            request_bytes_max: bytes(
                "task-request-mb",
                settings.task_request_mb,
                builtin.request_bytes_max,
            )?,
            reply_bytes_max: bytes(
                "task-reply-mb",
                settings.task_reply_mb,
                builtin.reply_bytes_max,
            )?,
            steps_kept: Range("task-steps-kept", 1, 1_000_000, "steps")
                .check(settings.task_steps_kept.unwrap_or(builtin.steps_kept))?,
            while_waiting: settings.while_waiting.unwrap_or(builtin.while_waiting),
        })
    }
}
