//! The program state that a commit stores beside the heap. This is a stored format: serialized names must not change.

use std::sync::Arc;

use cluster::proto::{TaskRecord, TaskState};
use common::warnings::Warnings;
use egress::{CallIdempotencyKey, CallShape, Failure, FailureCode, RepeatTracker};
use prost::Message as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sessions::allowlists::Allowlists;
use sessions::{HeapId, SessionId};
use worker_protocol::{Answer, BodyChunk, Call, Operation};

use super::cancellation::CancellationGuard;
use super::pending_calls::{ApprovalRequest, ClientRequest};
use crate::client_tools::CallResult;
use crate::workspace::Base64;

/// Maximum number of times that a task may lose its node without taking a step before it is abandoned.
pub const LOSSES_MAX: u32 = 16;

/// The starting point and options of a durable program.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ProgramStart {
    /// The step to resume from, which may belong to another task. `None` starts from the source code.
    pub step: Option<HeapId>,
    /// Whether the final heap is retained, which is the case if the program started in a session or heap.
    pub is_end_kept: bool,
    /// The host allowlists inherited from the session. A host must be allowed by every list.
    pub allow_net: Vec<Vec<String>>,
    /// The tool allowlists inherited from the session.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow_tools: Vec<Vec<String>>,
    /// Whether the program waits for timers in its process, because an earlier step was too large to commit.
    pub stays: bool,
    /// The id of the session in which a resumed program started. The program keeps that session's MCP servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_id: Option<SessionId>,
    /// The name by which the task targets that session. It is only shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_name: Option<String>,
    /// Whether the other runs of the session wait while the program runs or waits for short timers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub holds_session: bool,
}

impl ProgramStart {
    /// The restrictions that the program has inherited.
    pub fn allowlists(&self) -> Allowlists {
        Allowlists {
            net: self.allow_net.clone(),
            tools: self.allow_tools.clone(),
        }
    }
}

/// A checkpoint: the state of a program at the end of a slice.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Step {
    /// The id of the task that took the step.
    pub task: String,
    /// The task's fence when the step was taken.
    pub fence: u64,
    /// The 1-based step number.
    pub number: u64,
    /// Whether the program finished with this step.
    pub is_last: bool,
    /// When the next timer is due, in milliseconds since the Unix epoch.
    pub timer_ms: Option<u64>,
    /// Bytes of output that the execution had printed when it took the step.
    pub printed_bytes: u64,
    /// The console level of the line that the output leaves unfinished.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) line_level: Option<i32>,
    /// The latest earlier step with output or calls.
    #[serde(rename = "told_before")]
    pub(super) last_output_step: Option<HeapId>,
    pub(super) open: Vec<OpenCall>,
    /// Whether the program has been notified of its cancellation.
    pub(super) is_cancelled: bool,
    pub(super) cancellation_guard: CancellationGuard,
    /// Descriptions of the calls whose outcome was still unknown at cancellation.
    pub(super) abandoned: Vec<String>,
    /// Open signal calls that take no signal, because their waits have lost a race or were aborted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) withdrawn_signals: Vec<u32>,
    /// The early signals that did not fit their schemas, up to this step.
    #[serde(skip_serializing_if = "DiscardedSignals::is_empty")]
    pub discarded_signals: DiscardedSignals,
    /// The requests whose responses were lost, and their repeats.
    #[serde(skip_serializing_if = "RepeatTracker::is_empty")]
    pub repeats: RepeatTracker,
    /// The run's warnings up to this step, as [`Warnings::to_stored`] returns them.
    #[serde(rename = "connection_warnings", skip_serializing_if = "Vec::is_empty")]
    pub(super) warnings: Vec<String>,
    /// See `SessionHold.until_ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) hold_until_ms: Option<u64>,
}

/// The signals of a task that were accepted and later discarded.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DiscardedSignals {
    count: u64,
    /// A warning for each of the most recently discarded signals.
    latest: Vec<String>,
}

impl DiscardedSignals {
    const LATEST_MAX: usize = 5;

    fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn push(&mut self, warning: String) {
        self.count += 1;
        self.latest.push(warning);
        if self.latest.len() > Self::LATEST_MAX {
            self.latest.remove(0);
        }
    }

    /// The warnings for the task, the oldest first.
    pub fn warnings(&self) -> Vec<String> {
        let earlier = self.count.saturating_sub(self.latest.len() as u64);
        let summary = (earlier > 0).then(|| {
            format!("earlier signals that were discarded because they do not fit their schemas: {earlier}")
        });
        summary.into_iter().chain(self.latest.clone()).collect()
    }
}

impl Step {
    /// The warnings of a task that has got as far as this step.
    pub fn all_warnings(&self) -> Vec<String> {
        let warnings = Warnings::default();
        warnings.extend(self.warnings.iter().cloned());
        self.repeats.warn(&warnings);
        let mut all = self.discarded_signals.warnings();
        warnings.append_to(&mut all);
        all
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.open.iter().map(OpenCall::bytes).sum()
    }

    /// The arguments of a call that needs approval, as JSON.
    pub fn approval_arguments(&self, call: u32) -> Option<Arc<str>> {
        let call = self.open.iter().find(|open| open.id == call)?;
        Some(Arc::clone(&call.approval.as_ref()?.arguments))
    }

    /// The arguments of a call to a client's tool, as JSON.
    pub fn client_arguments(&self, call: u32) -> Option<String> {
        self.open
            .iter()
            .find(|open| open.id == call)?
            .client_arguments()
    }

    /// Human-readable descriptions of what the program is waiting for.
    pub fn waits_for(&self) -> Vec<String> {
        let described = self.open.iter().filter(|open| !open.what.is_empty());
        let described = described.filter(|open| !self.withdrawn_signals.contains(&open.id));
        described.map(|open| open.what.clone()).collect()
    }
}

/// A call whose response the program has not fully received.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct OpenCall {
    pub id: u32,
    pub operation: i32,
    pub request: String,
    pub body: Option<Base64>,
    /// A human-readable description. Empty for a safe call.
    pub what: String,
    pub stage: Stage,
    /// Set if each sending of the call needs a person's approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<ApprovalRequest>,
    /// Set if a client runs the call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<ClientRequest>,
    /// Whether the call may be sent although the task is cancelled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outlasts_cancellation: bool,
}

/// The state of a call, which determines what happens to it if the node is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stage {
    /// The call has no side effects and is simply repeated.
    Safe,
    /// The call has not been sent. It is sent after the next step, once it has any approval that it needs.
    Due,
    /// The call may have been sent.
    Sent {
        at_ms: u64,
        key: Option<CallIdempotencyKey>,
    },
    /// The call is offered to clients. The cluster tracks its claim.
    Offered { at_ms: u64 },
    /// The request or response body is being streamed, so the call fails.
    Live { is_answered: bool },
    /// The call is a wait for a signal, which the cluster tracks.
    Signal,
}

impl OpenCall {
    /// Whether the call is a connection, which cannot move to another node.
    pub fn is_connection(&self) -> bool {
        CallShape::of(self.operation) == CallShape::Connection
    }

    /// Whether the call uses a TCP connection. The worker closes such a call at each pause, once it is answered.
    pub fn is_tcp(&self) -> bool {
        self.operation == Operation::Tcp as i32
    }

    /// Builds the call to send, adding the idempotency key unless the code has set that header itself.
    pub fn call(&self) -> Call {
        let request = match &self.stage {
            Stage::Sent { key: Some(key), .. } => key.add_to(&self.request),
            _ => self.request.clone(),
        };
        Call {
            id: self.id,
            operation: self.operation,
            request,
            body: self.body.as_ref().map(|body| body.0.to_vec()),
            sends_pieces: false,
            ..Call::default()
        }
    }

    pub fn bytes(&self) -> usize {
        self.request.len() + self.body.as_ref().map_or(0, |body| body.0.len())
    }
}

/// Builds a complete answer, which no further chunks follow.
pub(super) fn complete_answer(id: u32, reply: &Value, bytes: Vec<u8>) -> Answer {
    let end = Some("{}".to_owned());
    Answer {
        id,
        reply: reply.to_string(),
        piece: Some(BodyChunk {
            id,
            bytes,
            end,
            is_text: false,
            ..BodyChunk::default()
        }),
    }
}

/// Whether a task's session has not adopted its final state, because the task was cancelled or the session has moved on.
pub fn is_state_discarded(task: &TaskRecord) -> bool {
    let program = task.program.as_ref();
    task.state() == TaskState::Cancelled || program.is_some_and(|program| program.session_moved_on)
}

/// Encodes a client's result as the content of an inbox message.
pub fn client_answer(id: u32, tool: &str, result: CallResult) -> Vec<u8> {
    let answer = match result.rejection(tool) {
        Some(failure) => failed_answer(id, failure.code, failure.message),
        None => complete_answer(id, &json!({"has_body": true}), result.0),
    };
    answer.encode_to_vec()
}

/// Builds the answer for a failed call.
pub(super) fn failed_answer(id: u32, code: FailureCode, message: impl Into<String>) -> Answer {
    complete_answer(
        id,
        &json!({ "error": Failure::new(code, message) }),
        Vec::new(),
    )
}

/// The error for a stream that was in progress when its node was lost.
pub(super) fn connection_lost() -> Value {
    json!({ "error": Failure::new(FailureCode::ConnectionLost, "the connection was lost because its node stopped; the request may have taken effect") })
}
