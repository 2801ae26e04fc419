//! JSON types for creating, inspecting and listing tasks.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::caller::Caller;
use common::config::RunOptions;
use common::util::raw_json;
use common::with_run_options;
use egress::CallRecord;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use service::run::{Status, StoredReply};
use service::tasks::{FailedAttempt, NewTask, Task, TaskPage, TaskStatus, When};
use service::workspace::{FileContents, FilePath, Picture};
use utoipa::ToSchema;

use super::{
    ErrorBody, ExecutionRequestBody, LanguageName, Overlap, ValidationError, WaitingBody, rfc3339,
};

/// Default delay before the first retry of a task, in milliseconds.
const BACKOFF_MS: u64 = 1000;
/// Default maximum delay between retries, in milliseconds.
const BACKOFF_MS_MAX: u64 = 60_000;

with_run_options! {
    json
    /// A task: code that runs even if nodes fail.
    #[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema, ToSchema)]
    #[serde(deny_unknown_fields)]
    #[schema(example = json!({
        "code": "input.n * 2",
        "input": {"n": 21},
        "delay_ms": 60000,
        "retries": 3,
        "labels": {"team": "billing"}
    }))]
    pub struct NewTaskBody {
        /// The source code, as in `POST /api/exec`.
        pub code: String,
        /// The language. Default: JavaScript, falling back to TypeScript.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub language: Option<LanguageName>,
        /// Any JSON value, available to the script as the global `input`.
        #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
        #[schemars(with = "serde_json::Value")]
        #[schema(value_type = Option<serde_json::Value>)]
        pub input: Option<Arc<RawValue>>,
        /// Files to write before the code runs, keyed by workspace path.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        #[schemars(with = "BTreeMap<String, FileContents>")]
        #[schema(value_type = BTreeMap<String, FileContents>)]
        pub files: BTreeMap<FilePath, FileContents>,
        /// Files and directories to return in the report's `files`; `.` returns all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(with = "Vec<String>")]
        #[schema(value_type = Vec<String>)]
        pub return_files: Vec<FilePath>,
        /// The session to run in. Its changes and the task's result are committed atomically.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(min_length = 1, max_length = 256)]
        pub session: Option<String>,
        /// The heap to start from (64 hex digits). Excludes `session`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(min_length = 64, max_length = 64)]
        pub heap: Option<String>,
        /// The template to start from; `""` for none. With `session`, it applies only if the session is new. Defaults
        /// to the template `default`, if there is one. Cannot be combined with `heap`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub template: Option<String>,
    } then {
        /// Earliest start time (RFC 3339). Excludes `delay_ms` and `cron`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(format = DateTime)]
        pub run_at: Option<String>,
        /// Delay before the start, in milliseconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub delay_ms: Option<u64>,
        /// A recurring schedule: five cron fields (minute, hour, day of month, month, day of week), or six with seconds
        /// first. Each occurrence creates a task.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub cron: Option<String>,
        /// IANA time zone for `cron`. Default: UTC.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub time_zone: Option<String>,
        /// The latest missed `cron` occurrence still creates a task, unless it is more than this many milliseconds
        /// late. Default: no limit.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(minimum = 1)]
        pub late_ms_max: Option<u64>,
        /// `skip`: skip a `cron` occurrence while the previous task is unfinished.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub overlap: Option<Overlap>,
        /// Fail the task if unfinished this long after it was due, such as `90s` or `30d`. `timeout_ms` applies between
        /// two steps.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub deadline: Option<String>,
        /// Maximum retries after the code fails (default 0, at most 100). Attempts lost to node failures do not count.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(maximum = 100)]
        pub retries: Option<u32>,
        /// Delay before a retry in milliseconds, doubled each time. Default: 1000.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backoff_ms: Option<u64>,
        /// Maximum retry delay in milliseconds. Default: 60000.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backoff_ms_max: Option<u64>,
        /// Up to 16 key-value pairs for filtering.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub labels: BTreeMap<String, String>,
        /// Makes retries safe: for one day, the same key and request return the same task.
        /// Equivalent to the `Idempotency-Key` header.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(min_length = 1, max_length = 255)]
        pub idempotency_key: Option<String>,
    }
}

impl NewTaskBody {
    /// Validates the body and converts it into a [`NewTask`].
    ///
    /// # Errors
    /// Fields conflict, or a field such as `run_at` or `deadline` has an invalid value.
    pub fn into_task(self, caller: &Caller) -> Result<NewTask, ValidationError> {
        let when = self.when()?;
        let deadline = self
            .deadline
            .as_deref()
            .map(common::util::duration::parse)
            .transpose()?;
        let run_options = RunOptions::from(&self);
        let request = ExecutionRequestBody {
            code: self.code,
            language: self.language,
            input: self.input,
            files: self.files,
            return_files: self.return_files,
            session: self.session,
            heap: self.heap,
            template: self.template,
            idempotency_key: self.idempotency_key,
            ..run_options.into()
        };
        Ok(NewTask {
            requires: Vec::new(),
            request: request.into_request(caller)?,
            when,
            retries: self.retries.unwrap_or(0),
            backoff_ms: self.backoff_ms.unwrap_or(BACKOFF_MS),
            backoff_ms_max: self.backoff_ms_max.unwrap_or(BACKOFF_MS_MAX),
            labels: self.labels,
            deadline_ms: deadline.map_or(0, |it| it.as_millis() as u64),
            skips_overlap: self.overlap == Some(Overlap::Skip),
        })
    }

    fn when(&self) -> Result<When, ValidationError> {
        let given = [
            ("run_at", self.run_at.is_some()),
            ("delay_ms", self.delay_ms.is_some()),
            ("cron", self.cron.is_some()),
        ];
        let mut given = given.into_iter().filter(|(_, given)| *given);
        if let (Some((field, _)), Some((other, _))) = (given.next(), given.next()) {
            return Err(ValidationError::Both { field, other });
        }
        if self.cron.is_none() {
            let stray = [
                ("time_zone", self.time_zone.is_some()),
                ("late_ms_max", self.late_ms_max.is_some()),
                ("overlap", self.overlap.is_some()),
            ];
            if let Some((field, _)) = stray.into_iter().find(|(_, given)| *given) {
                return Err(ValidationError::Needs {
                    field,
                    other: "cron",
                });
            }
        }
        Ok(match (&self.run_at, self.delay_ms, &self.cron) {
            (Some(text), _, _) => {
                let time = cluster::schedule::time_ms(text);
                When::At(time.ok_or(ValidationError::Time { field: "run_at" })?)
            }
            (_, Some(ms), _) => When::After(ms),
            (_, _, Some(cron)) => When::Cron {
                cron: cron.clone(),
                time_zone: self.time_zone.clone().unwrap_or_default(),
                late_ms_max: self.late_ms_max.unwrap_or(0),
            },
            _ => When::Now,
        })
    }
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
    /// The status; all but `scheduled`, `queued` and `running` are final.
    pub status: TaskStatus,
    /// The code; omitted in lists if long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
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
    /// The last ten failed attempts, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_attempts: Vec<FailedAttemptBody>,
    /// The last five tasks created by this `cron` task, newest first; omitted in lists.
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
    /// Why its last attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The outcome of a task attempt.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ReportBody {
    /// The run's status, as for an execution.
    pub status: Status,
    /// The value of the last expression as JSON, if any.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "serde_json::Value")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub result: Option<Arc<RawValue>>,
    /// The value as a console would print it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub result_text: Option<Arc<str>>,
    /// The exit code of a `bash` run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Why it did not complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorBody>,
    /// Console output.
    pub output: String,
    /// Total output size in bytes.
    pub output_bytes: u64,
    /// Calls made outside the sandbox, as for an execution.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<CallRecord>,
    /// The files requested by `return_files`, by path, and a result that is a `File`, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, FileContents>,
    /// The result, if it is image data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub picture: Option<Picture>,
    /// Warnings for the caller.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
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
        }
    }
}

impl From<Task> for TaskBody {
    fn from(task: Task) -> Self {
        let is_lost = !task.is_kept && !task.status.is_final();
        let (progress, has_ended) = (task.progress, task.status.is_final());
        let has_result = task
            .report
            .as_ref()
            .is_some_and(|it| it.result_text.is_some());
        let not_kept = is_lost.then(|| NOT_PERSISTED_WARNING.to_owned());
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
            summary: task.summary,
            failed_attempts: task.failed_attempts.into_iter().map(Into::into).collect(),
            runs: task.runs.into_iter().map(Into::into).collect(),
            warnings: not_kept.into_iter().chain(progress.warnings).collect(),
            task_id: task.id.to_string(),
            status: task.status,
            code: task.code,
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
            report: task.report.map(ReportBody::from),
        }
    }
}

impl From<StoredReply> for ReportBody {
    fn from(reply: StoredReply) -> Self {
        let attachments = Arc::unwrap_or_clone(reply.delivered.unwrap_or_default());
        Self {
            status: reply.status,
            result: reply.result,
            result_text: reply.result_text,
            exit_code: reply.exit_code,
            error: reply.error.map(ErrorBody::from),
            output: reply.output,
            output_bytes: reply.output_bytes,
            calls: reply.calls,
            files: attachments.files,
            picture: attachments.picture,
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

#[cfg(test)]
mod tests {
    use super::*;

    fn when(json: &str) -> Result<When, ValidationError> {
        let text = format!("{{\"code\":\"1\"{json}}}");
        let body: NewTaskBody = serde_json::from_str(&text).expect("valid JSON");
        body.into_task(&Caller::default()).map(|task| task.when)
    }

    #[test]
    fn schedule_fields_are_mutually_exclusive() {
        assert_eq!(when(""), Ok(When::Now));
        assert_eq!(when(",\"delay_ms\":5"), Ok(When::After(5)));
        let at = when(",\"run_at\":\"1970-01-01T01:00:01+01:00\"");
        assert_eq!(at, Ok(When::At(1000)));
        assert!(when(",\"run_at\":\"tomorrow\"").is_err());
        assert!(when(",\"delay_ms\":5,\"cron\":\"* * * * *\"").is_err());
        assert!(when(",\"time_zone\":\"UTC\"").is_err());
        let cron = when(",\"cron\":\"* * * * *\",\"late_ms_max\":7").expect("valid schedule");
        assert!(matches!(cron, When::Cron { late_ms_max: 7, .. }));
    }
}
