//! The inbox of a durable program: messages that arrive between two steps. An *ask* is a pending wait for a signal.
//! Log order decides a race between an answer and its timeout.
//!
//! | TellTask message | state | effect |
//! |---|---|---|
//! | reply or timeout | the task is not running with this fence | TASK_FENCED |
//! | | the call or ask is pending / finished | adds the message to the inbox / no change |
//! | signal | its idempotency key was already used | no change, or KEY_REUSED |
//! | | the task has finished or is a schedule | WRONG_STATE |
//! | signal for an ask | the ask is open and not expired / otherwise | adds it and wakes the program / CONFLICT |
//! | signal without an ask | an ask is waiting under its name, or a question was asked under it | CONFLICT |
//! | | otherwise | buffers the signal; FULL if 100 are buffered, QUOTA if the owner cannot store it |

use super::task_rows::is_live;
use super::tasks::require_task;
use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, blobs, contributors, done, idempotency,
    limits, owners, programs, refuse, require,
};
use crate::proto::{
    self, ClosedAsk, LetterKind, Reason, TaskAsk, TaskLetter, TaskProgram, TaskState,
};
use crate::state::level::LEVEL_11;

/// Maximum number of signals buffered until a program asks for them.
const SIGNALS_MAX: usize = 100;
/// Maximum number of closed questions whose outcome is retained.
const CLOSED_MAX: usize = 32;

pub(super) fn deliver<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    mut command: proto::TellTask,
) -> Result<Outcome, Abort> {
    let letter = command.letter.take().unwrap_or_default();
    let fits = letter.kind() != LetterKind::Unspecified
        && letter.value.len() <= limits::REPLY_BYTES_MAX
        && limits::optional_blob_hash(&letter.blob)
        && limits::text(&letter.name)
        && limits::text(&command.idempotency_key)
        && limits::digest(&command.request_digest);
    require(fits, Reason::Invalid)?;
    if letter.kind() == LetterKind::Signal {
        return signal(rows, context, &command, letter);
    }
    let before = programs::require_running(rows, &command.id, command.fence)?;
    let mut task = before.clone();
    let Some(program) = &mut task.program else {
        return refuse(Reason::WrongState);
    };
    let is_awaited = match letter.kind() {
        LetterKind::Reply => {
            let sent = program
                .under_way
                .extract_if(.., |call| call.call == letter.call);
            let offered = program
                .client_calls
                .extract_if(.., |call| call.call == letter.call);
            sent.count() + offered.count() > 0
        }
        by => close(program, by, |ask| ask.call == letter.call),
    };
    if !is_awaited {
        return Ok(done());
    }
    blobs::add_reference(rows, &letter.blob)?;
    program.letters.push(letter);
    programs::write(rows, context, &before, task)
}

fn signal<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::TellTask,
    mut letter: TaskLetter,
) -> Result<Outcome, Abort> {
    let before = require_task(rows, &command.id)?;
    require(!before.is_agent_loop(), Reason::HeldByAgent)?;
    let request = idempotency::Request {
        scope: command.id.as_bytes(),
        key: &command.idempotency_key,
        digest: &command.request_digest,
    };
    if idempotency::previous_result(rows, context, &request)?.is_some() {
        return Ok(done());
    }
    require(
        is_live(before.state()) && before.state() != TaskState::Scheduled,
        Reason::WrongState,
    )?;
    idempotency::remember(rows, context, &request, &[])?;
    blobs::add_reference(rows, &letter.blob)?;
    let mut task = before.clone();
    contributors::add_sender(&mut task.contributors, context);
    let is_in_time = |ask: &TaskAsk| ask.until_ms == 0 || context.time_ms < ask.until_ms;
    if letter.call == 0 {
        let is_asked = task.program.as_ref().is_some_and(|program| {
            let mut asks = program.asks.iter().filter(|it| it.name == letter.name);
            asks.any(|it| is_in_time(it) || !it.question.is_empty())
                || program.closed.iter().any(|it| it.name == letter.name)
        });
        require(!is_asked, Reason::Conflict)?;
        require(task.signals.len() < SIGNALS_MAX, Reason::Full)?;
        if context.level >= LEVEL_11 && !task.owner.is_empty() {
            letter.charged_bytes =
                letter.value.len() as u64 + owners::blob_bytes(rows, &letter.blob)?;
            owners::require_quota(
                rows,
                context,
                &task.owner,
                owners::Charge::bytes(letter.charged_bytes),
            )?;
        }
        task.signals.push(letter);
        return programs::write(rows, context, &before, task);
    }
    let Some(program) = &mut task.program else {
        return refuse(Reason::Conflict);
    };
    let meant = (letter.call, command.ask_index, &letter.name);
    let is_meant = |ask: &TaskAsk| (ask.call, ask.index, &ask.name) == meant && is_in_time(ask);
    require(
        close(program, LetterKind::Signal, is_meant),
        Reason::Conflict,
    )?;
    program.letters.push(letter);
    programs::wake(&mut task, context.time_ms);
    programs::write(rows, context, &before, task)
}

/// Replaces the program's open asks with `asks`. A new ask without a question consumes the oldest buffered signal of
/// the same name.
pub(super) fn set_asks(
    program: &mut TaskProgram,
    signals: &mut Vec<TaskLetter>,
    asks: Vec<TaskAsk>,
    context: &Context<'_>,
) {
    close(program, LetterKind::Unspecified, |known| {
        asks.iter().all(|it| it.call != known.call)
    });
    for ask in asks {
        let is_known = program.asks.iter().any(|it| it.call == ask.call)
            || program.letters.iter().any(|it| it.call == ask.call);
        if is_known {
            continue;
        }
        let early = signals
            .iter()
            .position(|it| it.name == ask.name && ask.question.is_empty());
        match early.map(|at| signals.remove(at)) {
            Some(signal) => {
                program.letters.push(TaskLetter {
                    call: ask.call,
                    ..signal
                });
                program.news = program.news.wrapping_add(1);
            }
            None => program.asks.push(TaskAsk {
                index: context.index,
                ..ask
            }),
        }
    }
}

/// Closes the asks that match `is_meant`, and returns whether there were any.
pub(super) fn close(
    program: &mut TaskProgram,
    by: LetterKind,
    is_meant: impl Fn(&TaskAsk) -> bool,
) -> bool {
    let count = program.asks.len();
    let ended = program.asks.extract_if(.., |ask| is_meant(ask));
    let questions = ended.filter(|ask| !ask.question.is_empty());
    program.closed.extend(questions.map(|ask| ClosedAsk {
        call: ask.call,
        index: ask.index,
        name: ask.name,
        by: by.into(),
    }));
    program
        .closed
        .drain(..program.closed.len().saturating_sub(CLOSED_MAX));
    program.asks.len() < count
}

/// Releases the blobs that these inbox messages reference.
pub(super) fn release_blobs<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    letters: &[TaskLetter],
) -> Result<(), StoreError> {
    letters
        .iter()
        .try_for_each(|letter| blobs::remove_reference(rows, context, &letter.blob))
}
