//! JSON types for durable programs: their steps and what they are waiting for.

use common::util::string_or_object::StringOrObject;
use egress::CallRecord;
use runs::run::program::CommittedStep;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use tasks::{ClaimState, Progress, QuestionId, WaitingClientCall};
use utoipa::ToSchema;

use super::{ApprovalBody, rfc3339};

/// What a task waits for, as of its last step.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct WaitingBody {
    /// Holds no process or node.
    pub parked: bool,
    /// The line of the code at which it waits; omitted in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// When it wakes up (RFC 3339, UTC).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub until: Option<String>,
    /// Awaited signals.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub signals: Vec<AskBody>,
    /// Calls that wait for an approver.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub approvals: Vec<ApprovalBody>,
    /// Calls that wait for a client's result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub client_calls: Vec<WaitingClientCall>,
    /// Pending calls with possible side effects: method and URL.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<String>,
    /// Why it could not resume when due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hindrance: Option<String>,
    /// The program's result is already in `report`; omitted in lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_result: bool,
    /// Set when the program has its result and waits only for a timer: explains why the task has not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

const TIMER_ONLY_NOTE: &str = "only for a timer: the result is ready, and the task ends when no timer is left. Clear a \
                            setTimeout that has lost a race, or race against sleep() instead";

/// A signal that a task waits for.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AskBody {
    /// Pass as `question` to answer only this one.
    pub id: String,
    /// Signal name.
    pub name: String,
    /// The prompt for a person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub question: Option<String>,
    /// JSON Schema for the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema: Option<Value>,
    /// When the wait times out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub until: Option<String>,
}

impl WaitingBody {
    /// Describes what an unfinished task is waiting for. Returns `None` if it is not waiting.
    pub(super) fn of(progress: &Progress, has_result: bool) -> Option<Self> {
        let signals = progress.asks.iter().map(|ask| AskBody {
            id: QuestionId::of(ask).to_string(),
            name: ask.name.clone(),
            question: Some(ask.question.clone()).filter(|it| !it.is_empty()),
            schema: serde_json::from_str(&ask.schema).ok(),
            until: (ask.until_ms > 0).then(|| rfc3339(ask.until_ms)),
        });
        let waits = progress.is_parked
            || !progress.approvals.is_empty()
            || !progress.asks.is_empty()
            || !progress.client_calls.is_empty()
            || !progress.under_way.is_empty();
        let waits_only_for_timer = progress.until_ms.is_some()
            && progress.asks.is_empty()
            && progress.client_calls.is_empty()
            && progress.approvals.is_empty()
            && progress.under_way.is_empty()
            && progress.hindrance.is_none();
        waits.then(|| Self {
            has_result,
            note: (has_result && waits_only_for_timer).then(|| format!("waits {TIMER_ONLY_NOTE}")),
            parked: progress.is_parked,
            line: progress.line,
            until: progress.until_ms.map(rfc3339),
            signals: signals.collect(),
            approvals: progress.approvals.iter().map(Into::into).collect(),
            calls: progress.under_way.clone(),
            client_calls: progress.client_calls.clone(),
            hindrance: progress.hindrance.clone(),
        })
    }

    /// Renders one human-readable line per wait. Each line continues the word "waits".
    pub fn lines(&self) -> Vec<String> {
        let signals = self.signals.iter().map(|ask| {
            let question = ask
                .question
                .as_ref()
                .map(|text| format!(", question {}: {text}", ask.id));
            let schema = ask
                .schema
                .as_ref()
                .filter(|_| ask.name != runs::run::program::OUTCOME_SIGNAL);
            let schema = schema.map(|schema| format!(" {schema}"));
            format!(
                "for signal {}{}{}",
                ask.name,
                question.unwrap_or_default(),
                schema.unwrap_or_default()
            )
        });
        let calls = self
            .calls
            .iter()
            .map(|call| format!("for the reply to {call}"));
        let client_calls = self.client_calls.iter().map(|call| {
            let awaited = match call.state {
                ClaimState::Open => "a client to claim",
                ClaimState::Claimed => "a client to answer",
                ClaimState::InDoubt => "a decision on",
            };
            format!("for {awaited} call {} to {}", call.call_id, call.tool)
        });
        let until = self.until.iter().map(|time| format!("until {time}"));
        let hindrance = self.hindrance.iter().map(|why| format!("since {why}"));
        let timer = self.note.iter().map(|_| TIMER_ONLY_NOTE.to_owned());
        let approvals = self.approvals.iter().map(ApprovalBody::line);
        let lines = signals
            .chain(approvals)
            .chain(calls)
            .chain(client_calls)
            .chain(timer)
            .chain(until);
        lines.chain(hindrance).collect()
    }
}

/// A task's steps, oldest first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct StepListBody {
    /// The steps.
    pub steps: Vec<StepBody>,
    /// Pass as `cursor` to get earlier steps. Absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// A checkpoint a task can resume from.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct StepBody {
    /// Step number, from 1.
    pub step: u64,
    /// When it was committed (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub committed_at: String,
    /// The heap at this step.
    pub heap: String,
    /// Output since the previous step.
    pub output: String,
    /// Calls completed since then.
    pub calls: Vec<CallRecord>,
    /// What it waited for: signals, calls with side effects, the next timer.
    pub waits_for: Vec<String>,
}

impl From<Vec<CommittedStep>> for StepListBody {
    fn from(taken: Vec<CommittedStep>) -> Self {
        let steps = taken.into_iter().map(|taken| {
            let step = taken.reply.step.unwrap_or_default();
            let mut waits_for = step.waits_for();
            waits_for.extend(step.timer_ms.map(rfc3339));
            StepBody {
                step: step.number,
                committed_at: rfc3339(taken.committed_ms),
                heap: taken.heap.to_string(),
                output: taken.reply.output,
                calls: taken.reply.calls,
                waits_for,
            }
        });
        let steps: Vec<_> = steps.collect();
        let next_cursor = steps
            .first()
            .filter(|first| first.step > 1)
            .map(|first| first.step.to_string());
        Self { steps, next_cursor }
    }
}

/// The source of a fork: a session name, or `{"task": …, "step": …}`.
#[derive(Clone, Debug, Serialize, JsonSchema, ToSchema)]
#[serde(untagged)]
pub enum ForkedFrom {
    /// Session name.
    Session(String),
    /// A durable program paused at a step.
    Step {
        /// The task's id.
        task: String,
        /// The step number.
        step: u64,
    },
}

impl<'de> Deserialize<'de> for ForkedFrom {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Step {
            task: String,
            step: u64,
        }
        let message = "expected a session name, or an object with `task` and `step`";
        Ok(match StringOrObject::read(deserializer, message)? {
            StringOrObject::String(name) => Self::Session(name),
            StringOrObject::Object(Step { task, step }) => Self::Step { task, step },
        })
    }
}

/// What to do when `cron` fires while the previous task is unfinished.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema, clap::ValueEnum,
)]
#[serde(rename_all = "lowercase")]
pub enum Overlap {
    /// Start another.
    Allow,
    /// Skip it.
    Skip,
}
