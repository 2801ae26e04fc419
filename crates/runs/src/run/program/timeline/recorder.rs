//! Collects the timeline events of a running program. Nothing here affects how the program runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::proto::{LetterKind, TaskApproval, TaskProgram};
use common::util::clock::now_ms;
use egress::CallLog;
use supervisor::Outcome;
use worker_protocol::WaitTrace;
use worker_protocol::to_worker::Frame;

use super::{
    TimelineEvent, TimelineEventKind, TimelineEventState, TimelineSegment, call_event_id, excerpt,
};
use crate::run::program::history::CommittedStep;
use crate::run::program::step::{OpenCall, Stage};

/// Maximum number of events per slice that code can produce without taking a step, such as safe calls and sleeps. The
/// limits on open calls bound the others.
const MINOR_EVENTS_MAX: usize = 200;
/// Maximum number of unfinished sleeps in a step.
const OPEN_SLEEPS_MAX: usize = 32;

/// The timeline of the current slice.
#[derive(Default)]
pub(in crate::run::program) struct TimelineRecorder {
    node: String,
    fence: u64,
    open: BTreeMap<String, TimelineEvent>,
    finished: Vec<TimelineEvent>,
    omitted: u64,
    /// The approvals in the task's record, as last read.
    approvals: Vec<TaskApproval>,
}

impl TimelineRecorder {
    pub fn new(node: String, fence: u64) -> Self {
        Self {
            node,
            fence,
            ..Self::default()
        }
    }

    /// Continues the timeline of the task's own last step.
    pub fn restore(&mut self, step: &CommittedStep, program: &TaskProgram) {
        let segment = TimelineSegment::of_step(step);
        self.finished.extend(TimelineEvent::of_move(
            &segment.node,
            &self.node,
            program.steps,
            now_ms(),
        ));
        for mut event in segment.open {
            if event.id == format!("timer-{}", program.steps) {
                event.finish(TimelineEventState::Succeeded, now_ms());
                self.finished.push(event);
            } else {
                self.open.insert(event.id.clone(), event);
            }
        }
        let expired = program
            .client_calls
            .iter()
            .filter(|call| program.is_in_doubt(call, now_ms()));
        let lost = program.under_way.iter().map(|call| call.call);
        for call in lost.chain(expired.map(|call| call.call)) {
            let Some(event) = self.open.get_mut(&call_event_id(call)) else {
                continue;
            };
            event.in_doubt = true;
            for message in &program.letters {
                if message.call == call && message.kind() == LetterKind::Signal {
                    let mut question = event.outcome_question(program.steps);
                    question.detail = excerpt(&String::from_utf8_lossy(&message.value));
                    question.finish(TimelineEventState::Succeeded, message.time_ms);
                    self.finished.push(question);
                }
            }
        }
        for approval in program.used_approvals.iter().chain(&program.approvals) {
            if let Some(event) = self.open.get_mut(&call_event_id(approval.call))
                && approval.in_doubt
                // An earlier step already has the approvals from before its node's assignment.
                && approval.index > segment.fence
            {
                event.in_doubt = true;
                let mut decided = event.approval(approval);
                decided.abandon(now_ms());
                self.finished.push(decided);
            }
        }
    }

    pub fn begin_call(&mut self, call: &OpenCall) {
        let event = TimelineEvent::of_call(call, now_ms());
        self.open.insert(event.id.clone(), event);
    }

    /// Records that a call is offered to clients, for the first time or after a decision.
    pub fn offer_call(&mut self, call: u32, has_side_effect: bool) {
        if let Some(event) = self.open.get_mut(&call_event_id(call)) {
            if event.state == TimelineEventState::Pending {
                event.started_ms = now_ms();
            }
            event.state = TimelineEventState::Waiting;
            event.side_effect = has_side_effect;
            event.repeated = event.in_doubt;
        }
    }

    /// Records the response in a frame for the code. Only recovery gives a response the time 0.
    pub fn observe(&mut self, frame: &Frame, time_ms: u64) {
        if let Frame::Answer(answer) = frame
            && let Some(event) = self.open.get_mut(&call_event_id(answer.id))
        {
            event.in_doubt |= time_ms == 0 && event.side_effect;
            event.answer(&answer.reply, if time_ms == 0 { now_ms() } else { time_ms });
        }
    }

    pub fn end_call(&mut self, call: &OpenCall, log: &CallLog) {
        let Some(mut event) = self.open.remove(&call_event_id(call.id)) else {
            return;
        };
        event.repeated |= event.in_doubt && call.client.is_none() && log.count() > 0;
        if event.state == TimelineEventState::Succeeded
            && call.stage == (Stage::Live { is_answered: true })
        {
            event.finish(TimelineEventState::Succeeded, now_ms());
        }
        // A tool's error and an interrupted body follow a successful response.
        if event.state == TimelineEventState::Succeeded
            && (!event.in_doubt || call.client.is_some())
            && let Some(error) = log.records().pop().and_then(|record| record.error)
        {
            event.state = TimelineEventState::Failed;
            event.detail = error;
        }
        event.abandon(now_ms());
        self.push(event);
    }

    fn push(&mut self, event: TimelineEvent) {
        if event.step.is_some() || event.side_effect || self.finished.len() < MINOR_EVENTS_MAX {
            self.finished.push(event);
        } else {
            self.omitted += 1;
        }
    }

    pub fn set_approvals(&mut self, recorded: &[TaskApproval]) {
        self.approvals = recorded.to_vec();
    }

    /// Records the approvals that the task's record has and the upcoming step no longer lists. Until then, readers
    /// take them from the record.
    pub fn end_approvals(&mut self, listed: &[TaskApproval]) {
        for approval in &std::mem::take(&mut self.approvals) {
            if approval.in_doubt || listed.iter().any(|open| open.call == approval.call) {
                continue;
            }
            let id = call_event_id(approval.call);
            let call = self
                .open
                .get(&id)
                .or_else(|| self.finished.iter().find(|event| event.id == id));
            if let Some(mut event) = call.map(|call| call.approval(approval)) {
                event.abandon(now_ms());
                self.finished.push(event);
            }
        }
    }

    fn add_trace(&mut self, trace: &WaitTrace) {
        let sites = trace.calls.iter().filter(|site| site.line > 0);
        let lines: BTreeMap<_, _> = sites
            .map(|site| (call_event_id(site.id), site.line))
            .collect();
        for event in self.open.values_mut().chain(&mut self.finished) {
            event.line = event.line.or(lines.get(&event.id).copied());
        }
        for sleep in &trace.sleeps {
            let id = format!("sleep-{}", sleep.id);
            let mut event =
                TimelineEvent::new(id.clone(), TimelineEventKind::Sleep, "", sleep.started_ms);
            event.until_ms = Some(sleep.started_ms.saturating_add(sleep.duration_ms));
            event.line = (sleep.line > 0).then_some(sleep.line);
            self.open.insert(id, event);
        }
        for wake in &trace.wakes {
            if let Some(mut event) = self.open.remove(&format!("sleep-{}", wake.id)) {
                let state = if wake.is_aborted {
                    TimelineEventState::Abandoned
                } else {
                    TimelineEventState::Succeeded
                };
                event.finish(state, wake.ended_ms);
                self.push(event);
            }
        }
        // Every step repeats the open events. Sleeps that have lost a race can pile up, so the oldest are dropped.
        let sleeps = self
            .open
            .values()
            .filter(|event| event.kind == TimelineEventKind::Sleep);
        let mut sleeps: Vec<_> = sleeps
            .map(|event| (event.started_ms, event.id.clone()))
            .collect();
        sleeps.sort_unstable();
        for (_, id) in sleeps.iter().rev().skip(OPEN_SLEEPS_MAX) {
            self.open.remove(id);
            self.omitted += 1;
        }
    }

    /// Adds the worker's report, and the `log` of calls that bypass the pending calls, such as those of shell commands.
    pub fn add_slice(&mut self, outcome: &Outcome, log: &CallLog) {
        if let Outcome::Done(done) = outcome
            && let Some(trace) = &done.wait_trace
        {
            self.add_trace(trace);
        }
        self.finished
            .extend(TimelineEvent::of_records(&log.records(), now_ms()));
    }

    /// Ends the slice with a step that sends the `released` calls. `wake_ms` is set if the program parks for a timer.
    pub fn take_step(
        &mut self,
        step: u64,
        released: &[u32],
        wake_ms: Option<u64>,
    ) -> TimelineSegment {
        for call in released {
            if let Some(event) = self.open.get_mut(&call_event_id(*call)) {
                event.state = TimelineEventState::Waiting;
                event.started_ms = now_ms();
                event.side_effect = true;
            }
        }
        // The worker does not report `setTimeout`, and an older one reports no sleeps.
        if wake_ms.is_some() && self.open.is_empty() {
            let mut timer = TimelineEvent::new(
                format!("timer-{step}"),
                TimelineEventKind::Sleep,
                "",
                now_ms(),
            );
            timer.until_ms = wake_ms;
            self.open.insert(timer.id.clone(), timer);
        }
        for event in self.open.values_mut() {
            event.step.get_or_insert(step);
        }
        self.take_segment(step)
    }

    /// Ends the program's last slice, which follows `steps` steps. Code that never waited has no timeline.
    pub fn take_last(&mut self, steps: u64) -> Option<Arc<TimelineSegment>> {
        let segment = self.take_segment(steps + 1);
        (steps > 0 || !segment.finished.is_empty() || !segment.open.is_empty())
            .then(|| Arc::new(segment))
    }

    /// Ends the slice. `number` counts the task's slices from 1.
    fn take_segment(&mut self, number: u64) -> TimelineSegment {
        let omitted = std::mem::take(&mut self.omitted);
        if omitted > 0 {
            self.finished.push(TimelineEvent::instant(
                format!("omitted-{number}"),
                TimelineEventKind::Omitted,
                &format!(
                    "Sleeps and calls without side effects that are not listed: at least {omitted}"
                ),
                now_ms(),
            ));
        }
        TimelineSegment {
            node: self.node.clone(),
            fence: self.fence,
            finished: std::mem::take(&mut self.finished),
            open: self.open.values().cloned().collect(),
        }
    }
}
