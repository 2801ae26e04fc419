//! The progress of a task's durable program, and the ids of its questions.

use std::fmt;
use std::str::FromStr;

use cluster::proto::{TaskAsk, TaskRecord, TaskState};
use common::error_code::ErrorCode;
use runs::run::program::is_state_discarded;
use runs::run::{CleanupSyntax, SKIPPED_CLEANUP_WARNING, Status};
use sessions::HeapId;

use super::WaitingClientCall;
use super::approvals::Approval;

/// The progress of a task's durable program, and what the program is waiting for.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The number of steps taken.
    pub steps: u64,
    /// The line of the code at which the program waits. `None` in a list.
    pub line: Option<u32>,
    /// Whether the program is suspended and not on any node.
    pub is_parked: bool,
    /// When a timer or timeout resumes the program, in milliseconds since the Unix epoch.
    pub until_ms: Option<u64>,
    /// The signals that the program is waiting for.
    pub asks: Vec<TaskAsk>,
    /// The calls that wait for an approver.
    pub approvals: Vec<Approval>,
    /// The calls that wait for a client.
    pub client_calls: Vec<WaitingClientCall>,
    /// The capabilities that a node must have to run the task.
    pub requires: Vec<String>,
    /// The number of buffered signals that the program has not waited for yet.
    pub signals_kept: usize,
    /// Calls that may have had side effects and have no response.
    pub under_way: Vec<String>,
    /// Why the last attempt to resume the program failed.
    pub hindrance: Option<String>,
    /// The task's deadline, which applies even while it waits.
    pub ends_ms: Option<u64>,
    /// Whether the task was cancelled and is cleaning up.
    pub is_cancelling: bool,
    /// Whether the task's session had moved to another heap by the time the task finished.
    pub session_moved_on: bool,
    /// Whether the task's session has not adopted its final state.
    pub is_state_discarded: bool,
    /// Warnings for the caller. Those of the last step of an unfinished task are omitted in a list.
    pub warnings: Vec<String>,
}

impl Progress {
    /// Reads the progress from a task's record.
    pub(super) fn of(task: &TaskRecord, has_ended: bool) -> Self {
        let program = task.program.as_deref().cloned().unwrap_or_default();
        let heap = HeapId::from_bytes(&task.heap_id);
        let is_parked = task.state() == TaskState::Waiting;
        // Omit unanswered calls once the task has succeeded: its code abandoned them deliberately.
        let claimed = program
            .client_calls
            .iter()
            .filter(|call| has_ended && call.may_have_effects());
        let under_way = program
            .under_way
            .into_iter()
            .map(|call| call.what)
            .chain(claimed.map(|call| format!("tool {}", call.tool)))
            .filter(|_| task.state() != TaskState::Succeeded);
        // `run_at_ms` can also be the expiry of a claim, which the program does not wait for.
        let wake_ms = task.run_at_ms.max(program.wake_ms);
        Self {
            steps: program.steps,
            line: None,
            is_parked,
            until_ms: Some(wake_ms.saturating_add(program.ahead_ms.into()))
                .filter(|ms| is_parked && *ms < u64::MAX),
            asks: if has_ended { Vec::new() } else { program.asks },
            approvals: Approval::open_in(task).collect(),
            requires: task.requires.clone(),
            signals_kept: task.signals.len(),
            under_way: under_way.collect(),
            client_calls: if has_ended {
                Vec::new()
            } else {
                WaitingClientCall::all_of(task)
            },
            hindrance: Some(program.hindrance).filter(|it| is_parked && !it.is_empty()),
            ends_ms: Some(task.ends_ms).filter(|ms| *ms > 0),
            is_cancelling: program.cancelling && !has_ended,
            session_moved_on: program.session_moved_on,
            is_state_discarded: is_state_discarded(task),
            warnings: Vec::from_iter(
                heap.filter(|_| program.session_moved_on)
                    .map(session_moved_on_warning),
            ),
        }
    }

    /// The waits that carry a question for a person.
    pub fn questions(&self) -> impl Iterator<Item = (QuestionId, &TaskAsk)> {
        let questions = self.asks.iter().filter(|ask| !ask.question.is_empty());
        questions.map(|ask| (QuestionId::of(ask), ask))
    }
}

/// Whether the task has an open question for a person.
pub(super) fn has_question(task: &TaskRecord) -> Result<bool, super::Error> {
    let mut asks = task.program.iter().flat_map(|program| &program.asks);
    Ok(asks.any(|ask| !ask.question.is_empty()) && !super::record::status(task)?.is_final())
}

/// A commit, and a release up to 0.7.0, store a cancellation as the exception that ended the program.
pub(super) fn report_cancellation(task: &mut super::Task) {
    if task.status == super::TaskStatus::Cancelled
        && let Some(report) = &mut task.report
    {
        report.report_cancellation();
    }
}

/// Adds a warning if a deadline, a forced cancellation or a lost node has stopped code that cleans up. No execution
/// reports these endings.
pub(super) fn warn_of_skipped_cleanup(task: &mut super::Task) {
    if !task.status.is_final() || (task.attempts == 0 && task.progress.steps == 0) {
        return;
    }
    let warning = SKIPPED_CLEANUP_WARNING.to_owned();
    let status = match &task.report {
        Some(report) if report.warnings.contains(&warning) || report.is_thrown_cancellation() => {
            return;
        }
        // Engines up to 0.4.0 report this error if a cancellation meets a wait for a timer.
        Some(report)
            if task.status == super::TaskStatus::Cancelled
                && report
                    .error
                    .as_ref()
                    .is_some_and(|error| error.code == ErrorCode::NeverSettles) =>
        {
            Status::Cancelled
        }
        Some(report) => report.status,
        None if task.status == super::TaskStatus::Cancelled => Status::Cancelled,
        None => return,
    };
    if task.language != runs::run::Language::Python
        && CleanupSyntax::of(task.code.as_deref().unwrap_or_default()).is_skipped_by(status)
    {
        task.progress.warnings.push(warning);
    }
}

fn session_moved_on_warning(heap: HeapId) -> String {
    format!(
        "the session changed while this task waited, so the task's variables and files are not in it; they are in heap \
         {heap}, which a run can name as `heap`"
    )
}

/// The id of one wait for a signal. It is unique within its task, even across restarts of the task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuestionId {
    pub(super) index: u64,
    pub(super) call: u32,
}

/// The text is not a valid question id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid question id: pass the id exactly as the task shows it, such as q57-3")]
pub struct MalformedQuestionId;

impl QuestionId {
    /// Returns the id of a wait.
    pub fn of(ask: &TaskAsk) -> Self {
        Self {
            index: ask.index,
            call: ask.call,
        }
    }
}

impl fmt::Display for QuestionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "q{}-{}", self.index, self.call)
    }
}

impl FromStr for QuestionId {
    type Err = MalformedQuestionId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = || {
            let (index, call) = text.strip_prefix('q')?.split_once('-')?;
            Some(Self {
                index: index.parse().ok()?,
                call: call.parse().ok().filter(|it| *it > 0)?,
            })
        };
        parsed().ok_or(MalformedQuestionId)
    }
}
