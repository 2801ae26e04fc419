//! Saves a program's pending calls in a step and restores them from one.

use std::sync::Arc;

use cluster::proto::{TaskCall, TaskStep};
use cluster::state::CONNECTIONS_CALL;
use common::util::clock::now_ms;
use egress::{CallRecord, Effect};
use worker_protocol::to_worker::Frame;
use worker_protocol::{BodyChunk, Pause};

use super::{PendingCallEntry, PendingCallTable};
use crate::run::program::signal_request;
use crate::run::program::step::{
    LOSSES_MAX, OpenCall, Stage, Step, complete_answer, connection_lost,
};

impl PendingCallTable {
    /// Whether only signal waits, client calls, calls that await approval and idle TCP connections are pending, and
    /// nothing is left to deliver.
    pub fn is_idle(&self) -> bool {
        self.has_only_waits() && !self.connections.awaits_answer()
    }

    /// Like [`Self::is_idle`], but a connection may wait for an answer.
    pub fn has_only_waits(&self) -> bool {
        self.held.is_empty()
            && (!self.is_cancel_wanted || self.has_claimed_calls)
            && self.open.values().all(|entry| {
                entry.call.stage == Stage::Signal
                    || entry.call.client.is_some()
                    || entry.awaits_approval()
                    || (entry.call.is_tcp()
                        && entry.call.stage == Stage::Live { is_answered: true })
            })
    }

    /// An answer has not been handed to the code yet.
    pub fn holds_answers(&self) -> bool {
        let mut frames = self.held.iter();
        frames.any(|(_, frame)| matches!(frame, Frame::Answer(_)))
    }

    /// Whether another node could resume the program without losing a call.
    pub fn may_move(&self) -> bool {
        self.sent().next().is_none() && !self.has_open_stream() && !self.connections.awaits_answer()
    }

    /// Marks the calls to send once the upcoming step is committed. Returns their ids for [`PendingCallTable::send`].
    pub fn release(&mut self) -> Vec<u32> {
        let at_ms = now_ms();
        let capacity = self.sent_max().saturating_sub(self.sent().count());
        let is_cancelling = self.is_cancelling();
        let mut due = self
            .open
            .values_mut()
            .filter(|entry| entry.call.stage == Stage::Due && !entry.is_held)
            .filter(|entry| !is_cancelling || entry.call.outlasts_cancellation)
            .filter(|entry| !entry.awaits_approval() && entry.call.client.is_none());
        let released = due
            .by_ref()
            .take(capacity)
            .map(|PendingCallEntry { call, .. }| {
                let effect = self.call_factory.effect(call.operation, &call.request);
                let key = effect.and_then(|effect| self.repeats.key_for(call.id, &effect, at_ms));
                self.repeats.mark_sent(call.id, at_ms, key.clone());
                call.stage = if call.is_connection() {
                    Stage::Live { is_answered: false }
                } else {
                    Stage::Sent { at_ms, key }
                };
                call.id
            });
        let released = released.collect();
        self.has_deferred = due.next().is_some();
        released
    }

    /// Sends the released calls. Their step must already be committed.
    pub fn send(&mut self, released: &[u32]) {
        for id in released {
            self.start_call(*id, self.open[id].call.is_connection());
        }
    }

    /// Returns the state to store in the step's commit.
    pub fn to_step(&self) -> Step {
        Step {
            task: self.inbox.task.id.clone(),
            fence: self.inbox.task.fence.0,
            open: self.calls().cloned().collect(),
            is_cancelled: self.is_cancelled,
            cancellation_guard: self.cancellation_guard.clone(),
            abandoned: self.abandoned.clone(),
            repeats: self.repeats.to_stored(),
            ..Step::default()
        }
    }

    /// Builds the command that tells the cluster what the program is waiting for.
    pub fn to_task_step(&self, inbox_version: u64) -> TaskStep {
        let signals = self.calls().filter(|call| call.stage == Stage::Signal);
        let sent = self.sent().map(|call| TaskCall {
            call: call.id,
            what: call.what.clone(),
        });
        let abandoned = self.abandoned.iter().map(|what| TaskCall {
            call: 0,
            what: what.clone(),
        });
        let connections = self.connections_in_doubt.iter().map(|what| TaskCall {
            call: CONNECTIONS_CALL,
            what: what.clone(),
        });
        TaskStep {
            id: self.inbox.task.id.clone(),
            fence: self.inbox.task.fence.0,
            asks: signals
                .flat_map(|call| signal_request::read(call.id, &call.request))
                .collect(),
            unread: self
                .calls()
                .filter(|call| !matches!(call.stage, Stage::Live { .. }))
                .map(|call| call.id)
                .chain(self.connections_in_doubt.first().map(|_| CONNECTIONS_CALL))
                .collect(),
            under_way: sent.chain(abandoned).chain(connections).collect(),
            approvals: self.to_task_approvals(),
            client_calls: self.calls().filter_map(OpenCall::to_client_call).collect(),
            news_seen: inbox_version,
            secrets: self.secrets.iter().cloned().collect(),
            losses_max: LOSSES_MAX,
            ..TaskStep::default()
        }
    }

    /// Takes the records of the calls that finished in this slice. With `all`, includes the pending calls too.
    pub fn take_records(&mut self, all: bool) -> Vec<CallRecord> {
        let open = self
            .open
            .values()
            .filter(|_| all)
            .map(|entry| Arc::clone(&entry.call_log));
        self.ended
            .drain(..)
            .chain(open)
            .flat_map(|log| log.records())
            .collect()
    }

    /// Restores the pending calls of a step. If the step belongs to another task, its sent calls count as unsent.
    pub fn load(&mut self, step: &Step) {
        let is_own = step.task == self.inbox.task.id;
        if is_own {
            (self.is_cancelled, self.abandoned) = (step.is_cancelled, step.abandoned.clone());
            self.cancellation_guard = step.cancellation_guard.clone();
            self.repeats = step.repeats.clone();
            self.repeats.note_idle();
            self.has_step = true;
        }
        let mut needs_step = !is_own;
        for mut call in step.open.iter().cloned() {
            if !is_own {
                self.classify_client_call(&mut call);
            }
            // The egress rules may have changed since the step was taken.
            let effect = self.call_factory.effect(call.operation, &call.request);
            match (&call.stage, effect) {
                (
                    Stage::Safe,
                    Some(Effect {
                        is_allowed: true,
                        what,
                        ..
                    }),
                ) => (call.stage, call.what) = (Stage::Due, what),
                (Stage::Sent { .. }, _) if !is_own => call.stage = Stage::Due,
                _ => {}
            }
            needs_step |= self.restore_approval_request(&mut call, is_own);
            needs_step |= call.stage == Stage::Due && call.approval.is_none();
            self.put(call);
        }
        for call in &step.open {
            self.hold_repeat(call.id);
        }
        if needs_step {
            self.deliver_at(0, Frame::Pause(Pause {}));
        }
    }

    /// Resumes the restored calls: repeats safe ones and fails interrupted streams. Sent calls are left to recovery.
    pub fn resume(&mut self) {
        let stages: Vec<_> = self
            .calls()
            .map(|call| (call.id, call.stage.clone(), call.is_tcp()))
            .collect();
        for (id, stage, is_tcp) in stages {
            match stage {
                Stage::Safe => self.start_call(id, is_tcp),
                // The heap has seen nothing of this connection yet, so it can open as a new one.
                Stage::Live { is_answered: false } if is_tcp => self.start_call(id, true),
                Stage::Live { is_answered: false } => self.deliver_at(
                    0,
                    Frame::Answer(complete_answer(id, &connection_lost(), Vec::new())),
                ),
                Stage::Live { is_answered: true } => {
                    self.deliver_at(
                        0,
                        Frame::Piece(BodyChunk {
                            id,
                            end: Some(connection_lost().to_string()),
                            ..BodyChunk::default()
                        }),
                    );
                }
                Stage::Due | Stage::Sent { .. } | Stage::Offered { .. } | Stage::Signal => {}
            }
        }
    }
}
