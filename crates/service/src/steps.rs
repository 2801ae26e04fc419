//! The code and template steps of Dify's workflows. Each is a run without a session that behaves like a process: it
//! prints its result, and has standard error and an exit code.

use std::sync::Arc;

use agents::code_tool::error_trace;
use base::erased::boxed;
use common::caller::Caller;
use common::config::{LimitOverrides, RunOptions};
use common::error_code::ErrorCode;
use runs::run::{
    Error, ExecutionError, ExecutionRequest, Language, ScriptOptions, Status, StoredReply,
};
use runs::workspace::FileContents;

use super::Services;

/// The exit code of a step that threw an error, or that asked for any code other than 0.
const FAILED: i32 = 1;
/// The exit code of a step that the node stopped.
const KILLED: i32 = -1;

/// A step to run.
pub struct Step {
    /// The language of the code.
    pub language: Language,
    /// The program, with its inputs embedded.
    pub code: String,
    /// Whether the code may reach the node's allowed hosts and tools.
    pub has_network: bool,
}

/// How a step ended.
pub struct StepOutcome {
    /// Standard output, which contains the result.
    pub stdout: String,
    /// Standard error, followed by the run's warnings and its error.
    pub stderr: String,
    /// 0 if the step succeeded, 1 if it failed, and -1 if it was stopped.
    pub exit_code: i32,
}

impl Services {
    /// Runs a step and waits for it.
    ///
    /// # Errors
    /// The code did not run.
    #[boxed]
    pub async fn run_step(&self, caller: &Caller, step: Step) -> Result<StepOutcome, Error> {
        let bounds = self.config.run.limits;
        let limits = LimitOverrides {
            timeout_ms: Some(self.config.dify.timeout_ms().min(bounds.timeout_ms.max)),
            output_bytes: Some(bounds.output_bytes.max),
            ..LimitOverrides::default()
        };
        let request = ExecutionRequest {
            code: step.code,
            language: step.language,
            options: RunOptions {
                allow_net: (!step.has_network).then(Vec::new),
                ..limits.into()
            },
            script: Some(Arc::new(ScriptOptions {
                separate_output: true,
                ..ScriptOptions::default()
            })),
            allows_large_code: true,
            ..ExecutionRequest::new(caller)
        };
        let execution = self.executions.run_awaited(request).await?;
        Ok(StepOutcome::of(execution.reply, bounds.output_bytes.max))
    }
}

impl StepOutcome {
    fn of(reply: StoredReply, output_bytes_max: u64) -> Self {
        let attachments = Arc::unwrap_or_clone(reply.delivered.unwrap_or_default());
        let streams = attachments.streams;
        let mut outcome = Self {
            stdout: text(streams.stdout),
            stderr: text(streams.stderr),
            exit_code: match reply.status {
                Status::Completed => 0,
                Status::Failed => FAILED,
                _ => KILLED,
            },
        };
        if streams.is_truncated {
            // The result comes last, and what is left of the output could be mistaken for it.
            outcome.stdout.clear();
            outcome.stderr.clear();
            outcome.exit_code = KILLED;
            outcome.report(&format!(
                "the step printed more than {output_bytes_max} bytes; return less data, or raise --output-bytes-max"
            ));
        } else {
            for warning in &reply.warnings {
                outcome.report(&format!("warning: {warning}"));
            }
        }
        if let Some(error) = &reply.error {
            outcome.report(&describe(error));
        }
        outcome
    }

    /// Adds a message to standard error, on a line of its own.
    fn report(&mut self, message: &str) {
        if !self.stderr.is_empty() && !self.stderr.ends_with('\n') {
            self.stderr.push('\n');
        }
        self.stderr.extend([message, "\n"]);
    }
}

fn text(stream: Option<FileContents>) -> String {
    match stream {
        None => String::new(),
        Some(FileContents::Text(text)) => text,
        Some(bytes) => String::from_utf8_lossy(bytes.as_bytes()).into_owned(),
    }
}

fn describe(error: &ExecutionError) -> String {
    // The usual hints of limits name request fields, which a step does not have.
    let hint = match error.code {
        ErrorCode::Timeout => Some("an operator can raise `timeout-secs` in the [dify] table"),
        ErrorCode::HeapLimit => Some("an operator can raise --heap-mb"),
        ErrorCode::ArrayBufferLimit => Some("an operator can raise --array-buffer-mb"),
        ErrorCode::MemoryLimit => Some("an operator can raise --memory-mb"),
        _ => error.hint.as_deref(),
    };
    let trace = error_trace(error);
    match hint {
        Some(hint) => format!("{trace}\nhint: {hint}"),
        None => trace,
    }
}
