//! Lets the fuzz targets reach a run's private parsers without a node.

use std::sync::Arc;

use common::config::RunConfig;
use egress::StoredJournal;
use supervisor::{BlockingResult, CallHandler, Outcome, WorkerSender};
use worker_protocol::{BlockingCall, ConsoleLine, Language};

use super::commands::RunCommands;
use super::feature::part::RunPart as _;
use super::limits::Limits;
pub use super::program::fuzzing::signal_request;
use super::program::fuzzing::timeline;
use super::reply::{StoredReply, outcome};
use super::transcript::output::{Cursor, Output, OutputQuery};
use crate::workspace::Workspace;

/// Builds the reply and the timeline for a worker's outcome. `is_script` selects a `bash` run.
pub fn reply(outcome: Outcome, result_bytes_max: u64, is_script: bool) -> StoredReply {
    let config = RunConfig::default();
    let mut limits = Limits::largest(&config);
    limits.run.result_bytes_max = result_bytes_max;
    limits.script_timeout_ms_max = is_script.then_some(config.limits.timeout_ms.max);
    if is_script {
        limits.language = Language::Bash;
    }
    let timeline = timeline(&outcome);
    StoredReply {
        timeline,
        ..outcome::reply(outcome, &limits, &config)
    }
}

/// Collects a worker's output under a small limit, and reads it in every way after each write.
pub fn check_output(lines: &[ConsoleLine]) {
    const LIMIT: u64 = 16;
    let mut output = Output::new(4 * LIMIT);
    let mut cursor = Cursor::default();
    for (offset, line) in (0..).zip(lines) {
        output.push(line);
        while !output.next(&mut cursor).is_empty() {}
        if output.has_partial(&cursor) {
            output.next_partial(&mut cursor);
        }
        output.page(OutputQuery::Lines {
            offset,
            limit: LIMIT,
        });
        output.page(OutputQuery::Bytes {
            offset,
            limit: LIMIT,
        });
        output.render();
    }
}

/// The commands of a replayed run, which parse every request but start no process.
pub struct CommandReplayer(RunCommands);

impl CommandReplayer {
    /// Reads the commands in a journal.
    pub fn new(journal: &StoredJournal) -> Self {
        Self(RunCommands::replaying(journal))
    }

    /// Serves a blocking call.
    pub async fn answer(&self, call: BlockingCall, workspace: &Arc<Workspace>) -> BlockingResult {
        self.0.serve(call, workspace, None).await
    }

    /// Adds the wake-up calls of commands to a call handler.
    pub fn with_wake_calls(
        &self,
        to_code: WorkerSender,
        other_calls: Box<dyn CallHandler>,
    ) -> Box<dyn CallHandler> {
        self.0.wrap_calls(&to_code, other_calls)
    }
}
