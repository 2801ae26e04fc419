//! Assembles a task's timeline from its steps, its report and its record.

use base::erased::boxed;
use cluster::proto::{LetterKind, TaskRecord};
use common::caller::Caller;
use prost::Message as _;
use runs::run::program::timeline::{
    TimelineEvent, TimelineEventKind, TimelineEventState, TimelineSegment, call_event_id, excerpt,
};
use runs::run::program::{CommittedStep, load_step};
use worker_protocol::Answer;

use super::{Error, Task, TaskId, Tasks, record};

/// Maximum value of `limit`.
const LIMIT_MAX: usize = 1000;
/// Maximum number of steps read for one page, however few events they have.
const STEPS_MAX: usize = 1000;

/// The events that ended in a range of steps. The first page also has those that are in progress.
#[derive(Clone, Debug)]
pub struct TimelinePage {
    /// The events, ordered by their start.
    pub events: Vec<TimelineEvent>,
    /// The step at which the next page ends, if there are earlier steps.
    pub next: Option<u64>,
}

impl Tasks {
    /// Returns the latest events of a task, or those up to step `until`. A page has whole steps, and ends with the one
    /// that reaches `limit`.
    ///
    /// # Errors
    /// Fails if `limit` is out of range, the task does not exist for this caller, or a step cannot be read.
    #[boxed]
    pub async fn timeline(
        &self,
        caller: &Caller,
        id: &TaskId,
        until: Option<u64>,
        limit: usize,
    ) -> Result<TimelinePage, Error> {
        if !(1..=LIMIT_MAX).contains(&limit) {
            return Err(Error::Limit {
                given: limit,
                max: LIMIT_MAX,
            });
        }
        let stored = self.require_visible(caller, id).await?;
        let mut task = self.render(stored.clone())?;
        if until.is_none() && task.status.is_final() {
            task.report = self.inner.report_of(&stored).await?;
        }
        let program = stored
            .program
            .as_deref()
            .filter(|_| !stored.is_agent_loop());
        let (count, dropped) =
            program.map_or((0, 0), |program| (program.steps, program.steps_dropped));
        let mut events = Vec::new();
        if count == dropped && until.is_none() {
            events = latest_events(&stored, &task, None);
        }
        // Each failed attempt is on the page of the last step before it.
        let mut times_ms = 0..u64::MAX;
        let last = until.unwrap_or(count).min(count);
        let mut parent = None;
        if (dropped..count).contains(&last) {
            let later = self.step_at(&stored, last + 1, None).await?;
            times_ms.end = later.committed_ms;
            parent = later.parent;
        }
        let mut next = None;
        for number in (dropped + 1..=last).rev().take(STEPS_MAX) {
            let step = self.step_at(&stored, number, parent).await?;
            if number == count && until.is_none() {
                events = latest_events(&stored, &task, Some(&step));
            }
            events.extend(TimelineSegment::of_step(&step).finished);
            parent = step.parent;
            next = (number - 1 > dropped).then_some(number - 1);
            times_ms.start = next.map_or(0, |_| step.committed_ms);
            if events.len() >= limit {
                break;
            }
        }
        events.extend(failed_attempts(&task).filter(|event| times_ms.contains(&event.started_ms)));
        if next.is_none() && dropped > 0 {
            let subject = format!("The events of the first {dropped} steps are no longer retained");
            events.push(TimelineEvent::instant(
                "omitted".to_owned(),
                TimelineEventKind::Omitted,
                &subject,
                task.created_ms,
            ));
        }
        if record::continues_another_task(&stored) {
            // The lines refer to the other task's code.
            for event in &mut events {
                event.line = None;
            }
        }
        if !stored.called_out {
            mark_unclaimed(&mut events);
        }
        events.sort_by(|a, b| order(a).cmp(&order(b)));
        Ok(TimelinePage { events, next })
    }

    /// Loads a step, whose heap is known unless it starts a page or precedes a cut.
    #[boxed]
    async fn step_at(
        &self,
        task: &TaskRecord,
        number: u64,
        heap: Option<sessions::HeapId>,
    ) -> Result<CommittedStep, Error> {
        let heap = match heap {
            Some(heap) => heap,
            None => self.heap_of(task, number).await?,
        };
        Ok(load_step(self.inner.executions.sessions()?, heap).await?)
    }
}

/// Corrects the events of a task without side effects. A step records a client call as sent when it offers the call,
/// but only a claim can give it an effect.
fn mark_unclaimed(events: &mut [TimelineEvent]) {
    for event in events.iter_mut().filter(|event| event.side_effect) {
        event.side_effect = false;
        if event.state == TimelineEventState::Waiting {
            event.state = TimelineEventState::Pending;
        } else if event.state == TimelineEventState::Unknown {
            event.state = TimelineEventState::Abandoned;
            event.detail = String::from("not sent");
        }
    }
}

/// Calls that start in the same millisecond are ordered by the numbers in their ids.
fn order(event: &TimelineEvent) -> (bool, u64, usize, &str) {
    let is_unsent = event.state == TimelineEventState::Pending;
    (is_unsent, event.started_ms, event.id.len(), &event.id)
}

fn failed_attempts(task: &Task) -> impl Iterator<Item = TimelineEvent> {
    task.failed_attempts.iter().map(|attempt| TimelineEvent {
        state: TimelineEventState::Failed,
        detail: attempt.message.clone(),
        ..TimelineEvent::instant(
            format!("attempt-{}", attempt.number),
            TimelineEventKind::Attempt,
            &format!("Attempt {}", attempt.number),
            attempt.ended_ms,
        )
    })
}

/// The events that no step has as finished.
fn latest_events(
    stored: &TaskRecord,
    task: &Task,
    last_step: Option<&CommittedStep>,
) -> Vec<TimelineEvent> {
    let report = task.report.as_ref();
    // A task that was stopped from outside may still have the report of an earlier attempt.
    let last_slice = report
        .and_then(|report| report.timeline.as_deref())
        .filter(|segment| segment.fence == stored.fence);
    let mut events = match (last_slice, last_step, report) {
        (Some(segment), ..) => [&segment.finished[..], &segment.open[..]].concat(),
        (None, Some(step), _) => {
            let segment = TimelineSegment::of_step(step);
            let mut events = segment.open;
            apply_inbox(stored, &mut events);
            if let Some(node) = &task.node {
                events.extend(TimelineEvent::of_move(
                    &segment.node,
                    node,
                    task.progress.steps,
                    task.changed_ms,
                ));
            }
            events
        }
        (None, None, Some(report)) => TimelineEvent::of_records(&report.calls, task.changed_ms),
        (None, None, None) => Vec::new(),
    };
    for approval in stored.program.iter().flat_map(|program| &program.approvals) {
        let id = call_event_id(approval.call);
        let Some(call) = events.iter_mut().find(|event| event.id == id) else {
            continue;
        };
        call.in_doubt |= approval.in_doubt;
        let event = call.approval(approval);
        if events.iter().all(|known| known.id != event.id) {
            events.push(event);
        }
    }
    if let Some(finished_ms) = task.finished_ms {
        for event in &mut events {
            // A worker that is killed does not report the sleeps that have ended.
            if event.is_open()
                && event
                    .until_ms
                    .is_some_and(|until_ms| until_ms <= finished_ms)
                && event.kind == TimelineEventKind::Sleep
            {
                event.finish(
                    TimelineEventState::Succeeded,
                    event.until_ms.unwrap_or(finished_ms),
                );
            }
            event.abandon(finished_ms);
        }
    }
    events
}

/// Updates the open events of the last step with the messages that have been committed since.
fn apply_inbox(stored: &TaskRecord, events: &mut Vec<TimelineEvent>) {
    let Some(program) = &stored.program else {
        return;
    };
    for letter in &program.letters {
        let id = call_event_id(letter.call);
        let Some(event) = events.iter_mut().find(|event| event.id == id) else {
            continue;
        };
        match letter.kind() {
            LetterKind::Reply => {
                // A response that is stored as a blob is shown without its status.
                let answer = Answer::decode(&letter.value[..]).unwrap_or_default();
                event.answer(&answer.reply, letter.time_ms);
            }
            _ if event.kind == TimelineEventKind::Call => event.in_doubt = true,
            LetterKind::Signal if !letter.value.is_empty() || !letter.blob.is_empty() => {
                event.detail = excerpt(&String::from_utf8_lossy(&letter.value));
                event.finish(TimelineEventState::Succeeded, letter.time_ms);
            }
            _ => event.finish(TimelineEventState::Failed, letter.time_ms),
        }
    }
    for ask in &program.asks {
        let id = call_event_id(ask.call);
        if let Some(call) = events
            .iter_mut()
            .find(|event| event.id == id && event.kind == TimelineEventKind::Call)
        {
            call.in_doubt = true;
            let question = call.outcome_question(program.steps);
            events.push(question);
        }
    }
}
