//! Delivers frames to a program's code, or queues them between slices, and tracks their effect on its calls.

use common::util::clock::now_ms;
use supervisor::WorkerSender;
use worker_protocol::to_worker::Frame;
use worker_protocol::{Cancel, Pause, TimedFrame, ToWorker};

use super::secrets::Relocation;
use super::{OPEN_MAX, PendingCallEntry, PendingCallTable};
use crate::run::program::step::{OpenCall, Stage};

/// Maximum size of the messages included in the frame that starts a slice. The rest are sent afterwards.
const INITIAL_MESSAGES_BYTES_MAX: usize = 64 << 20;

impl PendingCallTable {
    pub fn deliver(&mut self, frame: Frame) {
        self.deliver_at(now_ms(), frame);
    }

    /// Delivers a frame with the time of its event, or queues the frame if no slice is running.
    pub fn deliver_at(&mut self, time_ms: u64, frame: Frame) {
        self.timeline.observe(&frame, time_ms);
        let Some(to_code) = self.to_code.clone() else {
            return self.held.push((time_ms, frame));
        };
        self.track_frame(&frame);
        // If the worker has died, its supervisor notices and reports that.
        let _ = to_code.send(frame);
        self.deliver_due_control();
    }

    /// Updates the call state for a frame that is about to be delivered to the code.
    fn track_frame(&mut self, frame: &Frame) {
        self.repeats.observe(frame);
        if let Frame::Answer(answer) = frame
            && let Some(entry) = self.open.get(&answer.id)
        {
            entry.log_client_answer(answer);
        }
        match frame {
            Frame::Answer(answer)
                if answer.reply.starts_with(r#"{"error""#)
                    || answer
                        .piece
                        .as_ref()
                        .is_some_and(|chunk| chunk.end.is_some()) =>
            {
                self.end(answer.id)
            }
            Frame::Answer(answer) => {
                if let Some(PendingCallEntry { call, .. }) = self.open.get_mut(&answer.id) {
                    (call.body, call.stage) = (None, Stage::Live { is_answered: true });
                    call.approval = None;
                }
            }
            Frame::Piece(chunk) if chunk.end.is_some() => self.end(chunk.id),
            Frame::Cancel(_) => (self.is_cancel_wanted, self.is_cancelled) = (false, true),
            _ => {}
        }
    }

    pub(super) fn deliver_due_control(&mut self) {
        if self.to_code.is_none() {
            return;
        }
        if self.is_cancel_due() {
            self.deliver(Frame::Cancel(Cancel {}));
        } else if self.moves == Relocation::Wanted && self.may_move() {
            self.moves = Relocation::Pausing;
            self.deliver(Frame::Pause(Pause {}));
        } else if self.has_deferred && self.sent().count() <= self.sent_max() / 2 {
            self.has_deferred = false;
            self.deliver(Frame::Pause(Pause {}));
        } else if self.has_deferred_offers && self.offered_count() <= OPEN_MAX / 2 {
            self.has_deferred_offers = false;
            self.deliver(Frame::Pause(Pause {}));
        }
    }

    /// Returns a pending call if this node is not performing it and its inbox message has not been read.
    pub fn awaiting_message(&self, id: u32) -> Option<OpenCall> {
        let open = self
            .open
            .get(&id)
            .filter(|entry| !entry.is_reported && entry.carried.is_none());
        open.map(|entry| entry.call.clone())
    }

    /// Delivers the inbox message of a call and marks it as read.
    pub fn deliver_message(&mut self, id: u32, time_ms: u64, frame: Frame) {
        self.open
            .entry(id)
            .and_modify(|entry| entry.is_reported = true);
        self.deliver_at(time_ms, frame);
    }

    /// Takes the queued frames that are sent with the start of a slice.
    pub fn take_queued_frames(&mut self) -> Vec<TimedFrame> {
        let mut bytes = 0;
        let fitting = self.held.iter().take_while(|(_, frame)| {
            bytes += frame.encoded_len();
            bytes <= INITIAL_MESSAGES_BYTES_MAX
        });
        let count = fitting.count();
        let mut mail: Vec<_> = self.held.drain(..count).collect();
        mail.iter().for_each(|(_, frame)| self.track_frame(frame));
        if self.is_cancel_due() {
            self.track_frame(&Frame::Cancel(Cancel {}));
            mail.push((0, Frame::Cancel(Cancel {})));
        }
        let mail = mail.into_iter().map(|(time_ms, frame)| TimedFrame {
            time_ms,
            word: ToWorker { frame: Some(frame) },
        });
        mail.collect()
    }

    /// Attaches the channel of a running slice and flushes the queued frames, or detaches it if given `None`.
    pub fn connect(&mut self, to_code: Option<WorkerSender>) {
        self.to_code = to_code;
        for (time_ms, frame) in std::mem::take(&mut self.held) {
            self.deliver_at(time_ms, frame);
        }
        self.deliver_due_control();
    }
}
