//! Notices that a timeout has made the code go on without a response, although it has not aborted the request.

use std::time::Duration;

use super::{RepeatTracker, TrackedCall};

/// A worker reports that it is idle after 20 ms. A frame that is younger than this has crossed that report, and wakes it.
const IDLE_AFTER_MIN: Duration = Duration::from_millis(15);

impl RepeatTracker {
    /// Records that the worker has reported that it is idle.
    pub fn note_idle(&mut self) {
        self.is_idle = self.is_quiet();
    }

    fn is_quiet(&self) -> bool {
        self.last_frame
            .is_none_or(|sent| sent.elapsed() >= IDLE_AFTER_MIN)
    }

    /// Records that a durable program pauses for a step.
    pub fn note_pause(&mut self, now_ms: u64) {
        self.quiet_pause_ms = self.is_quiet().then_some(now_ms);
    }

    /// Records when the next timer of the paused program is due. A timeout can pass during a slow step, so that the
    /// worker never reports that it is idle.
    pub fn note_next_timer(&mut self, due_ms: Option<u64>) {
        if let Some((paused_ms, due_ms)) = self.quiet_pause_ms.take().zip(due_ms) {
            self.is_idle |=
                Duration::from_millis(due_ms.saturating_sub(paused_ms)) >= IDLE_AFTER_MIN;
        }
    }

    /// Records that the code makes a call of any kind. A timeout that only races a request leaves it in flight, and
    /// is visible only because the code continues although nothing has arrived.
    pub fn note_call(&mut self) {
        if std::mem::take(&mut self.is_idle) {
            for call in self.open.values_mut() {
                call.is_overdue = call.is_in_flight() && !call.is_concurrent;
            }
        }
    }

    /// Records the worker's report that nothing waits for a call any more.
    ///
    /// While the call is in flight, the code may wait for it again, so the worker repeats its report for the response.
    pub fn note_abandoned(&mut self, id: u32) {
        if let Some(call) = self.open.get_mut(&id) {
            call.is_abandoned = call.is_in_flight() && !call.is_concurrent;
            if call.mark_late() {
                self.end(id, true);
            }
        } else if let Some(position) = self.answered.iter().position(|(known, _)| *known == id)
            && self.answered[position].1.mark_late()
            && let Some((_, call)) = self.answered.remove(position)
        {
            self.add_lost(call.sending);
        }
    }
}

impl TrackedCall {
    /// Returns whether the response, which the code has missed, makes a retry a repeat. After an error status it does not.
    fn mark_late(&mut self) -> bool {
        let is_settled = self.is_concurrent || self.is_repeated;
        self.sending.is_late = !is_settled && self.status.is_some_and(|status| status < 400);
        self.sending.is_late
    }
}
