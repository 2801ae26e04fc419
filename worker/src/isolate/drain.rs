//! The event loop that runs after a run's code has been evaluated.

use worker_protocol::{Paused, Run, RunActive, RunIdle, fd, from_worker, to_worker};

use super::errors::{Failure, Thrown};
use super::run::{Evaluator, Settled};
use super::{deadline, platform};
use crate::address_space::clock;
use crate::prelude::{EndedCalls, PendingWork, Prelude, ProgramEvent};
use crate::{blocking_calls, channel};

/// The polling interval for `Atomics.waitAsync` waiters, whose deadlines V8 does not expose.
const WAITER_POLL_NS: i64 = 500_000;

/// Maximum time that `setInterval` timers alone, or unreferenced timers while a connection is open, can keep a run alive.
const INTERVALS_NS_MAX: i64 = 5_000_000_000;

/// Maximum duration of a single wait, so that a clock jump cannot cause an endless wait.
const WAIT_NS_MAX: i64 = 1_000_000_000;

/// Maximum duration of a single wait that only a frame from the node can end. Each wake-up makes the node measure the
/// process again.
const FRAME_WAIT_NS_MAX: i64 = 60_000_000_000;

/// A run that has been idle for this long notifies the node, which can then give its run slot to another run. The node
/// also measures the run's memory at that point, which costs too much for shorter waits.
const IDLE_AFTER_NS: i64 = 20_000_000;

/// A settled run that waits this long for a package's timer gets a warning.
const NOTICEABLE_DELAY_MS: f64 = 500.0;

/// The reason why the event loop stopped.
pub(super) enum DrainOutcome<'s> {
    /// The run finished with this result.
    Ended(v8::Local<'s, v8::Value>),
    /// The durable program pauses. Carries the value of its code so far, which may be a promise.
    Pauses(Paused, Option<v8::Local<'s, v8::Value>>),
}

impl<'s> Evaluator<'_, 's, '_> {
    /// Runs microtasks, platform tasks and timers until the run has nothing left to wait for, or pauses.
    pub(super) fn drain(
        &mut self,
        mut settled: Option<Settled<'s>>,
        run: &Run,
        warnings: &mut Vec<String>,
    ) -> Result<DrainOutcome<'s>, Failure<'s>> {
        let mut result = None;
        let mut intervals_end_ns = None;
        let mut has_emitted_before_exit = false;
        loop {
            self.checkpoint();
            if let Some(outcome) = self.exit_outcome() {
                return outcome.map(DrainOutcome::Ended);
            }
            if let Some(value) = self.take_uncaught() {
                if !self.is_disposing() && !self.awaits_other_cleanup() {
                    return Err(Thrown::new(value).into());
                }
                self.defer_uncaught(value);
                continue;
            }
            // A listener for unhandled rejections may have exited.
            if self.state.has_exited() {
                continue;
            }
            if self.cleanup.is_cancel_postponed && !Prelude::has_cleanup_call(self.scope) {
                self.cancel_program();
                continue;
            }
            if result.is_none() {
                let settled = settled.take().or_else(|| self.take_settled());
                if let Some(Err(thrown)) = settled {
                    if !self.is_caught_by_listener(thrown) {
                        return Err(self.take_listener_error().unwrap_or(thrown).into());
                    }
                    self.rest = None;
                    result = Some(v8::undefined(self.scope).into());
                    continue;
                }
                result = settled.and_then(Result::ok);
                if result.is_some()
                    && let Some(code) = self.rest.take()
                {
                    result = None;
                    self.evaluate(&code);
                    continue;
                }
            }
            let is_pending = self.follow_promise(&mut result)?;
            if let Some(value) = result.filter(|_| !is_pending && self.is_disposing()) {
                return Ok(DrainOutcome::Ended(value));
            }
            let mut left = self.prelude.pending(self.scope);
            if left.signal_waits {
                if Prelude::review_signals(self.scope) {
                    continue;
                }
                left = self.prelude.pending(self.scope);
            }
            let next_ms = match left.timers {
                true => self.prelude.next_timer_ms(self.scope),
                false => -1.0,
            };
            let mut wait_ns_max = if left.timers || run.program.is_some() {
                WAIT_NS_MAX
            } else {
                FRAME_WAIT_NS_MAX
            };
            let mut is_ending = false;
            if let Some(value) = result.filter(|_| !is_pending)
                && !left.waiters
                && !left.timeouts
                && !left.calls
                && !left.holds_run
                && !self.has_unfinished_function(&left)
            {
                if self
                    .prelude
                    .awaits_server(self.scope, self.is_top_level_async)
                {
                    continue;
                }
                // A disposal may be what clears an interval or closes a connection, so it precedes their grace period.
                if self.prelude.has_resources(self.scope) {
                    if self.prelude.run_before_end_hooks(self.scope) {
                        continue;
                    }
                    return Ok(DrainOutcome::Ended(value));
                }
                let mut grace_ns = 0;
                if left.intervals || (left.holds_loop && left.timers) {
                    let end_ns =
                        *intervals_end_ns.get_or_insert_with(|| self.intervals_end_ns(run));
                    grace_ns = end_ns - clock::monotonic_ns();
                }
                if grace_ns <= 0 || (!left.intervals && next_ms * 1e6 > grace_ns as f64) {
                    if self.prelude.run_before_end_hooks(self.scope) {
                        continue;
                    }
                    if left.intervals {
                        self.end_intervals(warnings);
                    } else if self.emit_before_exit(&mut has_emitted_before_exit) {
                        continue;
                    }
                    return Ok(DrainOutcome::Ended(value));
                }
                is_ending = true;
                wait_ns_max = wait_ns_max.min(grace_ns);
            }
            if result.is_some()
                && !is_pending
                && left.timeouts
                && !left.calls
                && next_ms >= NOTICEABLE_DELAY_MS
            {
                Prelude::review_package_timers(self.scope);
            }
            let hears = left.calls || left.listeners || left.signals;
            let wait_ns = match (next_ms >= 0.0, left.waiters) {
                (true, true) => WAITER_POLL_NS.min((next_ms * 1e6) as i64),
                (true, false) => (next_ms * 1e6) as i64,
                (false, true) => WAITER_POLL_NS,
                (false, false) if hears => wait_ns_max,
                (false, false) if left.holds_run => {
                    Prelude::report_stall(self.scope);
                    continue;
                }
                (false, false) if self.emit_before_exit(&mut has_emitted_before_exit) => continue,
                (false, false) => return Err(self.stall_failure()),
            };
            if !is_ending && let Some(mut paused) = self.pauses(run, &left, next_ms) {
                paused.has_result = result.is_some() && !is_pending;
                if left.signal_waits {
                    paused.withdrawn_signals = Prelude::withdrawn_signals(self.scope);
                }
                return Ok(DrainOutcome::Pauses(paused, result));
            }
            if let Some(limits) = run.program.as_ref().and(run.limits.as_ref()) {
                // Wake up after at most a quarter of the timeout, so that the program can pause before it expires.
                wait_ns_max = wait_ns_max.min(limits.timeout_ms as i64 * 250_000);
            }
            if wait_ns > 0 {
                self.state.console.borrow_mut().flush();
            }
            if hears || wait_ns > 0 {
                self.wait_reporting_idle(wait_ns.min(wait_ns_max), hears);
            }
            deadline::report_waits_if_requested(self.scope);
            has_emitted_before_exit = false;
            // Handle the node's responses before the timers that became due meanwhile.
            self.checkpoint();
            self.prelude.run_timers(self.scope);
        }
    }

    /// Whether an async function that a synchronous top level has called, as in `main(); 0`, still waits for a `sleep`
    /// or a `signal`. An asynchronous top level decides by itself what the run waits for.
    fn has_unfinished_function(&mut self, left: &PendingWork) -> bool {
        !self.is_top_level_async
            && (left.sleeps || left.signals)
            && Prelude::has_awaited_wait(self.scope)
    }

    /// The time at which the run stops waiting when only intervals remain. Many intervals clear themselves after a few
    /// ticks, but some never do. Half of the time until the deadline is reserved for finishing the run.
    fn intervals_end_ns(&self, run: &Run) -> i64 {
        let now_ns = clock::monotonic_ns();
        let timeout_ms = run.limits.as_ref().map_or(0, |limits| limits.timeout_ms);
        let timeout_ns = i64::try_from(timeout_ms.saturating_mul(1_000_000)).unwrap_or(i64::MAX);
        let left_ns = timeout_ns.saturating_sub(now_ns - self.begun_ns);
        now_ns + (left_ns / 2).clamp(0, INTERVALS_NS_MAX)
    }

    fn end_intervals(&mut self, warnings: &mut Vec<String>) {
        let noun = match self.prelude.clear_intervals(self.scope) {
            0 => return,
            1 => "1 interval was".to_owned(),
            count => format!("{count} intervals were"),
        };
        warnings.push(format!(
            "{noun} still running and ended with the run; use clearInterval to stop an interval earlier"
        ));
    }

    /// If the result is a fulfilled promise, replaces it with its value. Returns whether the promise is still pending.
    fn follow_promise(
        &mut self,
        result: &mut Option<v8::Local<'s, v8::Value>>,
    ) -> Result<bool, Thrown<'s>> {
        let Some(Ok(promise)) = result.map(v8::Local::<v8::Promise>::try_from) else {
            return Ok(false);
        };
        self.is_top_level_async = true;
        match promise.state() {
            v8::PromiseState::Pending => return Ok(true),
            v8::PromiseState::Fulfilled => *result = Some(promise.result(self.scope)),
            v8::PromiseState::Rejected => return Err(Thrown::new(promise.result(self.scope))),
        }
        Ok(false)
    }

    /// Waits up to `nanoseconds` for a frame from the node and handles it. Returns whether one arrived.
    fn wait_for_frame(&mut self, nanoseconds: i64) -> bool {
        let is_said =
            blocking_calls::has_deferred_frames() || clock::wait_ns(fd::CHANNEL, nanoseconds);
        if is_said {
            self.handle_next_frame();
        }
        is_said
    }

    /// Like [`Self::wait_for_frame`], but notifies the node of a long wait. With a virtual clock, only waiting for the node
    /// takes real time.
    fn wait_reporting_idle(&mut self, nanoseconds: i64, waits_for_node: bool) {
        if clock::is_virtual() && !waits_for_node {
            self.wait_for_frame(nanoseconds);
            return;
        }
        let at_once = nanoseconds.clamp(0, IDLE_AFTER_NS);
        // A virtual clock does not block, so poll the channel explicitly.
        if self.wait_for_frame(at_once)
            || (clock::is_virtual() && self.poll_frame())
            || nanoseconds <= at_once
            || deadline::is_requested()
        {
            return;
        }
        channel::send(from_worker::Frame::Waits(RunIdle {}));
        self.wait_for_frame(nanoseconds - at_once);
        channel::send(from_worker::Frame::GoesOn(RunActive {}));
    }

    /// Handles a frame from the node if one is available, without blocking.
    fn poll_frame(&mut self) -> bool {
        let is_said = clock::is_readable(fd::CHANNEL);
        if is_said {
            self.handle_next_frame();
        }
        is_said
    }

    fn handle_next_frame(&mut self) {
        self.handle_frame(blocking_calls::next_call_frame());
    }

    /// Dispatches a frame from the node.
    pub(super) fn handle_frame(&mut self, word: Option<to_worker::Frame>) {
        match word {
            _ if self.state.has_exited() => {}
            Some(to_worker::Frame::Pause(_)) => self.is_pause_wanted = true,
            Some(to_worker::Frame::CancelNotice(_)) => {
                Prelude::notify_program(self.scope, ProgramEvent::WillBeCancelled)
            }
            Some(to_worker::Frame::Cancel(_)) => self.cancel_program(),
            Some(to_worker::Frame::Answer(answer)) => {
                self.prelude.deliver_response(self.scope, answer)
            }
            Some(to_worker::Frame::Piece(piece)) => self.prelude.deliver_chunk(self.scope, piece),
            Some(to_worker::Frame::Want(want)) => self.prelude.request_chunk(self.scope, want),
            // No other frame is expected during a run.
            _ => {}
        }
    }

    /// Aborts the calls that are still open when the run ends, and adds a warning. Their promises are rejected during
    /// this run, so that the rejections cannot fail a later run.
    pub(super) fn end_calls(&mut self, warnings: &mut Vec<String>) {
        let ended = self.prelude.end_calls(self.scope);
        if ended.is_empty() {
            return;
        }
        let ended = ended.iter().map(|EndedCalls { what, count }| match count {
            1 => what.clone(),
            _ => format!("{count} × {what}"),
        });
        let ended = ended.collect::<Vec<_>>().join(", ");
        warnings.push(format!("still open, and ended with the run: {ended}"));
        self.checkpoint();
        let has_rejection = !self.state.rejections.take().is_empty();
        if self.state.uncaught.take().is_some() || has_rejection {
            warnings.push(
                "a call was aborted when the run ended, and its error was not caught".to_owned(),
            );
        }
    }

    pub(super) fn checkpoint(&mut self) {
        loop {
            if !self.state.has_exited() {
                self.prelude.run_ticks_and_microtasks(self.scope);
            }
            if self.state.has_exited() {
                return Prelude::discard_ticks_and_microtasks(self.scope);
            }
            let platform = self.state.platform.borrow();
            let Some(platform) = platform.as_ref() else {
                return;
            };
            if !platform::pump(platform, self.scope) {
                return;
            }
        }
    }
}
