//! JSON types for a task's timeline.

use common::util::duration;
use runs::run::program::timeline::{TimelineEvent, TimelineEventKind, TimelineEventState};
use serde::{Deserialize, Serialize};
use tasks::TimelinePage;
use utoipa::ToSchema;

use super::rfc3339;

/// A page of a task's timeline.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct TimelineBody {
    /// The events, ordered by their start.
    pub events: Vec<TimelineEventBody>,
    /// Pass as `cursor` to get earlier events; omitted on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// One thing that a task did or waited for.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TimelineEventBody {
    /// Unique within the timeline.
    pub id: String,
    /// The kind of event.
    pub kind: TimelineEventKind,
    /// Whether and how it has ended.
    pub state: TimelineEventState,
    /// One line for people, such as `Approved by ops`. The wording may change.
    pub summary: String,
    /// The method and URL without its query, the tool, the question, the signal's name or the new node; cut at 200
    /// bytes.
    pub subject: String,
    /// Start time (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub started_at: String,
    /// When it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub ended_at: Option<String>,
    /// When a sleep is due or a signal times out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub until: Option<String>,
    /// The line in the task's code, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// The first step that was taken during the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<u64>,
    /// The HTTP status of the response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The signal's value as JSON, the approver's reason, the error or the previous node; cut like `subject`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The approver; omitted without authentication.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub decided_by: String,
    /// The call was sent and may have side effects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub side_effect: bool,
    /// The call's response was lost with a node or a client, or the approval or question is about such a call.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_doubt: bool,
    /// The call was in doubt, and was resolved by sending it again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeated: bool,
}

impl From<TimelinePage> for TimelineBody {
    fn from(page: TimelinePage) -> Self {
        Self {
            events: page.events.into_iter().map(Into::into).collect(),
            next_cursor: page.next.map(|step| step.to_string()),
        }
    }
}

impl From<TimelineEvent> for TimelineEventBody {
    fn from(event: TimelineEvent) -> Self {
        Self {
            summary: summary(&event),
            id: event.id,
            kind: event.kind,
            state: event.state,
            subject: event.subject,
            started_at: rfc3339(event.started_ms),
            ended_at: event.ended_ms.map(rfc3339),
            until: event.until_ms.map(rfc3339),
            line: event.line,
            step: event.step,
            status: event.status,
            detail: event.detail,
            decided_by: event.decided_by,
            side_effect: event.side_effect,
            in_doubt: event.in_doubt,
            repeated: event.repeated,
        }
    }
}

fn prefixed(prefix: &str, text: &str) -> String {
    if text.is_empty() {
        String::new()
    } else {
        format!("{prefix}{text}")
    }
}

fn summary(event: &TimelineEvent) -> String {
    use TimelineEventKind::{Approval, Attempt, Call, Move, Omitted, Question, Signal, Sleep};
    use TimelineEventState::{Failed, Succeeded, Waiting};
    let subject = &event.subject;
    let detail = prefixed(": ", &event.detail);
    let by = prefixed(" by ", &event.decided_by);
    let length = duration::rounded(event.until_ms.unwrap_or(0).saturating_sub(event.started_ms));
    match (event.kind, event.state) {
        (Call, _) => call_summary(event),
        (Sleep, Waiting) => format!("Sleeping for {length}"),
        (Sleep, Succeeded) => format!("Slept {length}"),
        (Sleep, _) => format!("Sleep of {length} ended early"),
        (Question, Waiting) => "Waiting for an answer".to_owned(),
        (Question, Succeeded) => format!("Answered{detail}"),
        (Question, _) => format!("Not answered{detail}"),
        (Signal, Waiting) => format!("Waiting for signal {subject}"),
        (Signal, Succeeded) => format!("Received signal {subject}{detail}"),
        (Signal, _) => format!("Signal {subject} not received{detail}"),
        (Approval, Waiting) if event.in_doubt => {
            "Waiting for a decision on the lost response".to_owned()
        }
        (Approval, Succeeded) if event.in_doubt => format!("Repeat approved{by}{detail}"),
        (Approval, Failed) if event.in_doubt => format!("Resolved without a repeat{by}{detail}"),
        (Approval, Waiting) => "Waiting for approval".to_owned(),
        (Approval, Succeeded) => format!("Approved{by}{detail}"),
        (Approval, Failed) => format!("Denied{by}{detail}"),
        (Approval, _) => "Approval withdrawn".to_owned(),
        (Move, _) => format!("Moved from {} to {subject}", event.detail),
        (Attempt, _) => format!("{subject} failed{detail}"),
        (Omitted, _) => subject.clone(),
    }
}

fn call_summary(event: &TimelineEvent) -> String {
    let status = event.status.map(|status| status.to_string());
    let outcome = match event.state {
        TimelineEventState::Pending => "not sent yet",
        TimelineEventState::Waiting if event.in_doubt => "in doubt",
        TimelineEventState::Waiting => "in progress",
        TimelineEventState::Succeeded => status.as_deref().unwrap_or("done"),
        TimelineEventState::Failed => event.detail.as_str(),
        TimelineEventState::Abandoned if !event.detail.is_empty() => event.detail.as_str(),
        TimelineEventState::Abandoned => "abandoned",
        TimelineEventState::Unknown => "outcome unknown",
    };
    let recovery = match (event.repeated, event.in_doubt) {
        (true, _) => " (sent again after its response was lost)",
        (_, true) => " (its response was lost)",
        _ => "",
    };
    format!("{}, {outcome}{recovery}", event.subject)
}
