//! The public types of the task service: requests, statuses, ids and list pages.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use common::caller::Owner;
use common::error_code::ErrorCode;
use runs::run::{ExecutionId, ExecutionRequest, Language, StoredReply};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to create a task.
#[derive(Clone, Debug)]
pub struct NewTask {
    /// A name for people. It need not be unique.
    pub name: Option<String>,
    /// The code to run and its target. The request's idempotency key applies to the task.
    pub request: ExecutionRequest,
    /// When to run.
    pub when: When,
    /// Maximum number of retries after an error.
    pub retries: u32,
    /// Delay before the first retry, in milliseconds. It doubles with each retry, up to `backoff_ms_max`.
    pub backoff_ms: u64,
    /// Maximum delay before a retry, in milliseconds.
    pub backoff_ms_max: u64,
    /// Labels for filtering lists.
    pub labels: BTreeMap<String, String>,
    /// Time limit in milliseconds, counted from the due time and including waits. 0 means no limit.
    pub deadline_ms: u64,
    /// Whether a schedule skips a due time while its previous task is unfinished.
    pub skips_overlap: bool,
    /// The capabilities that a node must have to run the task, besides those that follow from the request.
    pub requires: Vec<String>,
    /// Whether the task stands in for a run, and so holds its session through short timers.
    pub holds_session: bool,
}

impl NewTask {
    /// Creates a request for a task that runs once, as soon as a node has capacity.
    pub fn once(request: ExecutionRequest) -> Self {
        Self {
            name: None,
            request,
            when: When::Now,
            retries: 0,
            backoff_ms: 0,
            backoff_ms_max: 0,
            labels: BTreeMap::new(),
            deadline_ms: 0,
            skips_overlap: false,
            requires: Vec::new(),
            holds_session: false,
        }
    }
}

/// When a task runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub enum When {
    /// As soon as a node has capacity.
    Now,
    /// At a time, in milliseconds since the Unix epoch.
    At(u64),
    /// After a delay, in milliseconds.
    After(u64),
    /// On a schedule. Each due time creates a task.
    Cron {
        /// The cron expression.
        cron: String,
        /// The time zone. Empty means UTC.
        time_zone: String,
        /// A due time that was missed by more than this many milliseconds is skipped. With 0, the latest missed time
        /// always creates a task.
        late_ms_max: u64,
    },
}

/// The status of a task. `succeeded`, `failed`, `cancelled` and `dead` are final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TaskStatus {
    /// A schedule, which creates a task at each due time.
    Scheduled,
    /// Waiting for its start time or for a node with capacity.
    Queued,
    /// Started: executing, waiting on a node for a run slot or its session, or suspended at an `await`.
    Running,
    /// The code ran to completion.
    Succeeded,
    /// The code failed, and no retries were left or a retry would not help.
    Failed,
    /// Cancelled by a caller.
    Cancelled,
    /// Abandoned after too many attempts that were lost with their node or stopped by it.
    Dead,
}

impl TaskStatus {
    /// Every status.
    pub const ALL: [Self; 7] = [
        Self::Scheduled,
        Self::Queued,
        Self::Running,
        Self::Succeeded,
        Self::Failed,
        Self::Cancelled,
        Self::Dead,
    ];

    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Scheduled => "scheduled",
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
            Self::Dead => "dead",
        }
    }

    /// Whether the status can no longer change.
    pub fn is_final(self) -> bool {
        !matches!(self, Self::Scheduled | Self::Queued | Self::Running)
    }
}

/// A snapshot of a task.
#[derive(Clone, Debug)]
pub struct Task {
    /// The task's id.
    pub id: TaskId,
    /// The name that its creator gave it.
    pub name: Option<String>,
    /// Whether the task is a schedule that is paused.
    pub is_paused: bool,
    /// The occurrences of a schedule that a limit has prevented.
    pub skipped: Option<Box<cluster::proto::SkippedOccurrences>>,
    /// Whether the task may have had side effects.
    pub called_out: bool,
    /// The task's status.
    pub status: TaskStatus,
    /// The source code. `None` in a list if the code is stored in a blob.
    pub code: Option<String>,
    /// The language of the code.
    pub language: Language,
    /// The first meaningful line of the code.
    pub summary: String,
    /// The session that the task runs in.
    pub session: Option<String>,
    /// The task's owner.
    pub belongs_to: Owner,
    /// The start time, or a schedule's next due time, in milliseconds since the Unix epoch.
    pub run_at_ms: u64,
    /// The cron expression of a schedule.
    pub cron: Option<String>,
    /// The time zone of the cron expression.
    pub time_zone: Option<String>,
    /// The schedule that created this task.
    pub parent: Option<TaskId>,
    /// Labels for filtering lists.
    pub labels: BTreeMap<String, String>,
    /// The number of attempts started.
    pub attempts: u32,
    /// The number of attempts that ended with an error.
    pub failures: u32,
    /// Maximum number of retries after an error.
    pub retries: u32,
    /// The node that the task is assigned to, or was last assigned to.
    pub node: Option<String>,
    /// When the task was created, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// When the task last changed.
    pub changed_ms: u64,
    /// The execution of the last attempt. In a session, the execution may be on the session's node instead.
    pub execution: Option<ExecutionId>,
    /// When the last attempt started.
    pub started_ms: Option<u64>,
    /// When the task finished.
    pub finished_ms: Option<u64>,
    /// The heap that the task produced, in hex.
    pub heap: Option<String>,
    /// The reply of the last attempt. `None` in a list.
    pub report: Option<StoredReply>,
    /// The latest unsuccessful attempts, oldest first.
    pub failed_attempts: Vec<FailedAttempt>,
    /// The latest tasks that this schedule created, newest first. A list has them only if it groups schedules.
    pub runs: Vec<Task>,
    /// Whether the node that answered stores tasks on a persistent disk.
    pub is_kept: bool,
    /// The progress of the task's durable program.
    pub progress: super::Progress,
}

/// An attempt that did not succeed.
#[derive(Clone, Debug)]
pub struct FailedAttempt {
    /// The 1-based attempt number.
    pub number: u32,
    /// The node that ran the attempt.
    pub node: Option<String>,
    /// When the attempt started, in milliseconds since the Unix epoch.
    pub started_ms: u64,
    /// When the attempt ended.
    pub ended_ms: u64,
    /// The public code of the error.
    pub code: String,
    /// The error message, truncated.
    pub message: String,
}

impl Task {
    /// The time from the start of the first recorded attempt to the end of the task.
    pub fn duration_ms(&self) -> Option<u64> {
        let first = self.failed_attempts.first();
        let started_ms = first
            .map(|attempt| attempt.started_ms)
            .or(self.started_ms)?;
        Some(self.finished_ms?.saturating_sub(started_ms))
    }

    /// The task's session, unless that has not adopted the task's final state.
    pub fn session_with_state(&self) -> Option<&str> {
        let session = self.session.as_deref();
        session.filter(|_| !self.progress.is_state_discarded)
    }

    /// Builds the report of a dead task, which has no stored report.
    pub(super) fn dead_report(&self) -> StoredReply {
        let lost = self.attempts.saturating_sub(self.failures);
        let last = match self.failed_attempts.last() {
            Some(last) => format!("; last error: {}", last.message),
            None => String::new(),
        };
        let message = format!(
            "given up after {lost} attempts that were lost with their node or stopped by it{last}"
        );
        StoredReply::not_run(ErrorCode::ExecutionLost, message)
    }
}

/// Selects the tasks to list.
#[derive(Clone, Debug, Default)]
pub struct TaskFilter {
    /// Only tasks with this status.
    pub status: Option<TaskStatus>,
    /// Only tasks in this session.
    pub session: Option<String>,
    /// Only tasks with all of these labels.
    pub labels: BTreeMap<String, String>,
    /// Only tasks that this schedule created.
    pub parent: Option<TaskId>,
    /// Only tasks that have an open question for a person.
    pub has_question: bool,
    /// Only tasks that wait for a timer, a signal or an approval, or only those that do not.
    pub is_waiting: Option<bool>,
    /// Only tasks that contain all of these words.
    pub search: Option<String>,
    /// Omit the tasks that schedules created, and report the latest of them with each schedule.
    pub groups_schedules: bool,
}

/// A page of tasks, newest first.
#[derive(Clone, Debug)]
pub struct TaskPage {
    /// The tasks, without reports.
    pub tasks: Vec<Task>,
    /// The cursor of the next page, or `None` on the last page.
    pub next: Option<TaskCursor>,
}

/// A position in the list of tasks. It stays valid as tasks are created and deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskCursor {
    pub(super) created_ms: u64,
    pub(super) id: String,
}

/// The text is not a valid list cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cursor: pass the cursor from the previous page unchanged")]
pub struct MalformedTaskCursor;

impl fmt::Display for TaskCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{}", self.created_ms, self.id)
    }
}

impl FromStr for TaskCursor {
    type Err = MalformedTaskCursor;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (time, id) = text.split_once('-').ok_or(MalformedTaskCursor)?;
        let id: TaskId = id.parse().map_err(|_| MalformedTaskCursor)?;
        Ok(Self {
            created_ms: u64::from_str_radix(time, 16).map_err(|_| MalformedTaskCursor)?,
            id: id.0,
        })
    }
}

/// A task id: 32 random hex digits. A task created by a schedule has the schedule's id, followed by a dot and its due
/// time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskId(String);

/// The text is not a valid task id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a task id is 32 hex digits in lower case, followed by a dot and a number if a schedule created the task"
)]
pub struct MalformedTaskId;

impl TaskId {
    /// Generates a random id.
    ///
    /// # Panics
    /// Panics if the kernel provides no randomness, which on Linux is available from early boot.
    pub fn random() -> Self {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).expect("the kernel provides random bytes");
        Self(common::util::hex::encode(&bytes))
    }

    /// Wraps an id from a record, which was validated when the task was created.
    pub(super) fn of_record(id: &str) -> Self {
        Self(id.to_owned())
    }

    /// The id as it appears in the API.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The due time of a task created by a schedule, in milliseconds since the Unix epoch.
    pub fn due_ms(&self) -> Option<u64> {
        let (_, time) = self.0.split_once('.')?;
        time.parse().ok()
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for TaskId {
    type Err = MalformedTaskId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (hex, time) = text.split_once('.').unwrap_or((text, "0"));
        let is_hex = hex.len() == 32
            && hex
                .bytes()
                .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        let is_time = (1..=20).contains(&time.len()) && time.bytes().all(|it| it.is_ascii_digit());
        match is_hex && is_time {
            true => Ok(Self(text.to_owned())),
            false => Err(MalformedTaskId),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_id_parses_only_canonical_form() {
        let id = TaskId::random();
        assert_eq!(id.to_string().parse(), Ok(id.clone()));
        let made = format!("{id}.1800000000000");
        let made: TaskId = made.parse().expect("the id of a scheduled task parses");
        assert_eq!(made.due_ms(), Some(1_800_000_000_000));
        assert_eq!(id.due_ms(), None);
        for wrong in [
            String::new(),
            "x".repeat(32),
            id.to_string().to_uppercase() + "A",
            format!("{id}."),
            format!("{id}.1a"),
            format!("{id}/1"),
        ] {
            assert_eq!(wrong.parse::<TaskId>(), Err(MalformedTaskId), "{wrong}");
        }
    }

    #[test]
    fn cursor_round_trips() {
        let cursor = TaskCursor {
            created_ms: 1_800_000_000_000,
            id: TaskId::random().0,
        };
        assert_eq!(cursor.to_string().parse(), Ok(cursor));
        assert!("x-y".parse::<TaskCursor>().is_err());
    }
}
