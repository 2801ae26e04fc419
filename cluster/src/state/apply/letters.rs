//! What a program is told between two steps. The order of the log decides between an answer and its time-out.
//!
//! | letter of TellTask | state | effect |
//! |---|---|---|
//! | a reply, a time-out | the task does not run with that fence | TASK_FENCED |
//! | | that call is under way, or asks / is over | a letter / nothing |
//! | a signal | its idempotency key was used | nothing, or KEY_REUSED |
//! | | the task has ended, or makes others | WRONG_STATE |
//! | a signal for an ask | that is open, and in time / is not | a letter, and the program is woken / CONFLICT |
//! | a signal for none | something waits under its name, or a question was asked under it | CONFLICT |
//! | | else | it is kept, 100 at most (FULL) |

use super::task_rows::is_live;
use super::tasks::require_task;
use super::{
    Context, Outcome, Stop, StoreError, Transaction, View, blobs, done, idempotency, limits,
};
use super::{programs, refuse, require};
use crate::proto::{
    self, ClosedAsk, LetterKind, Reason, TaskAsk, TaskLetter, TaskProgram, TaskState,
};

/// So many signals wait for a program to ask for them.
const SIGNALS_MAX: usize = 100;
/// Of so many questions it is known how they ended.
const CLOSED_MAX: usize = 32;

pub(super) fn tell<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    mut command: proto::TellTask,
) -> Result<Outcome, Stop> {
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
            program
                .under_way
                .extract_if(.., |it| it.call == letter.call)
                .count()
                > 0
        }
        by => close(program, by, |ask| ask.call == letter.call),
    };
    if !is_awaited {
        return Ok(done());
    }
    blobs::refer(rows, &letter.blob)?;
    program.letters.push(letter);
    programs::write(rows, context, &before, task)
}

fn signal<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::TellTask,
    letter: TaskLetter,
) -> Result<Outcome, Stop> {
    let before = require_task(rows, &command.id)?;
    let request = idempotency::Request {
        scope: command.id.as_bytes(),
        key: &command.idempotency_key,
        digest: &command.request_digest,
    };
    if idempotency::made(rows, context, &request)?.is_some() {
        return Ok(done());
    }
    require(
        is_live(before.state()) && before.state() != TaskState::Scheduled,
        Reason::WrongState,
    )?;
    idempotency::remember(rows, context, &request, &[])?;
    blobs::refer(rows, &letter.blob)?;
    let mut task = before.clone();
    let is_in_time = |ask: &TaskAsk| ask.until_ms == 0 || context.time_ms < ask.until_ms;
    if letter.call == 0 {
        let is_asked = task.program.as_ref().is_some_and(|program| {
            let mut asks = program.asks.iter().filter(|it| it.name == letter.name);
            asks.any(|it| is_in_time(it) || !it.question.is_empty())
                || program.closed.iter().any(|it| it.name == letter.name)
        });
        require(!is_asked, Reason::Conflict)?;
        require(task.signals.len() < SIGNALS_MAX, Reason::Full)?;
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

/// A program waits for these and no others. One without a question takes the oldest of the `signals` of its name.
pub(super) fn ask(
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

/// Ends some asks, and tells whether there were any.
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

/// Names the blobs of letters once less.
pub(super) fn forget<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    letters: &[TaskLetter],
) -> Result<(), StoreError> {
    letters
        .iter()
        .try_for_each(|letter| blobs::unrefer(rows, context, &letter.blob))
}
