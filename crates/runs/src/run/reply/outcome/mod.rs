//! Converts the outcome of a worker process into the reply for the caller.

use std::sync::Arc;

use common::config::RunConfig;
use common::error_code::{CallerError as _, ErrorCode};
use common::hint::{Hint, HintName};
use common::util::reserved_key::{self, RESERVED_KEY};
use common::util::shorten::truncated;
use serde_json::value::RawValue;
use stored_data::quotas::QuotaError;
use supervisor::session::CommitRefusal;
use supervisor::{OomCause, Outcome};
use worker_protocol::Language;
use worker_protocol::{Done, ErrorKind, ScriptError, TimeoutReport};

use super::execution_error::{ExecutionError, NOT_REPEATED};
use super::{NOT_RUN, StoredReply, script_hints};
use crate::run::commands::script;
use crate::run::commands::script::ScriptOutcome;
use crate::run::error::Error;
use crate::run::limits::Limits;
use crate::run::types::Status;
use crate::workspace::UndeliveredFile;

/// Maximum size of a message, stack trace or warning. The node does not trust the worker to limit them.
const MESSAGE_BYTES_MAX: usize = 64 << 10;
const WARNINGS_MAX: usize = 64;

/// Builds the reply for a run that reached a worker.
pub(in crate::run) fn reply(outcome: Outcome, limits: &Limits, config: &RunConfig) -> StoredReply {
    match outcome {
        Outcome::Done(done) if limits.language == Language::Bash => ScriptOutcome::of(&done)
            .map_or_else(
                |error| not_run(&error.into()),
                |outcome| outcome.into_reply(&done.warnings),
            ),
        Outcome::TimedOut(_) if let Some(max_ms) = limits.script_timeout_ms_max => {
            script::timed_out(limits, max_ms)
        }
        Outcome::Done(done) => from_done(done, limits, config),
        Outcome::TimedOut(report) => timed_out(&report.unwrap_or_default(), limits, config),
        Outcome::OutOfMemory(cause) => out_of_memory(cause, limits, config),
        Outcome::Cancelled => cancelled(),
        Outcome::InterpreterFailed { message } => failed(
            Status::Crashed,
            ErrorCode::PythonCrashed,
            "PythonCrashed",
            message,
            Some(
                "only this execution is affected, and the same code is likely to fail again".into(),
            ),
        ),
        Outcome::Crashed { signal, message } => {
            let mut text = match signal {
                Some(signal) => format!("the worker process was killed by signal {signal}"),
                None => "the worker process exited unexpectedly".to_owned(),
            };
            if let Some(message) = message {
                text = format!("{text}: {message}");
            }
            let hint = "only this execution is affected; the same code is likely to crash again";
            failed(
                Status::Crashed,
                ErrorCode::WorkerCrashed,
                "WorkerCrashed",
                text,
                Some(hint.into()),
            )
        }
    }
}

/// Whether retrying is pointless, because the same code would fail with this error on every node.
pub fn is_permanent_error(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::SyntaxError
            | ErrorCode::ModulesUnsupported
            | ErrorCode::PythonCrashed
            | ErrorCode::CodeTooLarge
            | ErrorCode::LimitTooLarge
            | ErrorCode::InvalidRequest
            | ErrorCode::SessionsOff
            | ErrorCode::Forbidden
            | ErrorCode::ResultTooLarge
            | ErrorCode::FileNotFound
            | ErrorCode::HeapNotFound
            | ErrorCode::TemplateNotFound
    )
}

/// Fails a run whose reply lacks a requested file. A run or script that has failed anyway keeps its own outcome.
pub(in crate::run) fn report_undelivered(reply: &mut StoredReply, files: &[UndeliveredFile]) {
    let Some((first, others)) = files.split_first() else {
        return;
    };
    let message = match others.len() {
        0 => format!("a requested file was not returned: {first}"),
        count => format!("{} requested files were not returned: {first}", count + 1),
    };
    let message = truncated(message, MESSAGE_BYTES_MAX);
    if reply.status != Status::Completed || reply.exit_code.is_some_and(|code| code != 0) {
        reply.warnings.push(message);
        return;
    }
    let (code, hint) = first.code_and_hint();
    let message = format!("the code ran to completion, but {message}");
    reply.status = Status::Failed;
    reply.error = Some(ExecutionError {
        hint: Some(hint),
        ..ExecutionError::new(code, "FileNotReturned", message)
    });
}

/// The reply for an execution that a caller cancelled.
pub(in crate::run) fn cancelled() -> StoredReply {
    failed(
        Status::Cancelled,
        ErrorCode::Cancelled,
        "Cancelled",
        "the execution was cancelled by a caller".to_owned(),
        None,
    )
}

/// The reply for an execution that was stopped by node shutdown.
pub(in crate::run) fn node_stopped() -> StoredReply {
    failed(
        Status::Cancelled,
        ErrorCode::NodeStopped,
        "NodeStopped",
        "the node was stopped while the code was running".to_owned(),
        Some("run the code again, unless its external calls must not be repeated; if it ran in a session, the session is unchanged".into()),
    )
}

/// The reply for a task that ends because resuming it could repeat a write.
pub(in crate::run) fn write_in_doubt(message: String) -> StoredReply {
    StoredReply {
        called_out: true,
        ..failed(
            Status::Failed,
            ErrorCode::OutcomeUnknown,
            "OutcomeUnknown",
            message,
            None,
        )
    }
}

/// The reply for an execution that was stopped because its owner exceeded an hourly quota.
pub(in crate::run) fn over_quota(error: &QuotaError) -> StoredReply {
    failed(
        Status::Cancelled,
        error.code(),
        "OverQuota",
        format!("the execution was stopped: {error}"),
        Some(HintName::ShowQuotas.into()),
    )
}

/// The reply for an execution that did not run or was not committed.
pub(in crate::run) fn not_run(error: &Error) -> StoredReply {
    let name = match error {
        Error::CalledOut { .. } => super::NOT_COMMITTED,
        Error::FileConflict { .. } => "FileConflict",
        _ => NOT_RUN,
    };
    failed(
        Status::Crashed,
        error.code(),
        name,
        error.to_string(),
        error.hint(),
    )
}

/// Extends the hint of an error in a session to say whether the run's changes were committed. Callers could
/// reasonably expect either.
pub fn with_commit_hint(mut reply: StoredReply, is_committed: bool) -> StoredReply {
    let has_begun = |code| {
        let not_begun = [ErrorCode::SyntaxError, ErrorCode::ModulesUnsupported];
        !not_begun.contains(&code)
    };
    if let Some(error) = &mut reply.error
        && has_begun(error.code)
    {
        let state = match is_committed {
            // The message of a command that did not exit by itself already says that it changed nothing.
            true if matches!(
                error.code,
                ErrorCode::CommandFailed | ErrorCode::CommandLimit
            ) =>
            {
                return reply;
            }
            true => "any state that the code changed before the error is kept",
            false => "nothing that this run changed is kept",
        };
        error.hint = Some(match error.hint.take() {
            Some(hint) => hint.then("; ").then(state),
            None => state.into(),
        });
    }
    reply
}

/// The reply for a run whose changes could not be committed.
pub(in crate::run) fn not_committed(refused: &CommitRefusal, called_out: bool) -> StoredReply {
    let code = refused.code().unwrap_or(ErrorCode::Internal);
    let mut message = refused.to_string();
    if called_out {
        message = format!("{message}; {NOT_REPEATED}");
    }
    let hint = match code {
        ErrorCode::DeltaLimit => {
            "delete large variables before the run ends, keep the data in a file, or build it in several runs; an \
             operator can raise --delta-bytes-max"
        }
        ErrorCode::PagesLimit => {
            "process the data in smaller parts; an operator can raise --touched-pages-max"
        }
        ErrorCode::MappingsLimit => "keep fewer buffers; an operator can raise --mappings-max",
        ErrorCode::AddressLimit => {
            "keep fewer WebAssembly memories; an operator can raise --address-gb-max"
        }
        ErrorCode::PageTablesLimit => {
            "keep less data in variables; an operator can raise --page-tables-mb-max"
        }
        _ => "run the code again; the node's log has the cause",
    };
    failed(Status::Failed, code, "NotKept", message, Some(hint.into()))
}

/// The reply for a run that the node lost track of, which indicates a bug.
pub(in crate::run) fn internal_error() -> StoredReply {
    failed(
        Status::Crashed,
        ErrorCode::Internal,
        "InternalError",
        "the node failed while supervising the run".to_owned(),
        None,
    )
}

fn failed(
    status: Status,
    code: ErrorCode,
    name: &str,
    message: String,
    hint: Option<Hint>,
) -> StoredReply {
    let message = truncated(message, MESSAGE_BYTES_MAX);
    StoredReply {
        error: Some(ExecutionError {
            hint,
            ..ExecutionError::new(code, name, message)
        }),
        ..StoredReply::new(status)
    }
}

/// The reply for a run that reached its deadline. `report` is empty if the worker could not send one.
fn timed_out(report: &TimeoutReport, limits: &Limits, config: &RunConfig) -> StoredReply {
    let innermost = report.stack.lines().next().map(str::trim);
    let (activity, advice) = match (report.waiting_for.as_str(), innermost) {
        ("", None) => (String::new(), ""),
        // A Python frame also quotes its source, which belongs in the stack.
        ("", Some(_)) if limits.language == Language::Python && report.line == 0 => {
            (String::new(), "")
        }
        ("", Some(_)) if limits.language == Language::Python => (
            format!(" while running line {}", report.line),
            "check for an endless loop there, retry if it imports a large package for the first time, or ",
        ),
        ("", Some(frame)) => (
            format!(" while running code {frame}"),
            "check for an endless loop there, or ",
        ),
        (awaited, _) => (
            format!(" while waiting for {awaited}"),
            "cancel or shorten that wait, or ",
        ),
    };
    let timeout_ms = limits.run.timeout.as_millis();
    let message = format!("the run timed out after {timeout_ms} ms{activity}");
    let stack = innermost.map(|_| format!("TimeoutError: {message}\n{}", report.stack));
    let raise = raise_limit_hint("timeout_ms", "timeout-secs", config.limits.timeout_ms.max);
    let hint = Some(Hint::from(advice).then(raise));
    let mut reply = failed(
        Status::TimedOut,
        ErrorCode::Timeout,
        "TimeoutError",
        message,
        hint,
    );
    if let Some(error) = &mut reply.error {
        error.stack = stack.map(|stack| truncated(stack, MESSAGE_BYTES_MAX));
        error.line = (report.line > 0).then_some(report.line);
        error.column = (report.column > 0).then_some(report.column);
    }
    reply
}

fn out_of_memory(cause: OomCause, limits: &Limits, config: &RunConfig) -> StoredReply {
    const MIB: u64 = 1 << 20;
    let (code, message, hint) = match cause {
        OomCause::Heap => (
            ErrorCode::HeapLimit,
            format!(
                "the JavaScript heap exceeded {} MiB",
                limits.run.heap_bytes_max / MIB
            ),
            raise_limit_hint("heap_mb", "heap-mb", config.limits.heap_mb.max),
        ),
        OomCause::Memory => (
            ErrorCode::MemoryLimit,
            format!(
                "the run's memory exceeded {} MiB",
                limits.run.memory_bytes_max / MIB
            ),
            raise_limit_hint("memory_mb", "memory-mb", config.limits.memory_mb.max)
                .then("; `heap_mb` and `array_buffer_mb` count towards it"),
        ),
        OomCause::System => (
            ErrorCode::SystemMemory,
            "the node ran out of memory during this run".to_owned(),
            "the run could not be repeated, because it had made calls or needs more memory than the node has: check its effects and retry later; an operator can give the node more memory, or lower --runs-max".into(),
        ),
    };
    failed(
        Status::OutOfMemory,
        code,
        "OutOfMemory",
        message,
        Some(hint),
    )
}

fn from_done(done: Done, limits: &Limits, config: &RunConfig) -> StoredReply {
    let mut warnings = done.warnings;
    warnings.truncate(WARNINGS_MAX);
    for warning in &mut warnings {
        *warning = truncated(std::mem::take(warning), MESSAGE_BYTES_MAX);
    }
    let mut result_truncated = done.result_truncated;
    if let Some(error) = done.error {
        // Older engines report an oversized result as an error, but the code ran to completion and the text is there.
        if error.kind() != ErrorKind::ResultLimit {
            return StoredReply {
                warnings,
                ..from_script_error(error, limits, config)
            };
        }
        result_truncated = true;
    }

    // The worker runs untrusted code, so check the sizes and that the JSON is valid.
    let bytes_max = usize::try_from(limits.run.result_bytes_max).unwrap_or(usize::MAX);
    let mut result = None;
    match done.result_json {
        Some(json) if json.len() > bytes_max => result_truncated = true,
        Some(json) if reserved_key::check(&json).is_err() => warnings.push(format!(
            "there is no `result`, because an object in the value starts with the key \"{RESERVED_KEY}\", which the \
             server's JSON parser reserves. The code ran to completion; return the JSON as a string instead"
        )),
        Some(json) => match RawValue::from_string(json) {
            Ok(value) => result = Some(Arc::from(value)),
            Err(error) => tracing::warn!(%error, "worker sent a result that is not valid JSON"),
        },
        None => {}
    }
    result_truncated |= done.result_text.len() > bytes_max;
    let result_text = truncated(done.result_text, bytes_max);
    if result_truncated {
        let left_out = match result {
            None => " and there is no `result`",
            Some(_) => "",
        };
        warnings.push(format!(
            "the value is too long, so `result_text` is truncated{left_out}. The code ran to completion; return only \
             the part that you need (`result_bytes` is {bytes_max})"
        ));
    }
    StoredReply {
        result,
        result_text: Some(result_text.into()),
        result_truncated,
        warnings,
        ..StoredReply::new(Status::Completed)
    }
}

fn from_script_error(error: ScriptError, limits: &Limits, config: &RunConfig) -> StoredReply {
    let script_hint = if error.hint.is_empty() {
        script_hints::hint(&error).filter(|_| limits.language != Language::Python)
    } else {
        Some(truncated(error.hint.clone(), 2048).into())
    };
    let (code, hint): (_, Option<Hint>) = match error.kind() {
        ErrorKind::Thrown => (ErrorCode::ScriptError, script_hint),
        ErrorKind::Syntax => (ErrorCode::SyntaxError, script_hint),
        ErrorKind::NeverSettles => (
            ErrorCode::NeverSettles,
            Some(
                "no timer or other pending work remains that could settle the awaited promise"
                    .into(),
            ),
        ),
        ErrorKind::StackOverflow => (
            ErrorCode::StackOverflow,
            Some(raise_limit_hint(
                "stack_kb",
                "stack-kb",
                config.limits.stack_kb.max,
            )),
        ),
        ErrorKind::ArrayBufferLimit => (
            ErrorCode::ArrayBufferLimit,
            Some(
                Hint::from(format!(
                    "ArrayBuffers are limited to {} MiB in total; ",
                    limits.run.array_buffer_bytes_max >> 20,
                ))
                .then(raise_limit_hint(
                    "array_buffer_mb",
                    "array-buffer-mb",
                    config.limits.array_buffer_mb.max,
                )),
            ),
        ),
        ErrorKind::ResultLimit => (ErrorCode::ResultTooLarge, None),
        ErrorKind::ModulesUnsupported => (ErrorCode::ModulesUnsupported, script_hint),
        ErrorKind::ResultUnrenderable => (
            ErrorCode::ResultUnrenderable,
            Some("end the script with a plain value, such as an object or a string".into()),
        ),
    };
    let status = match error.kind() {
        ErrorKind::ArrayBufferLimit => Status::OutOfMemory,
        _ => Status::Failed,
    };
    let position = |number| (number > 0).then_some(number);
    let mut reply = failed(
        status,
        code,
        &truncated(error.name, 256),
        error.message,
        hint,
    );
    if let Some(told) = &mut reply.error {
        told.stack =
            Some(truncated(error.stack, MESSAGE_BYTES_MAX)).filter(|stack| !stack.is_empty());
        told.line = position(error.line);
        told.column = position(error.column);
    }
    reply
}

/// Builds a hint that names the request field and the server flag that raise a limit.
fn raise_limit_hint(field: &str, flag: &str, max: u64) -> Hint {
    Hint::raise(field).then(format!(", up to {max} on this server (--{flag}-max)"))
}

#[cfg(test)]
mod tests;
