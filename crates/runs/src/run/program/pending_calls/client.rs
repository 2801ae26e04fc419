//! Offers a program's client calls through the task's record. No node holds such a call, so it survives their loss.

use cluster::proto::{TaskClientCall, TaskProgram};
use common::util::clock::now_ms;
use common::util::reserved_key;
use egress::{FailureCode, MayCall};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use worker_protocol::to_worker::Frame;
use worker_protocol::{Answer, Operation};

use super::secrets::Relocation;
use super::{OPEN_MAX, PendingCallEntry, PendingCallTable, PendingCalls};
use crate::client_tools::{CallTarget, is_error};
use crate::run::program::step::{OpenCall, Stage, failed_answer};

/// What a step stores about a call to a client's tool.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::run::program) struct ClientRequest {
    pub(super) target: CallTarget,
    /// Whether the call has passed validation and the limits.
    is_admitted: bool,
    /// The arguments, if validation has converted them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    converted_arguments: Option<String>,
}

impl OpenCall {
    /// Whether clients can claim the call, or have claimed it.
    pub fn is_offered(&self) -> bool {
        matches!(self.stage, Stage::Offered { .. })
    }

    /// Whether this is a client call that has not passed validation.
    pub(super) fn awaits_admission(&self) -> bool {
        self.client
            .as_ref()
            .is_some_and(|client| !client.is_admitted)
    }

    /// The arguments of a client call, as JSON.
    pub fn client_arguments(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Request<'a> {
            #[serde(default, borrow)]
            arguments: Option<&'a RawValue>,
        }
        if let Some(converted) = &self.client.as_ref()?.converted_arguments {
            return Some(reserved_key::replace(converted).into_owned());
        }
        let request = reserved_key::replace(&self.request);
        let request: Request<'_> = serde_json::from_str(&request).ok()?;
        Some(request.arguments.map_or("{}", RawValue::get).to_owned())
    }

    /// The entry for the task's record, if the call is offered.
    pub(super) fn to_client_call(&self) -> Option<TaskClientCall> {
        let client = self.client.as_ref().filter(|_| self.is_offered())?;
        Some(TaskClientCall {
            call: self.id,
            tool: client.target.tool.clone(),
            safe: client.target.is_safe,
            attempt: 1,
            ..TaskClientCall::default()
        })
    }
}

impl PendingCallEntry {
    /// Adds a client call to the call log when its answer reaches the code.
    pub(super) fn log_client_answer(&self, answer: &Answer) {
        let (Some(client), Stage::Offered { at_ms }) = (&self.call.client, &self.call.stage) else {
            return;
        };
        let entry = self.call_log.begin();
        entry.set_target("tools/call", &client.target.tool);
        entry.sent(self.call.client_arguments().map_or(0, |json| json.len()));
        match answer.piece.as_ref().filter(|body| !body.bytes.is_empty()) {
            Some(body) => {
                entry.answered(200);
                entry.received(body.bytes.len());
                if is_error(&body.bytes) {
                    entry.failed(FailureCode::ToolError);
                }
            }
            None if is_rejection(answer) => entry.failed(FailureCode::InvalidArguments),
            None => entry.failed(FailureCode::OutcomeUnknown),
        }
        entry.ended_after(now_ms().saturating_sub(*at_ms));
    }
}

/// Whether the client's validator has rejected the call's arguments.
fn is_rejection(answer: &Answer) -> bool {
    serde_json::from_str(&answer.reply)
        .is_ok_and(|reply: Value| reply["error"]["code"] == json!(FailureCode::InvalidArguments))
}

impl PendingCalls {
    /// Validates the new client calls and charges them to the owner's quota, before a step offers them.
    pub async fn admit_client_calls(&self, may_call: Option<MayCall>) {
        let validator = self.table().client_validator.clone();
        let Some(validator) = validator else {
            return;
        };
        let requests = self.table().unadmitted_requests();
        for (id, request) in requests {
            let quota = may_call.as_ref().map_or(Ok(()), |may_call| may_call());
            let admitted = match quota {
                Ok(()) => validator.admit(&request).await,
                Err(failure) => Err(failure),
            };
            let mut table = self.table();
            match admitted {
                Ok(converted) => {
                    if let Some(entry) = table.open.get_mut(&id)
                        && let Some(client) = &mut entry.call.client
                    {
                        client.is_admitted = true;
                        client.converted_arguments = converted;
                    }
                }
                Err(failure) => {
                    let answer = failed_answer(id, failure.code, failure.message);
                    table.deliver_message(id, now_ms(), Frame::Answer(answer));
                }
            }
        }
    }
}

impl PendingCallTable {
    fn unadmitted_requests(&self) -> Vec<(u32, String)> {
        let entries = self.open.values();
        entries
            .filter(|entry| entry.call.awaits_admission() && !entry.is_reported)
            .map(|entry| (entry.call.id, entry.call.request.clone()))
            .collect()
    }

    /// Marks a new call, or one from another task's step, as a client call if this task declares its tool. Even a safe
    /// one needs a step, because clients find it only in the task's record.
    pub(super) fn classify_client_call(&self, call: &mut OpenCall) {
        let validator = self.client_validator.as_ref();
        let target = validator
            .filter(|_| call.operation == i32::from(Operation::Tool))
            .and_then(|validator| validator.client_target(&call.request));
        if let Some(target) = &target {
            call.what = format!("tool {}", target.tool);
        }
        if target.is_some() || call.is_offered() {
            call.stage = Stage::Due;
        }
        call.client = target.map(|target| ClientRequest {
            target,
            is_admitted: false,
            converted_arguments: None,
        });
    }

    pub(super) fn offered_count(&self) -> usize {
        self.calls().filter(|call| call.is_offered()).count()
    }

    /// Whether any call is waiting for a client.
    pub fn awaits_client(&self) -> bool {
        self.calls().any(OpenCall::is_offered)
    }

    /// Marks the client calls that the upcoming step offers. Those beyond [`OPEN_MAX`] wait for a later step.
    pub fn offer_client_calls(&mut self) {
        let mut capacity = OPEN_MAX.saturating_sub(self.offered_count());
        self.has_deferred_offers = false;
        let is_cancelling = self.is_cancelling();
        for entry in self.open.values_mut() {
            let Some(client) = &entry.call.client else {
                continue;
            };
            let is_ready =
                entry.call.stage == Stage::Due && client.is_admitted && !entry.awaits_approval();
            if !is_ready || (is_cancelling && !entry.call.outlasts_cancellation) {
                continue;
            }
            if capacity == 0 {
                self.has_deferred_offers = true;
                break;
            }
            capacity -= 1;
            self.timeline
                .offer_call(entry.call.id, !client.target.is_safe);
            entry.call.stage = Stage::Offered { at_ms: now_ms() };
            self.repeats.mark_sent(entry.call.id, now_ms(), None);
        }
    }

    /// Reads the claims in the task's record. A program with a call in doubt leaves its node, because recovery runs
    /// only before a program resumes.
    pub fn apply_claims(&mut self, program: &TaskProgram) {
        let calls = program.client_calls.iter();
        let claimed: Vec<_> = calls
            .filter(|call| call.may_have_effects() && self.open.contains_key(&call.call))
            .collect();
        self.has_claimed_calls = !claimed.is_empty();
        let is_pinned = self
            .calls()
            .any(|call| matches!(call.stage, Stage::Live { .. }));
        if self.moves == Relocation::No
            && !is_pinned
            && claimed
                .iter()
                .any(|call| program.is_in_doubt(call, now_ms()))
        {
            self.moves = Relocation::Wanted;
            self.deliver_due_control();
        }
    }
}
