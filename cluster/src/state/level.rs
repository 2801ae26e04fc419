//! What programs of different versions make of a command.

use crate::proto::{self, command::Kind};

/// What this program makes of commands. A change of it, also of one field of one command, is a level of its own:
/// such a command says so, and is proposed only when all members have told that they know the level. Who does not
/// know it stops instead of making something else of it.
pub const LEVEL: u32 = 7;

/// From this level on a task that is tried again lets go of the heap that it made before.
pub(crate) const FORGETS_HEAPS: u32 = 3;
/// From this level on a task tells why its attempts did not succeed, and one that was not begun is none.
pub const TELLS_ATTEMPTS: u32 = 4;

/// From this level on it is kept where sessions stood.
pub const KEEPS_LEFT: u32 = 4;

/// From this level on code reaches the network: sessions have hosts that they may reach, and a task that has called outside
/// has no other attempt.
pub const CALLS_OUT: u32 = 5;

/// From this level on things belong to somebody, and callers have keys.
pub const OWNERS: u32 = 6;

/// From this level on commits and packages name blobs with the contents of files.
pub const PACKS: u32 = 7;

/// From this level on a task takes steps, waits without a node, and gets signals.
pub const PROGRAMS: u32 = 7;

/// From this level on a recent claim can be said to have lapsed.
pub const CLAIMS_LAPSE: u32 = 7;

/// The level of a command; 0 is the first. One for an owner other than `admin` is of [`OWNERS`].
pub(crate) fn level_of(kind: &Kind) -> u32 {
    match kind {
        Kind::TaskStep(_) | Kind::TellTask(_) => PROGRAMS,
        Kind::CommitHeap(command) if command.step.is_some() => PROGRAMS,
        Kind::CreateTask(command) if command.deadline_ms > 0 || command.skips_overlap => PROGRAMS,
        Kind::CancelTask(command) if command.grace_ms > 0 || !command.report.is_empty() => PROGRAMS,
        Kind::CommitHeap(command) if !command.packs.is_empty() => PACKS,
        Kind::PutPackage(_) => PACKS,
        Kind::ClaimSession(command) if command.lapsed_fence > 0 => CLAIMS_LAPSE,
        Kind::PutKey(_) | Kind::DeleteKey(_) | Kind::HandOver(_) => OWNERS,
        Kind::TaskCallsOut(_) => CALLS_OUT,
        Kind::CreateSession(command) if !command.allow_net.is_empty() => CALLS_OUT,
        Kind::MoveSession(proto::MoveSession { keeps_left, .. })
        | Kind::DeleteSession(proto::DeleteSession { keeps_left, .. })
        | Kind::RenameSession(proto::RenameSession { keeps_left, .. })
            if *keeps_left =>
        {
            KEEPS_LEFT
        }
        Kind::MoveSession(command) if !command.engine_id.is_empty() => 2,
        Kind::AssignTask(command) if command.tells_loss => TELLS_ATTEMPTS,
        Kind::AssignTask(command) if command.forgets_heap => FORGETS_HEAPS,
        Kind::FinishTask(command) if command.failure.is_some() => TELLS_ATTEMPTS,
        Kind::CommitHeap(command) if tells_attempt(command) => TELLS_ATTEMPTS,
        _ => 0,
    }
}

fn tells_attempt(command: &proto::CommitHeap) -> bool {
    let finish = command.finish_task.as_ref();
    finish.is_some_and(|finish| finish.failure.is_some())
}
