//! Delivers the signals in a task's record to its program's waits.
//!
//! The cluster assigns an early signal to a wait without looking at the schema. If the signal does not fit, it is
//! discarded here and the wait stays open. The next step then reports the signal as read while it still lists the wait,
//! so the cluster assigns the next early signal to it. Until that step is committed the record is unchanged, and any
//! node that takes over makes the same decision.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cluster::proto::{LetterKind, TaskAsk, TaskLetter};
use serde_json::{Value, json};
use sessions::Error;
use worker_protocol::Pause;
use worker_protocol::to_worker::Frame;

use super::pending_calls::PendingCalls;
use super::schema;
use super::schema::Matcher;
use super::step::{DiscardedSignals, complete_answer};
use crate::run::python::json_for_code;

/// Maximum time for the patterns of a stored signal. It is longer than the time for one that is being sent, so that a
/// busy node does not discard a signal that another node has accepted.
pub(super) const MATCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of delivery for one program.
pub(super) struct Delivery {
    state: Mutex<State>,
    is_python: bool,
}

#[derive(Default)]
struct State {
    /// Open waits whose signal was discarded or given to an earlier wait, by call id.
    vacated: BTreeSet<u32>,
    discarded: DiscardedSignals,
}

impl Delivery {
    pub fn new(is_python: bool) -> Self {
        Self {
            state: Mutex::default(),
            is_python,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Restores the list of discarded signals from an earlier step.
    pub fn restore(&self, discarded: DiscardedSignals) {
        self.state().discarded = discarded;
    }

    pub fn discarded(&self) -> DiscardedSignals {
        self.state().discarded.clone()
    }

    /// Whether the signal stored for this call was already discarded or given to an earlier wait.
    pub fn is_vacated(&self, call: u32) -> bool {
        self.state().vacated.contains(&call)
    }

    /// Takes the calls whose signals the upcoming step reports as read.
    pub fn take_vacated(&self, pending_calls: &PendingCalls) -> BTreeSet<u32> {
        let (mut table, mut state) = (pending_calls.table(), self.state());
        // A signal that was passed on must stay in the record until the program's heap has it.
        if !state.vacated.is_empty() && table.holds_answers() {
            table.deliver(Frame::Pause(Pause {}));
            return BTreeSet::new();
        }
        std::mem::take(&mut state.vacated)
    }

    /// Delivers or discards the inbox message for the wait `ask`. `vacant` lists the waits that earlier messages left
    /// without a signal. Those are served first, which keeps signals of the same name in order.
    pub async fn deliver(
        &self,
        pending_calls: &PendingCalls,
        matcher: &Matcher<'_>,
        ask: TaskAsk,
        message: &TaskLetter,
        content: &[u8],
        vacant: &mut Vec<TaskAsk>,
    ) -> Result<(), Error> {
        let answer = |call, reply: Value| {
            let mut answer = complete_answer(call, &reply, Vec::new());
            answer.reply = json_for_code(&answer.reply, self.is_python);
            pending_calls
                .table()
                .deliver_message(call, message.time_ms, Frame::Answer(answer));
        };
        let name = &ask.name;
        let value = match (message.kind(), serde_json::from_slice::<Value>(content)) {
            (LetterKind::TimedOut, _) => Err((
                "TimeoutError",
                format!("Timed out waiting for the signal {name:?}"),
            )),
            (_, Err(_)) => Err((
                "NotAllowedError",
                format!("The question {name:?} was declined"),
            )),
            (_, Ok(value)) => Ok(value),
        };
        let value = match value {
            Ok(value) => value,
            Err((name, reason)) => {
                answer(
                    ask.call,
                    json!({"error": {"name": name, "message": reason}}),
                );
                return Ok(());
            }
        };
        let is_alike = |wait: &&TaskAsk| {
            wait.name == *name && wait.question.is_empty() && ask.question.is_empty()
        };
        let candidates: Vec<_> = vacant.iter().filter(is_alike).chain([&ask]).collect();
        let mut recipient = Err(String::new());
        for candidate in candidates {
            let checked = schema::mismatch(matcher, &candidate.schema, &value).await;
            let mismatch = checked.map_err(|error| Error::Unavailable {
                reason: error.to_string().into(),
            })?;
            recipient = mismatch.map_or(Ok(candidate.call), Err);
            if recipient.is_ok() {
                break;
            }
        }
        match recipient {
            Ok(call) => {
                answer(call, json!({"value": value, "sent_ms": message.time_ms}));
                if call == ask.call {
                    return Ok(());
                }
                vacant.retain(|wait| wait.call != call);
            }
            Err(reason) => self.state().discarded.push(format!(
                "the signal {name:?} sent at {} was discarded because it does not fit its schema: {reason}",
                cluster::schedule::time_text(message.time_ms)
            )),
        }
        self.state().vacated.insert(ask.call);
        vacant.push(ask);
        pending_calls.table().deliver(Frame::Pause(Pause {}));
        Ok(())
    }
}
