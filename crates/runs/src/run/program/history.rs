//! Reads the steps of a task, which are the chain of commits that leads to its latest step.

use egress::CallRecord;
use sessions::{Error, HeapId, Sessions};
use worker_protocol::ConsoleLevel;

use super::pending_calls::REPORTED_CALLS_MAX;
use crate::run::reply::StoredReply;
use crate::run::transcript::output::{Output, OutputPage, OutputQuery};

/// Maximum number of steps from which output and calls are assembled, counting back from the latest and skipping
/// steps that have neither. `BYTES_MAX` limits the output in the same way.
const STEPS_MAX: usize = 10_000;
const BYTES_MAX: usize = 16 << 20;

/// A commit, which may be a step.
#[derive(Clone, Debug)]
pub struct CommittedStep {
    /// The heap that the commit produced.
    pub heap: HeapId,
    /// The heap that the commit started from.
    pub parent: Option<HeapId>,
    /// The commit time, in milliseconds since the Unix epoch.
    pub committed_ms: u64,
    /// The stored reply, with the output and calls of the slice.
    pub reply: StoredReply,
}

impl CommittedStep {
    /// The latest step with output or calls, up to and including this one.
    pub(super) fn last_with_output(&self) -> Option<HeapId> {
        if self.reply.output.is_empty() && self.reply.calls.is_empty() {
            self.reply.step.as_ref()?.last_output_step
        } else {
            Some(self.heap)
        }
    }
}

/// Loads the commit that produced a heap.
///
/// # Errors
/// Fails if the heap does not exist or its commit cannot be read.
pub async fn load_step(sessions: &Sessions, heap: HeapId) -> Result<CommittedStep, Error> {
    let commit = sessions.commit_at(heap).await?;
    let parent = HeapId::from_bytes(&commit.parent).filter(|_| !commit.is_trimmed());
    let reply = if commit.reply.is_empty() {
        Box::pin(sessions.reply_of(heap)).await?
    } else {
        commit.reply
    };
    Ok(CommittedStep {
        heap,
        parent,
        committed_ms: commit.committed_ms,
        reply: StoredReply::of_commit(heap, &reply)?,
    })
}

/// Assembles the output and calls of all steps up to `next`, followed by `after`. The flag is true if the earliest
/// output is left out.
pub(super) async fn collect_output(
    sessions: &Sessions,
    mut next: Option<HeapId>,
    after: (String, Vec<CallRecord>),
    output_bytes_max: u64,
    steps_max: Option<usize>,
) -> Result<(Output, Vec<CallRecord>, bool), Error> {
    let steps_max = steps_max.unwrap_or(STEPS_MAX).min(STEPS_MAX);
    let (mut texts, mut calls, mut bytes) = (vec![after.0], after.1, 0);
    while let Some(heap) = next {
        if texts.len() > steps_max || bytes > BYTES_MAX {
            texts.push("[earlier output is in the steps of the task]\n".to_owned());
            break;
        }
        let reply = match load_step(sessions, heap).await {
            Err(Error::HeapNotFound { .. }) => {
                texts
                    .push("[earlier output was deleted with the task's oldest steps]\n".to_owned());
                break;
            }
            loaded => loaded?.reply,
        };
        bytes += reply.output.len();
        texts.push(reply.output);
        calls.splice(..0, reply.calls);
        calls.truncate(REPORTED_CALLS_MAX);
        next = reply.step.and_then(|step| step.last_output_step);
    }
    let mut output = Output::new(output_bytes_max);
    for text in texts.iter().rev() {
        output.write(ConsoleLevel::Log, text);
    }
    Ok((output, calls, next.is_some()))
}

/// Returns a page of the output of all steps up to `step`, followed by `after`, and whether the earliest output
/// is left out. `steps_max` lowers the limit on the number of steps that are read. The last line of a task that
/// `has_ended` is complete.
///
/// # Errors
/// Fails if a step cannot be read.
pub async fn output_page(
    sessions: &Sessions,
    step: Option<HeapId>,
    after: String,
    has_ended: bool,
    query: OutputQuery,
    steps_max: Option<usize>,
) -> Result<(OutputPage, bool), Error> {
    let (mut output, _, is_cut) =
        collect_output(sessions, step, (after, Vec::new()), u64::MAX, steps_max).await?;
    if has_ended {
        output.end_line();
    }
    Ok((output.page(query), is_cut))
}
