//! Takes a step after a slice has paused: plans it, commits it, and then sends the calls that it released.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cluster::proto::{SessionHold, TaskStep};
use common::util::clock::now_ms;
use futures::FutureExt as _;
use sessions::{Attempt, Error, HeapId, Scope, SessionLock};
use worker_protocol::Paused;

use super::{APPROVAL_PAUSE_DELAY, CLIENT_PAUSE_DIVISOR, Program, suspended_end};
use crate::run::commit::Commit;
use crate::run::program::pending_calls::PendingCallTable;
use crate::run::program::step::Step;
use crate::run::program::timeline::TimelineSegment;
use crate::run::record::ExecutionEnd;
use crate::run::reply::{StoredReply, outcome};
use crate::run::runs::Runs;
use crate::run::types::Status;
use crate::workspace::Workspace;

/// How long before its timer a program is woken; it waits out the remainder in its process. This is roughly the time
/// that waking takes on a busy node.
const WAKE_AHEAD_MS: u64 = 30;
/// The longest timer through which a program holds its session: 30 s, and a margin for rounding.
const HELD_TIMER_MS_MAX: u64 = 30_100;
/// The longest uninterrupted hold, so that a polling loop does not block its session for good.
const HOLD_MS_MAX: u64 = 120_000;

/// The contents of a step, taken from one consistent view of the pending calls.
struct StepPlan {
    /// The calls to send once the step is committed.
    released: Vec<u32>,
    /// What the program waits for. With a wake-up time, it leaves this node.
    waits: TaskStep,
    /// The pending calls, which are stored beside the heap.
    calls: Step,
    timeline: TimelineSegment,
}

impl Program<'_> {
    /// Commits a step. Returns the lock for the next slice, unless the program leaves this node.
    pub(super) async fn step(
        &mut self,
        attempt: Box<Attempt>,
        mut reply: StoredReply,
        paused: Paused,
        workspace: &Arc<Workspace>,
    ) -> Result<ControlFlow<ExecutionEnd, SessionLock>, Error> {
        let commit = Commit::begin(self.guard, workspace).await?;
        self.pending_calls
            .admit_client_calls(self.call_context.may_call.clone())
            .boxed()
            .await;
        let plan = self.plan_step(&paused);
        let is_suspended = plan.waits.wake_ms.is_some();

        self.steps += 1;
        if !paused.has_result {
            reply.result_text = None;
        }
        reply.status = Status::Running;
        reply.inputs = self.inputs.clone();
        reply.timeline = Some(Arc::new(plan.timeline));
        reply.step = Some(Arc::new(self.stored_step(plan.calls, &paused)));
        let lock = commit
            .step(
                attempt,
                &reply,
                &self.inbox.task,
                plan.waits,
                self.is_cut_due(),
            )
            .await?;

        if is_suspended {
            lock.close();
            return Ok(ControlFlow::Break(suspended_end()));
        }
        self.continue_after_step(lock, &plan.released, &reply).await
    }

    /// Decides which calls the step releases, and whether the program stays on this node.
    fn plan_step(&mut self, paused: &Paused) -> StepPlan {
        let pending_calls = self.pending_calls.clone();
        let vacated = self.delivery.take_vacated(&pending_calls);
        let mut table = pending_calls.table();
        table.settle_answered_writes();
        table.repeats.note_next_timer(paused.timer_ms);
        // A node that is shutting down sends no new calls, because it might miss their responses.
        let is_moving = table.should_leave_node(self.guard.inner.draining());
        let released = if is_moving {
            table.hand_repeats_to_recovery();
            Vec::new()
        } else {
            table.release()
        };
        table.offer_client_calls();

        let mut waits = table.to_task_step(self.inbox_version.load(Ordering::Relaxed));
        // A withdrawn call stays unread: a signal that reached it before this step is still delivered.
        waits
            .asks
            .retain(|wait| !paused.withdrawn_signals.contains(&wait.call));
        waits.unread.retain(|call| !vacated.contains(call));
        waits.requires = self.required_capabilities(&table);
        waits.calls_out = !released.is_empty();

        let is_client_slow = self.is_client_slow.swap(false, Ordering::Relaxed);
        self.adjust_pause_delays(&table, is_client_slow);
        waits.wake_ms = if self.should_park(&table, paused, is_client_slow) {
            Some(earliest_deadline_ms(&waits, paused))
        } else {
            is_moving.then(now_ms)
        };
        if may_wake_early(&waits, paused) {
            waits.ahead_ms = WAKE_AHEAD_MS.min(self.guard.inner.config.programs.park_ms / 4) as u32;
        }

        waits.session_hold = self.session_hold(&waits);

        let timer_ms = waits.wake_ms.and(paused.timer_ms).filter(|_| !is_moving);
        table.timeline.end_approvals(&waits.approvals);
        let timeline = table
            .timeline
            .take_step(self.steps + 1, &released, timer_ms);
        StepPlan {
            released,
            waits,
            calls: table.to_step(),
            timeline,
        }
    }

    /// Decides whether the session's other runs wait for the program after this step.
    fn session_hold(&mut self, waits: &TaskStep) -> Option<SessionHold> {
        if !matches!(self.guard.record.context.origin, Some(Scope::Session(_))) {
            return None;
        }
        let now_ms = now_ms();
        let is_short = waits.approvals.is_empty()
            && waits.client_calls.is_empty()
            && waits.asks.iter().all(|ask| ask.question.is_empty())
            && waits
                .wake_ms
                .is_none_or(|wake_ms| wake_ms <= now_ms + HELD_TIMER_MS_MAX);
        self.hold_until_ms = (self.holds_session && is_short)
            .then(|| self.hold_until_ms.unwrap_or(now_ms + HOLD_MS_MAX));
        Some(SessionHold {
            until_ms: self.hold_until_ms.unwrap_or(0),
            ..SessionHold::default()
        })
    }

    /// The capabilities that a node needs to resume the program: the MCP servers that it has called here.
    fn required_capabilities(&self, table: &PendingCallTable) -> Vec<String> {
        if table.called_servers.is_empty() {
            return Vec::new();
        }
        let inner = Arc::clone(&self.guard.inner);
        let mut capabilities = Runs { inner }.capabilities();
        capabilities.retain(|capability| table.called_servers.contains(capability));
        capabilities
    }

    /// Doubles the delay of the next pause while the same kind of wait continues, and resets it otherwise.
    fn adjust_pause_delays(&mut self, table: &PendingCallTable, is_client_slow: bool) {
        self.client_pause_delay = if is_client_slow {
            self.client_pause_delay.saturating_mul(2)
        } else {
            Duration::from_millis(self.guard.inner.config.programs.park_ms / CLIENT_PAUSE_DIVISOR)
        };
        self.approval_pause_delay = if table.awaits_approval() && table.is_idle() {
            (self.approval_pause_delay * 2).min(self.limits.run.timeout / 4)
        } else {
            APPROVAL_PAUSE_DELAY
        };
    }

    /// Whether only long waits are left. The worker cannot tell that a call waits for an approval or a slow client.
    fn should_park(&self, table: &PendingCallTable, paused: &Paused, is_client_slow: bool) -> bool {
        let is_timer_far = paused
            .timer_ms
            .is_none_or(|due_ms| due_ms.saturating_sub(now_ms()) >= self.settings.park_ms);
        let has_slow_call = table.awaits_approval() || (is_client_slow && table.awaits_client());
        let is_worker_idle =
            paused.is_idle || (has_slow_call && is_timer_far && !paused.has_local_work);
        // An older engine takes any input for an answer. The rest of the answer then wakes the program.
        let may_owe_answer = paused.is_idle && table.is_woken_by_input();
        is_worker_idle && (table.is_idle() || (may_owe_answer && table.has_only_waits()))
    }

    /// Adds the rest of the program's state to the snapshot of its pending `calls`.
    fn stored_step(&self, calls: Step, paused: &Paused) -> Step {
        let withdrawn_signals = calls
            .open
            .iter()
            .map(|call| call.id)
            .filter(|id| paused.withdrawn_signals.contains(id))
            .collect();
        Step {
            number: self.steps,
            timer_ms: paused.timer_ms,
            printed_bytes: self.guard.record.output_bytes_total(),
            line_level: self.guard.record.line_level().map(i32::from),
            last_output_step: self.last_output_step,
            withdrawn_signals,
            hold_until_ms: self.hold_until_ms,
            discarded_signals: self.delivery.discarded(),
            warnings: self.guard.record.stored_warnings(),
            ..calls
        }
    }

    /// Whether this step stores the full state. A final heap that is retained needs its whole history instead.
    fn is_cut_due(&self) -> bool {
        let period = self.guard.inner.config.programs.steps_kept;
        !self.settings.is_end_kept && self.steps > 1 && (self.steps - 1).is_multiple_of(period)
    }

    /// Sends the `released` calls of the committed step, and prepares the next slice.
    async fn continue_after_step(
        &mut self,
        lock: SessionLock,
        released: &[u32],
        reply: &StoredReply,
    ) -> Result<ControlFlow<ExecutionEnd, SessionLock>, Error> {
        // The commit may have taken so long that the task was reassigned to another node.
        let task = self.inbox.record().await?;
        if self.guard.record.cancel.is_cancelled() || !self.inbox.cluster.holds_lease() {
            return Ok(ControlFlow::Break(outcome::cancelled().into()));
        }
        self.prepare_resume();
        self.pending_calls.table().send(released);
        if !reply.output.is_empty() || !reply.calls.is_empty() {
            self.last_output_step = task
                .program
                .as_ref()
                .and_then(|program| HeapId::from_bytes(&program.heap_id));
        }
        self.deliver_inbox(&task).await?;
        Ok(ControlFlow::Continue(lock))
    }
}

/// The time of the next timer or signal timeout, or `u64::MAX` if there is none.
fn earliest_deadline_ms(waits: &TaskStep, paused: &Paused) -> u64 {
    waits
        .asks
        .iter()
        .map(|wait| wait.until_ms)
        .filter(|until_ms| *until_ms > 0)
        .chain(paused.timer_ms)
        .min()
        .unwrap_or(u64::MAX)
}

/// Whether only a timer can wake the program. With any other wait, the log must decide which came first.
fn may_wake_early(waits: &TaskStep, paused: &Paused) -> bool {
    waits.asks.is_empty()
        && waits.approvals.is_empty()
        && waits.client_calls.is_empty()
        && paused.timer_ms.is_some()
        && waits.wake_ms == paused.timer_ms
}
