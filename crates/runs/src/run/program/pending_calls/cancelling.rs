//! Tells a program of its cancellation, and refuses the side effects that are not its clean-up.

use egress::Failure;
use serde_json::{Value, json};
use worker_protocol::to_worker::Frame;
use worker_protocol::{BodyChunk, CancelNotice, Operation, Origin};

use super::PendingCallTable;
use crate::run::program::step::{OpenCall, Stage};

impl PendingCallTable {
    /// Requests cancellation. The program's waits are rejected only after all sent calls have their responses, so that
    /// it knows what to clean up.
    pub fn cancel(&mut self) {
        if !self.is_cancelling() {
            self.is_cancel_wanted = true;
            // A response may lead straight into a `finally`, so the worker must be watching by then.
            let notice = Frame::CancelNotice(CancelNotice {});
            match &self.to_code {
                Some(to_code) => {
                    let _ = to_code.send(notice);
                }
                None => self.held.insert(0, (0, notice)),
            }
        }
        self.deliver_due_control();
    }

    /// Whether the task is cancelled, even if the program has not been told yet.
    pub fn is_cancelling(&self) -> bool {
        self.is_cancel_wanted || self.is_cancelled
    }

    pub(super) fn is_cancel_due(&self) -> bool {
        self.is_cancel_wanted && self.sent().next().is_none() && !self.has_claimed_calls
    }

    /// Returns the failure of a new call that the cancellation forbids.
    pub(super) fn call_refusal(&mut self, call: &OpenCall, origin: Origin) -> Option<Failure> {
        let is_forbidden = match (&call.stage, &call.client) {
            (_, Some(client)) if client.target.is_safe => false,
            // Until the program gets the cancellation, such a call is only held back. The cancellation then rejects it.
            (Stage::Due, _) => self.is_cancelled,
            // Only a safe call has no description. A TCP connection has one, although it needs no step.
            (Stage::Safe, _) => self.is_cancelling() && !call.what.is_empty(),
            _ => false,
        };
        is_forbidden
            .then(|| self.cancellation_guard.refusal(&call.what, origin))
            .flatten()
    }

    /// Ends a connection if the cancellation forbids a message on it, and returns whether it did. Only dropping the
    /// message would leave the code waiting for an answer.
    pub(super) fn refuse_message(&mut self, message: &BodyChunk) -> bool {
        let entry = self.open.get(&message.id).filter(|_| self.is_cancelling());
        let what = entry.and_then(|entry| match Operation::try_from(entry.call.operation) {
            Ok(Operation::Tcp) if !message.is_text => self
                .connections
                .effect_of_write(&entry.call.request, &message.bytes),
            Ok(Operation::WebSocket) if message.end.is_none() => Some(entry.call.what.clone()),
            _ => None,
        });
        let refusal =
            what.and_then(|what| self.cancellation_guard.refusal(&what, message.origin()));
        let Some(failure) = refusal else {
            return false;
        };
        self.deliver(Frame::Piece(BodyChunk {
            id: message.id,
            end: Some(json!({ "error": failure }).to_string()),
            ..BodyChunk::default()
        }));
        true
    }

    /// Returns the error for a blocking call with side effects in a cancelled task, unless it is clean-up.
    pub fn blocking_refusal(&mut self, what: &str, origin: Origin) -> Option<Value> {
        if origin == Origin::Unexamined {
            return Some(json!({"code": "origin_needed"}));
        }
        let failure = self.cancellation_guard.refusal(what, origin)?;
        Some(json!({"code": "EACCES", "message": failure.message}))
    }
}
