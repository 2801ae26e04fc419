//! JSON types for inspecting and listing tasks.

use std::collections::BTreeMap;
use std::sync::Arc;

use agents::code_tool::ModelReply;
use common::util::raw_json;
use egress::CallRecord;
use runs::run::program::timeline::excerpt;
use runs::run::{KeptProcess, Status, StoredReply};
use runs::workspace::{FileContents, Picture};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tasks::{FailedAttempt, Task, TaskPage, TaskStatus};
use utoipa::ToSchema;

use super::{ChangedFileBody, ErrorBody, LanguageName, WaitingBody, rfc3339};

/// Skipped occurrences of a schedule.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct SkippedBody {
    /// How many were skipped.
    pub count: u64,
    /// When the latest was skipped.
    pub last_at: String,
    /// Why: `quota_exceeded` or `too_many_tasks`.
    pub code: String,
}

/// A task and, once it has ended, its outcome.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "task_id": "00112233445566778899aabbccddeeff",
    "status": "succeeded",
    "code": "input.n * 2",
    "summary": "input.n * 2",
    "run_at": "2026-01-02T03:04:05.678Z",
    "attempts": 1,
    "failures": 0,
    "retries": 3,
    "labels": {"team": "billing"},
    "node": "n2",
    "created_at": "2026-01-02T03:04:05.678Z",
    "started_at": "2026-01-02T03:04:05.690Z",
    "finished_at": "2026-01-02T03:04:05.702Z",
    "report": {"status": "completed", "result": 42, "result_text": "42", "output": "", "output_bytes": 0}
}))]
pub struct TaskBody {
    /// Task id.
    pub task_id: String,
    /// The name that it was created with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The status; all but `scheduled`, `queued` and `running` are final.
    pub status: TaskStatus,
    /// The code; omitted in lists if long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// The language; omitted for `auto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub language: Option<LanguageName>,
    /// The first line of the code, up to 80 characters.
    #[serde(default)]
    pub summary: String,
    /// The owner; omitted for `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub belongs_to: Option<String>,
    /// The session it runs in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    /// Earliest start time; if `scheduled`, the next occurrence.
    #[schema(format = DateTime)]
    pub run_at: String,
    /// The cron expression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    /// Time zone for `cron`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The schedule is paused, and `run_at` is the start of the pause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// The schedule's occurrences that a limit prevented.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped: Option<SkippedBody>,
    /// The `cron` task that created it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// Number of attempts started.
    pub attempts: u32,
    /// Number of failed attempts.
    pub failures: u32,
    /// Maximum number of retries.
    pub retries: u32,
    /// Labels for filtering.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// What a node must have to run it, such as `commands` or `mcp:github`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requires: Vec<String>,
    /// The node it was last assigned to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Creation time (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub created_at: String,
    /// Start of the last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub started_at: Option<String>,
    /// When it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub finished_at: Option<String>,
    /// Milliseconds from its first start to its end, including waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
    /// It may have had side effects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub called_out: bool,
    /// The resulting heap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heap: Option<String>,
    /// Number of steps taken; omitted if none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steps: Option<u64>,
    /// What it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<WaitingBody>,
    /// Number of signals received but not consumed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signals_kept: Option<usize>,
    /// When it fails if still unfinished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub deadline: Option<String>,
    /// It was cancelled and is cleaning up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cancelling: bool,
    /// Calls whose outcome was unknown when the task ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown_calls: Vec<String>,
    /// The session had moved on and was left unchanged; `heap` is the task's state.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub session_moved_on: bool,
    /// The last attempt's outcome, or the result of a task that is still waiting; omitted in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report: Option<ReportBody>,
    /// The outcome for a language model. Present once it has finished, if the request has `Prefer: model-reply`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub model_reply: Option<ModelReply>,
    /// The last ten failed attempts, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_attempts: Vec<FailedAttemptBody>,
    /// The last five tasks created by this `cron` task, newest first; in lists only with `group_schedules`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<ScheduledRunBody>,
    /// Warnings for the caller.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A failed attempt.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct FailedAttemptBody {
    /// Attempt number, from 1.
    pub attempt: u32,
    /// The node that ran it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Start time (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub started_at: String,
    /// When it ended.
    #[schema(format = DateTime)]
    pub finished_at: String,
    /// The error code.
    pub code: String,
    /// The error message, up to 256 bytes.
    pub message: String,
}

/// A task created by a `cron` task.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ScheduledRunBody {
    /// Task id.
    pub task_id: String,
    /// Task status.
    pub status: TaskStatus,
    /// When it was due (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub run_at: String,
    /// When it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub finished_at: Option<String>,
    /// Milliseconds from its first start to its end, including waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
    /// The start of its result; omitted if its report is large.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_text: Option<String>,
    /// Why its last attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

with_shared_fields! {
    /// The outcome of a task attempt.
    #[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
    pub struct ReportBody {
        {
            /// The run's status, as for an execution.
            pub status: Status,
        }
        ..result
        ..command_output
        {
            /// Why it did not complete.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub error: Option<ErrorBody>,
            /// Console output.
            pub output: String,
            /// Total output size in bytes.
            pub output_bytes: u64,
        }
        ..calls_and_files
        {
            /// The result, if it is image data.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(skip)]
            pub picture: Option<Picture>,
            /// The result rendered as PNG, if it is an SVG image.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(skip)]
            pub picture_png: Option<Picture>,
        }
        ..pictures_and_changes
        {
            /// Warnings for the caller.
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            pub warnings: Vec<String>,
        }
    }
}

/// A page of tasks, newest first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct TaskListBody {
    /// The tasks, without their reports.
    pub tasks: Vec<TaskBody>,
    /// Pass as `cursor` to get the next page; omitted on the last page. A short or empty page is not necessarily the
    /// last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// Warning attached to an unfinished task when the responding node has no persistent storage.
const NOT_PERSISTED_WARNING: &str = "this node keeps nothing on disk: the task and its result will be lost when the node stops, \
    unless other nodes in its cluster store them";

impl From<FailedAttempt> for FailedAttemptBody {
    fn from(attempt: FailedAttempt) -> Self {
        Self {
            attempt: attempt.number,
            node: attempt.node,
            started_at: rfc3339(attempt.started_ms),
            finished_at: rfc3339(attempt.ended_ms),
            code: attempt.code,
            message: attempt.message,
        }
    }
}

impl From<Task> for ScheduledRunBody {
    fn from(mut task: Task) -> Self {
        let duration_ms = task.duration_ms();
        let result = task.report.take().and_then(|report| report.result_text);
        let last = match task.status {
            TaskStatus::Succeeded => None,
            _ => task.failed_attempts.pop(),
        };
        Self {
            task_id: task.id.to_string(),
            status: task.status,
            // `run_at_ms` moves to the next attempt on a retry, so prefer the due time in the id.
            run_at: rfc3339(task.id.due_ms().unwrap_or(task.run_at_ms)),
            finished_at: task.finished_ms.map(rfc3339),
            error: last.map(|attempt| attempt.message),
            duration_ms,
            result_text: result.as_deref().map(excerpt),
        }
    }
}

impl From<Task> for TaskBody {
    fn from(task: Task) -> Self {
        let duration_ms = task.duration_ms();
        let is_lost = !task.is_kept && !task.status.is_final();
        let session = task.session_with_state().map(str::to_owned);
        let (progress, has_ended) = (task.progress, task.status.is_final());
        let has_result = task
            .report
            .as_ref()
            .is_some_and(|it| it.result_text.is_some());
        let not_kept = is_lost.then(|| NOT_PERSISTED_WARNING.to_owned());
        let report = task
            .report
            .map(|reply| ReportBody::new(reply, session.as_deref()));
        Self {
            steps: Some(progress.steps).filter(|it| *it > 0),
            waiting: WaitingBody::of(&progress, has_result).filter(|_| !has_ended),
            signals_kept: Some(progress.signals_kept).filter(|it| *it > 0),
            deadline: progress.ends_ms.map(rfc3339),
            requires: progress.requires,
            cancelling: progress.is_cancelling,
            session_moved_on: progress.session_moved_on,
            unknown_calls: if has_ended {
                progress.under_way
            } else {
                Vec::new()
            },
            belongs_to: task.belongs_to.non_admin_name(),
            name: task.name,
            paused: task.is_paused,
            skipped: task.skipped.map(|skipped| SkippedBody {
                count: skipped.count,
                last_at: rfc3339(skipped.last_ms),
                code: skipped.code,
            }),
            called_out: task.called_out,
            duration_ms,
            summary: task.summary,
            failed_attempts: task.failed_attempts.into_iter().map(Into::into).collect(),
            runs: task.runs.into_iter().map(Into::into).collect(),
            warnings: not_kept.into_iter().chain(progress.warnings).collect(),
            task_id: task.id.to_string(),
            status: task.status,
            code: task.code,
            language: Some(LanguageName::from(task.language))
                .filter(|name| *name != LanguageName::Auto),
            session: task.session,
            run_at: rfc3339(task.run_at_ms),
            cron: task.cron,
            time_zone: task.time_zone,
            parent: task.parent.map(|parent| parent.to_string()),
            attempts: task.attempts,
            failures: task.failures,
            retries: task.retries,
            labels: task.labels,
            node: task.node,
            created_at: rfc3339(task.created_ms),
            started_at: task.started_ms.map(rfc3339),
            finished_at: task.finished_ms.map(rfc3339),
            heap: task.heap,
            report,
            model_reply: None,
        }
    }
}

impl ReportBody {
    fn new(reply: StoredReply, session: Option<&str>) -> Self {
        let attachments = Arc::unwrap_or_clone(reply.delivered.unwrap_or_default());
        let (changed_files, changed_files_omitted) =
            ChangedFileBody::list(&attachments.written, session);
        Self {
            changed_files,
            changed_files_omitted,
            pictures: attachments.separate_pictures(),
            status: reply.status,
            result: reply.result,
            result_text: reply.result_text,
            exit_code: reply.exit_code,
            stdout: attachments.streams.stdout,
            stderr: attachments.streams.stderr,
            streams_truncated: attachments.streams.is_truncated,
            processes: attachments.processes,
            error: reply.error.map(ErrorBody::from),
            output: reply.output,
            output_bytes: reply.output_bytes,
            calls: reply.calls,
            files: attachments.files,
            picture: attachments.picture,
            picture_png: attachments.picture_png,
            warnings: reply.warnings,
        }
    }
}

impl From<TaskPage> for TaskListBody {
    fn from(page: TaskPage) -> Self {
        Self {
            tasks: page.tasks.into_iter().map(TaskBody::from).collect(),
            next_cursor: page.next.map(|next| next.to_string()),
        }
    }
}
