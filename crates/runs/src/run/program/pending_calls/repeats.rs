//! Applies the rules for repeats when the code sends a request again whose outcome is unknown.

use common::config::OnUnknown;
use common::util::clock::now_ms;
use egress::Objection;
use worker_protocol::Call;
use worker_protocol::to_worker::Frame;

use super::PendingCallTable;
use super::secrets::Relocation;
use crate::run::program::step::{Stage, failed_answer};

impl PendingCallTable {
    /// Starts tracking a call whose body is complete. Returns whether its rule keeps it from being sent.
    pub(super) fn hold_repeat(&mut self, id: u32) -> bool {
        let call = &self.open[&id].call;
        match call.stage {
            Stage::Due | Stage::Sent { .. } => {}
            Stage::Safe => {
                self.repeats.follow_redirect(id, &call.request);
                return false;
            }
            _ => return false,
        }
        let Some(effect) = self.call_factory.effect(call.operation, &call.request) else {
            return false;
        };
        // The node's own idempotency key is not part of the code's request.
        self.repeats.begin(
            &Call {
                request: call.request.clone(),
                ..call.call()
            },
            &effect,
            now_ms(),
        );
        let needs_approval = call.approval.is_some();
        if needs_approval || effect.on_unknown() == OnUnknown::Again {
            self.repeats.authorize(id);
        }
        if let Stage::Sent { at_ms, key } = &call.stage {
            self.repeats.mark_sent(id, *at_ms, key.clone());
            return false;
        }
        let Some(lost) = self.repeats.repeated_by(id, now_ms()) else {
            return false;
        };
        // Recovery cannot stand in for a client, and an open stream keeps the program from being suspended.
        let can_ask = call.client.is_none() && !lost.is_in_flight && !self.has_open_stream();
        if needs_approval {
            // Otherwise the call's own approval decides.
            if can_ask {
                self.hold_for_decision(id);
            }
            return can_ask;
        }
        match self.repeats.objection(id, &effect, now_ms()) {
            None => return false,
            Some(objection) if objection.may_ask && can_ask => self.hold_for_decision(id),
            Some(Objection { failure, .. }) => {
                self.open.entry(id).and_modify(|entry| entry.is_held = true);
                let refusal = failed_answer(id, failure.code, failure.message);
                self.deliver(Frame::Answer(refusal));
            }
        }
        true
    }

    /// A person decides in recovery, which runs only before a program resumes. So the program leaves its node.
    fn hold_for_decision(&mut self, id: u32) {
        self.repeats.authorize(id);
        self.open.entry(id).and_modify(|entry| {
            entry.is_held = true;
            entry.needs_recovery = true;
        });
        self.moves = Relocation::Wanted;
        self.deliver_due_control();
    }

    /// Lets each repeat that needs a decision take the place of its lost request, for the step that leaves the node.
    pub fn hand_repeats_to_recovery(&mut self) {
        for (id, entry) in self
            .open
            .iter_mut()
            .filter(|(_, entry)| entry.needs_recovery)
        {
            if let Some(lost) = self.repeats.repeated_by(*id, now_ms()) {
                entry.call.stage = Stage::Sent {
                    at_ms: lost.sent_ms,
                    key: lost.key,
                };
            }
        }
    }
}
