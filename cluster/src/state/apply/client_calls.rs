//! The calls of a durable program to its client's tools. A client holds a call under a *claim*, which expires.
//!
//! | command | state | effect |
//! |---|---|---|
//! | a step that lists a call | the inbox has its result | omits it |
//! | | the record has it, at the same or a later attempt | keeps it and its claim |
//! | | otherwise | offers it, unclaimed |
//! | a step that omits a call | | withdraws it |
//! | ClaimClientCalls | the claim holds calls | extends it, and withdraws the questions about their outcomes |
//! | | otherwise | claims unclaimed calls, and safe calls whose claims have expired |
//! | AnswerClientCall | the claim holds the call, even if it has expired | moves it to the inbox and wakes the program |
//! | | otherwise | CONFLICT |
//! | both | the task has finished, or has another owner | WRONG_STATE |

use super::task_rows::is_live;
use super::tasks::require_task;
use super::{
    Abort, Context, Outcome, Transaction, View, blobs, contributors, done, inbox, limits, programs,
    refuse, require,
};
use crate::proto::{self, LetterKind, Reason, TaskClientCall, TaskProgram, TaskRecord, TaskState};

impl TaskClientCall {
    /// Whether a client may claim the call at this time.
    pub fn is_claimable(&self, time_ms: u64) -> bool {
        !self.cancelled && (self.claim.is_empty() || (self.safe && self.until_ms <= time_ms))
    }

    /// Whether a client may have started a function that has side effects.
    pub fn may_have_effects(&self) -> bool {
        !self.safe && !self.claim.is_empty()
    }
}

impl TaskProgram {
    /// Whether the outcome of a client call is unknown at this time, because its claim has expired.
    pub fn is_in_doubt(&self, call: &TaskClientCall, time_ms: u64) -> bool {
        call.may_have_effects()
            && (call.until_ms <= time_ms
                || self.has_question_about(call.call)
                || self.has_decision_about(call.call))
    }

    /// Whether a person has decided the outcome of a client call that was in doubt.
    pub fn has_decision_about(&self, call: u32) -> bool {
        let mut approvals = self.approvals.iter();
        self.letters.iter().any(|letter| letter.call == call)
            || approvals.any(|approval| approval.call == call && approval.decision.is_some())
    }

    fn has_question_about(&self, call: u32) -> bool {
        self.asks.iter().any(|ask| ask.call == call)
            || self.approvals.iter().any(|approval| approval.call == call)
    }

    fn withdraw_question_about(&mut self, call: u32) {
        inbox::close(self, LetterKind::Unspecified, |ask| ask.call == call);
        self.approvals.retain(|approval| approval.call != call);
    }
}

/// When the program must wake to ask about an expired claim.
pub(super) fn next_expiry_ms(program: &TaskProgram) -> u64 {
    let calls = program.client_calls.iter();
    calls
        .filter(|call| call.may_have_effects() && !program.has_question_about(call.call))
        .map(|call| call.until_ms)
        .min()
        .unwrap_or(u64::MAX)
}

/// Replaces a program's client calls with those that its step lists. A step cannot introduce a claim.
pub(super) fn replace(
    program: &mut TaskProgram,
    listed: Vec<TaskClientCall>,
    context: &Context<'_>,
) {
    let known = std::mem::take(&mut program.client_calls);
    for call in listed {
        let mut letters = program.letters.iter();
        if letters.any(|letter| letter.call == call.call && letter.kind() == LetterKind::Reply) {
            continue;
        }
        let earlier = known.iter().find(|earlier| earlier.call == call.call);
        program.client_calls.push(match earlier {
            Some(earlier) if earlier.attempt >= call.attempt => earlier.clone(),
            _ => TaskClientCall {
                index: earlier.map_or(context.index, |earlier| earlier.index),
                cancelled: earlier.is_some_and(|earlier| earlier.cancelled),
                claim: String::new(),
                until_ms: 0,
                ..call
            },
        });
    }
}

fn require_own_task<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    id: &str,
) -> Result<TaskRecord, Abort> {
    let task = require_task(rows, id)?;
    require(
        is_live(task.state()) && task.owner == context.owner,
        Reason::WrongState,
    )?;
    Ok(task)
}

pub(super) fn claim<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::ClaimClientCalls,
) -> Result<Outcome, Abort> {
    require(limits::name(&command.claim), Reason::Invalid)?;
    let before = require_own_task(rows, context, &command.id)?;
    let mut task = before.clone();
    let Some(program) = task.program.as_deref_mut() else {
        return Ok(done());
    };
    let earlier_expiry_ms = next_expiry_ms(program);
    let until_ms = context.time_ms.saturating_add(command.lease_ms);
    let mut was_in_doubt = false;
    if program
        .client_calls
        .iter()
        .any(|call| call.claim == command.claim)
    {
        was_in_doubt = extend(program, &command.claim, context.time_ms, until_ms);
    } else {
        let claimable = program.client_calls.iter_mut().filter(|call| {
            call.is_claimable(context.time_ms)
                && (command.tools.is_empty() || command.tools.contains(&call.tool))
        });
        for call in claimable.take(command.limit as usize) {
            if !call.claim.is_empty() {
                call.attempt = call.attempt.saturating_add(1);
            }
            call.claim.clone_from(&command.claim);
            call.until_ms = until_ms;
            task.called_out |= !call.safe;
        }
    }
    if before.state() == TaskState::Waiting {
        if task.run_at_ms == earlier_expiry_ms && !program.client_calls.is_empty() {
            task.run_at_ms = program.wake_ms;
        }
        task.run_at_ms = task.run_at_ms.min(next_expiry_ms(program));
    }
    if was_in_doubt {
        programs::wake(&mut task, context.time_ms);
    }
    programs::write(rows, context, &before, task)
}

/// Extends a claim on the calls that nobody has decided on. Returns whether any of them was in doubt.
fn extend(program: &mut TaskProgram, claim: &str, time_ms: u64, until_ms: u64) -> bool {
    let mut was_in_doubt = false;
    let mut calls = std::mem::take(&mut program.client_calls);
    for call in &mut calls {
        if call.claim == claim && !program.has_decision_about(call.call) {
            was_in_doubt |= program.is_in_doubt(call, time_ms);
            program.withdraw_question_about(call.call);
            call.until_ms = until_ms;
        }
    }
    program.client_calls = calls;
    was_in_doubt
}

pub(super) fn answer<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    mut command: proto::AnswerClientCall,
) -> Result<Outcome, Abort> {
    let letter = command.letter.take().unwrap_or_default();
    let is_valid = letter.kind() == LetterKind::Reply
        && letter.value.len() <= limits::REPLY_BYTES_MAX
        && limits::optional_blob_hash(&letter.blob)
        && limits::name(&command.claim);
    require(is_valid, Reason::Invalid)?;
    let before = require_own_task(rows, context, &command.id)?;
    let mut task = before.clone();
    let Some(program) = task.program.as_deref_mut() else {
        return refuse(Reason::Conflict);
    };
    let Some(position) = program.client_calls.iter().position(|call| {
        call.call == letter.call && call.index == command.index && call.claim == command.claim
    }) else {
        return refuse(Reason::Conflict);
    };
    program.client_calls.remove(position);
    program.withdraw_question_about(letter.call);
    blobs::add_reference(rows, &letter.blob)?;
    program.letters.push(letter);
    contributors::add_sender(&mut task.contributors, context);
    programs::wake(&mut task, context.time_ms);
    programs::write(rows, context, &before, task)
}
