//! Applies the rules for repeats in a run that takes no steps. Such a run cannot wait for a person.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use common::util::clock::now_ms;
use common::warnings::Warnings;
use worker_protocol::to_worker::Frame;
use worker_protocol::{BodyChunk, Call, Close};

use super::{CallIdempotencyKey, RepeatTracker};
use crate::calls::BODY_BYTES_MAX;
use crate::net::OutgoingRequest;
use crate::{CallContext, CallInput, CallLogEntry, CallShape, Effect, Failure};

/// The [`RepeatTracker`] of one run, which its concurrent calls share.
#[derive(Debug, Default)]
pub struct RunRepeats(Mutex<Option<Box<State>>>);

/// Whether a call may be sent.
pub(crate) enum Clearance {
    /// With the idempotency key that the node adds.
    Send(Option<CallIdempotencyKey>),
    Refuse(Failure),
    /// The call may be a repeat, which only its streamed body can tell. See [`RunRepeats::clear_upload`].
    NeedsBody,
}

#[derive(Debug, Default)]
struct State {
    tracker: RepeatTracker,
    uploads: HashMap<u32, Upload>,
}

/// A call whose body is streamed, and is not yet known well enough to identify it.
#[derive(Debug)]
struct Upload {
    /// Has the start of the body, up to the size of the largest body that is not streamed.
    call: Call,
    effect: Effect,
    key: Option<CallIdempotencyKey>,
    /// With a declared length, the host can act on a body before the code has ended it.
    identifying_bytes: usize,
    is_identified: bool,
    /// Whether nothing is sent until the call is identified.
    is_held: bool,
}

impl State {
    fn judge(
        &mut self,
        call: &Call,
        effect: &Effect,
    ) -> Result<Option<CallIdempotencyKey>, Failure> {
        let now_ms = now_ms();
        self.tracker.begin(call, effect, now_ms);
        match self.tracker.objection(call.id, effect, now_ms) {
            Some(objection) => Err(objection.failure),
            None => Ok(self.tracker.key_for(call.id, effect, now_ms)),
        }
    }

    /// Starts to track an upload that is already on its way.
    fn track_upload(&mut self, id: u32) {
        if let Some(upload) = self.uploads.remove(&id).filter(|upload| !upload.is_held) {
            self.tracker
                .begin_original(&upload.call, &upload.effect, now_ms());
            self.tracker.mark_sent(id, now_ms(), upload.key);
        }
    }
}

impl RunRepeats {
    /// `None` until the run's first call with side effects.
    fn state(&self) -> MutexGuard<'_, Option<Box<State>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(&self, call: &Call, context: &CallContext) -> Clearance {
        if let Some(state) = &mut *self.state() {
            state.tracker.note_call();
        }
        if CallShape::of(call.operation) != CallShape::Request {
            return Clearance::Send(None);
        }
        let effect = context
            .operations
            .get(call.operation)
            .effect(&context.policy, &call.request);
        let mut state = self.state();
        let Some(effect) = effect.filter(|effect| effect.is_allowed) else {
            if let Some(state) = &mut *state {
                state.tracker.follow_redirect(call.id, &call.request);
            }
            return Clearance::Send(None);
        };
        let state = state.get_or_insert_default();
        if !call.sends_pieces {
            return state
                .judge(call, &effect)
                .map_or_else(Clearance::Refuse, Clearance::Send);
        }
        let length = OutgoingRequest::read(&call.request)
            .ok()
            .and_then(|request| request.length);
        let is_held = state.tracker.has_doubt_about(&effect.what);
        let key = CallIdempotencyKey::of(&effect, now_ms());
        let upload = Upload {
            call: call.clone(),
            effect,
            key: key.clone(),
            identifying_bytes: length.unwrap_or(u64::MAX).min(BODY_BYTES_MAX as u64) as usize,
            is_identified: false,
            is_held,
        };
        state.uploads.insert(call.id, upload);
        match is_held {
            true => Clearance::NeedsBody,
            false => Clearance::Send(key),
        }
    }

    /// Reads ahead in the body of a held upload until it is identified. Returns the idempotency key to add.
    ///
    /// # Errors
    /// The call is a forbidden repeat, or its body has failed.
    pub(crate) async fn clear_upload(
        &self,
        id: u32,
        body: &mut CallInput,
    ) -> Result<Option<CallIdempotencyKey>, Failure> {
        loop {
            body.read_ahead().await?;
            if let Some(state) = &mut *self.state()
                && state.uploads.get(&id).is_some_and(|it| it.is_identified)
                && let Some(upload) = state.uploads.remove(&id)
            {
                return state.judge(&upload.call, &upload.effect);
            }
        }
    }

    pub(crate) fn mark_sent(&self, id: u32, key: Option<CallIdempotencyKey>) {
        if let Some(state) = &mut *self.state() {
            state.tracker.mark_sent(id, now_ms(), key);
        }
    }

    pub(crate) fn add_request_chunk(&self, chunk: &BodyChunk) {
        let Some(state) = &mut *self.state() else {
            return;
        };
        let Some(upload) = state.uploads.get_mut(&chunk.id) else {
            return;
        };
        let body = upload.call.body.get_or_insert_default();
        body.extend(chunk.bytes.iter().take(BODY_BYTES_MAX - body.len()));
        upload.is_identified |= chunk.end.is_some() || body.len() >= upload.identifying_bytes;
        if upload.is_identified && !upload.is_held {
            state.track_upload(chunk.id);
        }
    }

    pub(crate) fn observe(&self, frame: &Frame) {
        let Some(state) = &mut *self.state() else {
            return;
        };
        if let Frame::Answer(answer) = frame {
            state.track_upload(answer.id);
        }
        state.tracker.observe(frame);
    }

    /// `entry` is the call's entry in the log, unless the call has ended.
    pub(crate) fn close(&self, close: &Close, entry: Option<&CallLogEntry>) {
        if let Some(state) = &mut *self.state() {
            state.uploads.remove(&close.id);
            let withdraw = || entry.is_some_and(CallLogEntry::withdraw);
            state.tracker.close(close, withdraw);
        }
    }

    /// See [`RepeatTracker::note_idle`].
    pub fn note_idle(&self) {
        if let Some(state) = &mut *self.state() {
            state.tracker.note_idle();
        }
    }

    /// See [`RepeatTracker::note_abandoned`].
    pub fn note_abandoned(&self, id: u32) {
        if let Some(state) = &mut *self.state() {
            state.tracker.note_abandoned(id);
        }
    }

    /// Ends the tracking, and adds its warnings to the run's.
    pub fn end(&self, warnings: &Warnings) {
        if let Some(state) = self.state().take() {
            state.tracker.warn(warnings);
        }
    }
}
