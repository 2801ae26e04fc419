//! The events of a task's timeline. Steps and reports store them, so serialized names must not change.

mod recorder;

use cluster::proto::{ApprovalDecision, TaskApproval};
use common::util::shorten;
use egress::CallRecord;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use worker_protocol::Operation;

pub(super) use self::recorder::TimelineRecorder;
use super::history::CommittedStep;
use super::signal_request;
use super::step::{OpenCall, Stage};

/// Maximum length of each text in an event.
const TEXT_BYTES_MAX: usize = 200;

/// The kind of a timeline event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TimelineEventKind {
    /// An HTTP request, a WebSocket or a tool call.
    #[default]
    Call,
    /// A `sleep`, or a timer for which the task was suspended.
    Sleep,
    /// A `signal` with a question for a person.
    Question,
    /// A `signal` without a question.
    Signal,
    /// The wait for a decision about a call.
    Approval,
    /// The task resumed on another node.
    Move,
    /// An attempt failed or was lost.
    Attempt,
    /// A placeholder for events that are not retained.
    #[serde(other)]
    Omitted,
}

/// The state of a timeline event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TimelineEventState {
    /// The call has not been sent yet.
    Pending,
    /// In progress.
    #[default]
    Waiting,
    /// Completed, answered or approved. An HTTP request has a response, whatever its status.
    Succeeded,
    /// Failed, timed out or denied.
    Failed,
    /// The code stopped waiting, or the task ended first.
    Abandoned,
    /// The call may or may not have taken effect.
    #[serde(other)]
    Unknown,
}

/// One thing that a task did or waited for. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TimelineEvent {
    /// Unique within the timeline.
    pub id: String,
    /// The kind.
    pub kind: TimelineEventKind,
    /// The state.
    pub state: TimelineEventState,
    /// The call's target, the question, the signal's name, or the node.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The start. A call with side effects starts when it is released for sending.
    pub started_ms: u64,
    /// The end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_ms: Option<u64>,
    /// When a sleep is due or a signal times out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// The line in the task's code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// The first step that was taken during the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<u64>,
    /// The HTTP status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The answer, the approver's reason, the error, or the previous node.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The approver. Empty without authentication.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub decided_by: String,
    /// Whether the call was sent and may have side effects.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub side_effect: bool,
    /// Whether the call's response was lost, or the approval or question is about such a call.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub in_doubt: bool,
    /// Whether a call in doubt was resolved by sending it again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub repeated: bool,
}

/// The part of a timeline that one slice produced.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TimelineSegment {
    /// The name of the node that ran the slice.
    pub node: String,
    /// The task's fence during the slice.
    pub fence: u64,
    /// The events that ended in the slice. No other segment has them among its finished events.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub finished: Vec<TimelineEvent>,
    /// The events that were in progress at its end.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub open: Vec<TimelineEvent>,
}

impl TimelineSegment {
    /// The segment of a step. Nodes up to 0.3.0 store none, so theirs is approximated from the step's calls.
    pub fn of_step(step: &CommittedStep) -> Self {
        if let Some(segment) = &step.reply.timeline {
            return Self::clone(segment);
        }
        let calls = step.reply.step.iter().flat_map(|saved| &saved.open);
        Self {
            finished: TimelineEvent::of_records(&step.reply.calls, step.committed_ms),
            open: calls
                .map(|call| TimelineEvent::of_call(call, step.committed_ms))
                .collect(),
            ..Self::default()
        }
    }

    /// The line of the latest wait. Other waits take precedence over a sleep, which is often just their timeout.
    pub fn waiting_line(&self) -> Option<u32> {
        let waits = self
            .open
            .iter()
            .filter(|event| event.is_open() && event.line.is_some());
        waits
            .max_by_key(|event| (event.kind != TimelineEventKind::Sleep, event.started_ms))?
            .line
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        (self.finished.len() + self.open.len()) * (size_of::<TimelineEvent>() + TEXT_BYTES_MAX)
    }
}

/// Cuts a text to the length that an event stores.
pub fn excerpt(text: &str) -> String {
    shorten::ellipsize_bytes(text, TEXT_BYTES_MAX)
}

/// The id of the event of a call or signal.
pub fn call_event_id(call: u32) -> String {
    format!("call-{call}")
}

/// Names a call's target. It leaves out credentials, the query string and arguments, which may be secret.
fn target_of(call: &OpenCall) -> String {
    #[derive(Default, Deserialize)]
    struct Target {
        method: Option<String>,
        url: Option<String>,
        name: Option<String>,
        action: Option<String>,
        connect: Option<Address>,
    }
    #[derive(Deserialize)]
    struct Address {
        host: String,
        port: u16,
    }
    let target: Target = serde_json::from_str(&call.request).unwrap_or_default();
    if let Some(Address { host, port }) = target.connect.filter(|_| call.what.is_empty()) {
        return format!("TCP {host}:{port}");
    }
    if let Some(url) = target.url.and_then(|text| url::Url::parse(&text).ok()) {
        let method = target.method.as_deref().unwrap_or("WebSocket");
        let address = &url[url::Position::BeforeHost..url::Position::AfterPath];
        return format!("{method} {}://{address}", url.scheme());
    }
    match target.name {
        // Under the tool's own name, this would look like a call that was made before its approval.
        Some(name) if target.action.as_deref() == Some("check") => {
            format!("argument check for {name}")
        }
        Some(name) => format!("tool {name}"),
        None if call.operation == Operation::Tool as i32 => "tool search".to_owned(),
        None => call.what.clone(),
    }
}

impl TimelineEvent {
    /// Creates an event that is in progress.
    pub fn new(id: String, kind: TimelineEventKind, subject: &str, started_ms: u64) -> Self {
        Self {
            id,
            kind,
            subject: excerpt(subject),
            started_ms,
            ..Self::default()
        }
    }

    /// Creates an event without a duration.
    pub fn instant(id: String, kind: TimelineEventKind, subject: &str, time_ms: u64) -> Self {
        let mut event = Self::new(id, kind, subject, time_ms);
        event.finish(TimelineEventState::Succeeded, time_ms);
        event
    }

    fn of_call(call: &OpenCall, started_ms: u64) -> Self {
        let id = call_event_id(call.id);
        if call.stage == Stage::Signal {
            let ask = signal_request::read(call.id, &call.request).unwrap_or_default();
            let mut event = if ask.question.is_empty() {
                Self::new(id, TimelineEventKind::Signal, &ask.name, started_ms)
            } else {
                Self::new(id, TimelineEventKind::Question, &ask.question, started_ms)
            };
            event.until_ms = (ask.until_ms > 0).then_some(ask.until_ms);
            return event;
        }
        let mut event = Self::new(id, TimelineEventKind::Call, &target_of(call), started_ms);
        event.side_effect = matches!(call.stage, Stage::Sent { .. });
        if call.stage == Stage::Due {
            event.state = TimelineEventState::Pending;
        }
        event
    }

    /// Converts the entries of a call log. They have no start times, so they are placed at the end of their run.
    pub fn of_records(records: &[CallRecord], ended_ms: u64) -> Vec<Self> {
        let mut events = Vec::new();
        for (index, record) in records.iter().enumerate() {
            let mut event = Self::instant(
                format!("logged-{ended_ms}-{index}"),
                TimelineEventKind::Call,
                &format!("{} {}", record.method, record.host),
                ended_ms,
            );
            event.started_ms = ended_ms.saturating_sub(record.duration_ms);
            event.status = record.status;
            if let Some(error) = &record.error {
                event.state = TimelineEventState::Failed;
                event.detail.clone_from(error);
            }
            events.push(event);
        }
        events
    }

    /// The move of a task, if `to` is not the node of its last step. `step` is that step's number.
    pub fn of_move(from: &str, to: &str, step: u64, time_ms: u64) -> Option<Self> {
        (!from.is_empty() && from != to).then(|| Self {
            detail: from.to_owned(),
            ..Self::instant(format!("move-{step}"), TimelineEventKind::Move, to, time_ms)
        })
    }

    /// The event for an approval of this call.
    pub fn approval(&self, approval: &TaskApproval) -> Self {
        let id = format!("approval-{}-{}", approval.index, approval.call);
        let mut event = Self::new(
            id,
            TimelineEventKind::Approval,
            &self.subject,
            approval.requested_ms,
        );
        event.line = self.line;
        event.in_doubt = approval.in_doubt;
        if let Some(decision) = &approval.decision {
            event.decide(decision);
        }
        event
    }

    fn decide(&mut self, decision: &ApprovalDecision) {
        let state = if decision.approved {
            TimelineEventState::Succeeded
        } else {
            TimelineEventState::Failed
        };
        self.finish(state, decision.time_ms);
        self.decided_by.clone_from(&decision.principal);
        self.detail = excerpt(&decision.reason);
    }

    /// The event for the question whether this call in doubt has taken effect. `step` is the last step.
    pub fn outcome_question(&self, step: u64) -> Self {
        let id = format!("outcome-{step}-{}", self.id);
        let question = "Did the call whose response was lost take effect?";
        Self {
            line: self.line,
            in_doubt: true,
            ..Self::new(id, TimelineEventKind::Question, question, self.started_ms)
        }
    }

    /// Whether the event has not ended.
    pub fn is_open(&self) -> bool {
        self.ended_ms.is_none()
    }

    /// Ends the event. The time may precede the start: a signal can be sent early, and clocks differ between nodes.
    pub fn finish(&mut self, state: TimelineEventState, time_ms: u64) {
        self.state = state;
        self.ended_ms = Some(time_ms.max(self.started_ms));
    }

    /// Ends the event without an outcome, unless it has one.
    pub fn abandon(&mut self, time_ms: u64) {
        if self.state == TimelineEventState::Pending {
            self.started_ms = time_ms;
            self.detail = "not sent".to_owned();
        }
        if self.is_open() {
            let state = if self.side_effect {
                TimelineEventState::Unknown
            } else {
                TimelineEventState::Abandoned
            };
            self.finish(state, time_ms);
        }
    }

    /// Ends the event with the JSON reply that its code receives.
    pub fn answer(&mut self, reply: &str, time_ms: u64) {
        #[derive(Default, Deserialize)]
        struct Reply {
            status: Option<u16>,
            value: Option<Box<serde_json::value::RawValue>>,
            error: Option<ReplyError>,
        }
        #[derive(Deserialize)]
        struct ReplyError {
            code: Option<String>,
            name: Option<String>,
        }
        let reply: Reply = serde_json::from_str(reply).unwrap_or_default();
        self.status = reply.status;
        let Some(error) = reply.error else {
            self.detail = reply
                .value
                .map(|value| excerpt(value.get()))
                .unwrap_or_default();
            return self.finish(TimelineEventState::Succeeded, time_ms);
        };
        self.detail = excerpt(&error.code.or(error.name).unwrap_or_default());
        let state = if self.detail == egress::FailureCode::OutcomeUnknown.as_str() {
            TimelineEventState::Unknown
        } else {
            TimelineEventState::Failed
        };
        // A denied call is listed after its approval, and took no time.
        if self.state == TimelineEventState::Pending {
            self.started_ms = time_ms;
        }
        self.finish(state, time_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_format_is_stable() {
        let json = r#"{"node":"n1","fence":7,"finished":[{"id":"call-1","kind":"call","state":"succeeded","subject":"s","started_ms":1,"ended_ms":2,"until_ms":3,"line":4,"step":5,"status":200,"detail":"d","decided_by":"ops","side_effect":true,"in_doubt":true,"repeated":true}],"open":[{"id":"sleep-1","kind":"sleep","state":"waiting","started_ms":1}]}"#;
        let segment: TimelineSegment = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&segment).unwrap(), json);
        let later: TimelineEvent =
            serde_json::from_str(r#"{"kind":"new","state":"new","new":1}"#).unwrap();
        assert_eq!(later.kind, TimelineEventKind::Omitted);
    }
}
