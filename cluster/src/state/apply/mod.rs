//! The state machine's rules: given the current rows and one command, compute the reply and the changed rows.
//!
//! This code is pure and total, so that all nodes compute the same state from the same log. It uses no clock,
//! randomness, I/O or floating point, and no command can make it panic. It fails only on an unreadable or corrupt row
//! or a command of an unsupported level, and such an error stops the process.
//!
//! Each kind of record has a file with the commands that affect it. Commands validate before they write, and any writes
//! of a rejected command are discarded.

mod agent_projects;
mod agent_rows;
mod agent_workspaces;
mod agents;
mod approvals;
mod attempts;
mod blob_fence;
mod blobs;
mod client_calls;
mod commits;
mod contributors;
mod engine_moves;
mod engines;
mod erasure;
mod garbage;
mod history;
mod idempotency;
mod import_pins;
mod inbox;
mod keys;
mod left_heaps;
mod limits;
mod nodes;
mod notifications;
mod owners;
mod packages;
mod programs;
mod purge;
mod quorum;
mod restrictions;
mod schedules;
mod server_logins;
mod sessions;
mod settings;
mod settlement;
mod tags;
mod task_capacity;
mod task_rows;
mod tasks;
mod templates;
mod transaction;
mod trimmed_runs;
mod waiting_tasks;

use bytes::Bytes;
use prost::Message as _;

pub use self::agent_rows::{AGENT_DATA_BYTES_MAX, AGENT_EVENT_BYTES_MAX};
pub(super) use self::agents::DELETED_MAX as AGENT_ROWS_DELETED_MAX;
pub use self::approvals::{APPROVAL_OUTCOME_BYTES_MAX, APPROVAL_REASON_BYTES_MAX, open_approvals};
pub use self::engine_moves::MOVE_NOTICE_BYTES_MAX;
pub use self::history::PACKED_COMMITS_MAX;
pub use self::idempotency::KEY_TTL_MS;
pub use self::limits::{
    CAPABILITIES_MAX, CODE_BYTES_MAX, DELTA_BYTES_MAX, ID_BYTES_MAX, LABELS_MAX, PACKS_MAX,
    REPLY_BYTES_MAX, REPORT_BYTES_MAX, SETTING_VALUE_BYTES_MAX, TAG_VALUE_BYTES_MAX,
    TASK_INPUT_BYTES_MAX, TASK_OPTIONS_BYTES_MAX, TASK_REQUEST_BYTES_MAX, TEXT_BYTES_MAX,
    host_lists as are_host_lists, labels as are_labels,
};
pub use self::notifications::NOTIFICATIONS_MAX;
pub use self::programs::CONNECTIONS_CALL;
pub use self::purge::PURGED_MAX;
pub(super) use self::task_rows::is_live as is_live_task;
pub use self::templates::{OWNER_TEMPLATES_MAX, TEMPLATES_MAX};
pub(super) use self::transaction::{Change, Transaction, View};
pub use self::trimmed_runs::DETACHED_MAX;
use super::StoreError;
use crate::command::Command;
use crate::proto::command::Kind;
use crate::proto::reply::Outcome;
use crate::proto::{self, Reason, Refused, Reply};
use crate::state::{Feature, table};
use crate::types::StoredMembership;

/// The result of applying one log entry.
pub(super) struct ApplyResult {
    /// The reply to the proposer.
    pub reply: Reply,
    /// The rows that changed.
    pub changes: Vec<Change>,
}

/// The fields common to all commands.
struct Context<'a> {
    index: u64,
    /// The command's feature level.
    level: u32,
    time_ms: u64,
    principal: &'a str,
    /// The owner of the objects that the command creates. Empty means `admin`.
    owner: &'a str,
    /// The owner's quota.
    quota: Option<&'a proto::Quota>,
    /// The proposer.
    origin: Option<proto::Origin>,
}

/// Why a command was aborted.
enum Abort {
    /// The command was rejected and leaves the state unchanged.
    Refused(Refused),
    /// A row could not be read.
    Store(StoreError),
}

impl From<StoreError> for Abort {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

fn refused(reason: Reason, actual: u64) -> Refused {
    Refused {
        reason: reason.into(),
        actual,
        quota: 0,
    }
}

fn refuse<T>(reason: Reason) -> Result<T, Abort> {
    refuse_as(reason, 0)
}

/// Rejects the command and reports the actual value found in the state.
fn refuse_as<T>(reason: Reason, actual: u64) -> Result<T, Abort> {
    Err(Abort::Refused(refused(reason, actual)))
}

/// Rejects the command with `reason` unless the condition holds.
fn require(holds: bool, reason: Reason) -> Result<(), Abort> {
    if holds { Ok(()) } else { refuse(reason) }
}

fn done() -> Outcome {
    Outcome::Done(proto::Done {})
}

impl Reply {
    fn refused(reason: Reason, actual: u64) -> Self {
        Outcome::Refused(refused(reason, actual)).into()
    }
}

impl From<Outcome> for Reply {
    fn from(outcome: Outcome) -> Self {
        Self {
            outcome: Some(outcome),
        }
    }
}

/// Applies the command at log position `index`. A command above the supported `level` is an error, so that the node
/// stops instead of misinterpreting it.
pub(super) fn apply<V: View>(
    view: &V,
    index: u64,
    command: &Command,
    level: u32,
) -> Result<ApplyResult, StoreError> {
    let mut transaction = Transaction::new(view);
    let reply = compute_reply(&mut transaction, index, command, level)?;
    Ok(ApplyResult {
        reply,
        changes: transaction.finish(),
    })
}

fn compute_reply<V: View>(
    transaction: &mut Transaction<V>,
    index: u64,
    command: &Command,
    level: u32,
) -> Result<Reply, StoreError> {
    let Ok(command) = command.decode() else {
        return Ok(Reply::refused(Reason::UnknownCommand, 0));
    };
    if command.level > level {
        return Err(StoreError::Newer {
            found: command.level,
            known: level,
        });
    }
    let Some(kind) = command.kind else {
        return Ok(Reply::refused(Reason::UnknownCommand, 0));
    };
    if !limits::principal(&command.principal) || !limits::owner(&command.owner) {
        return Ok(Reply::refused(Reason::Invalid, 0));
    }
    let context = Context {
        index,
        level: command.level,
        time_ms: command.time_ms,
        principal: &command.principal,
        owner: &command.owner,
        quota: command.quota.as_ref(),
        origin: command.origin,
    };
    raise_level(transaction, command.level)?;
    let admission = match &command.origin {
        None => settlement::Admission::WithoutMemory,
        Some(origin) => settlement::admit(transaction, origin, &kind)?,
    };
    match admission {
        settlement::Admission::Answered(reply) => Ok(reply),
        settlement::Admission::WithoutMemory => run(transaction, &context, kind),
        settlement::Admission::Proposal(proposal) => {
            let reply = run(transaction, &context, kind)?;
            settlement::remember(transaction, &proposal, &reply)?;
            Ok(reply)
        }
    }
}

/// Raises the stored feature level. From then on, only binaries that support this level can open the state.
fn raise_level<V: View>(transaction: &mut Transaction<V>, level: u32) -> Result<(), StoreError> {
    // Every version supports level 1.
    if level <= 1 {
        return Ok(());
    }
    let key = table::level();
    let known = transaction.get(&key)?;
    if level_of(known)? < level {
        transaction.put_bytes(key, u64::from(level).encode_to_vec().into())?;
    }
    Ok(())
}

/// Whether the state already needs the feature's level, so that a command of any level may use the feature.
fn has_level_of<V: View>(rows: &mut Transaction<V>, feature: Feature) -> Result<bool, StoreError> {
    Ok(level_of(rows.get(&table::level())?)? >= feature.level())
}

/// Decodes the feature level row. A missing row means level 1.
pub(super) fn level_of(row: Option<Bytes>) -> Result<u32, StoreError> {
    let Some(row) = row else { return Ok(1) };
    let level =
        u64::decode(row).map_err(|source| StoreError::malformed(&table::level(), source))?;
    Ok(u32::try_from(level).unwrap_or(u32::MAX))
}

fn run<V: View>(
    transaction: &mut Transaction<V>,
    context: &Context<'_>,
    kind: Kind,
) -> Result<Reply, StoreError> {
    let has_data = erasure::fence::applies_to(&kind);
    let admitted = if has_data {
        erasure::fence::check(transaction, context, &kind)
    } else {
        Ok(())
    };
    match admitted.and_then(|()| dispatch(transaction, context, kind)) {
        Ok(outcome) => Ok(outcome.into()),
        Err(Abort::Refused(refused)) => {
            transaction.discard_writes();
            if has_data {
                erasure::fence::record_refusal(transaction, context)?;
            }
            Ok(Outcome::Refused(refused).into())
        }
        Err(Abort::Store(error)) => Err(error),
    }
}

fn dispatch<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    kind: Kind,
) -> Result<Outcome, Abort> {
    let may_end_incarnation = matches!(
        kind,
        Kind::NodeUp(_) | Kind::NodeDown(_) | Kind::RemoveNode(_)
    );
    let outcome = match kind {
        Kind::RegisterNode(command) => nodes::register(rows, context, command),
        Kind::NodeUp(command) => nodes::up(rows, context, command),
        Kind::NodeDown(command) => nodes::down(rows, context, &command),
        Kind::SetNodeDraining(command) => nodes::set_draining(rows, context, &command),
        Kind::RemoveNode(command) => nodes::remove(rows, context, &command),
        Kind::SetSetting(command) => settings::set(rows, context, command),
        Kind::PutTag(command) => tags::put(rows, context, command),
        Kind::DeleteTag(command) => tags::delete(rows, context, &command),
        Kind::PutEngine(command) => engines::put(rows, context, command),
        Kind::SetEngineState(command) => engines::set_state(rows, context, &command),
        Kind::PutBlob(command) => blobs::put(rows, context, command),
        Kind::DeleteBlob(command) => blobs::delete(rows, &command),
        Kind::FenceBlobs(command) => blob_fence::raise(rows, context, command),
        Kind::ReleaseBlobHold(command) => blob_fence::release(rows, context, &command),
        Kind::PutPackage(command) => packages::put(rows, context, command),
        Kind::ClaimSession(command) => sessions::claim(rows, context, command),
        Kind::CommitHeap(command) => commits::commit(rows, context, command),
        Kind::DeleteSession(command) => sessions::delete(rows, context, &command),
        Kind::PackHistory(command) => history::pack(rows, context, &command),
        Kind::DetachRuns(command) => trimmed_runs::detach(rows, command),
        Kind::TrimHistory(command) => history::trim(rows, command),
        Kind::PutImage(command) => commits::put_image(rows, context, command),
        Kind::CreateSession(command) => sessions::create(rows, context, command),
        Kind::MoveSession(command) => sessions::move_to(rows, context, command),
        Kind::RecordMigrationObstacle(command) => sessions::record_obstacle(rows, command),
        Kind::SetMovePolicy(command) => engine_moves::set_policy(rows, context, command),
        Kind::DeferMove(command) => engine_moves::defer(rows, command),
        Kind::ClearMoveNotice(command) => engine_moves::clear_notice(rows, &command),
        Kind::RenameSession(command) => sessions::rename(rows, context, command),
        Kind::CreateTask(command) => tasks::create(rows, context, command),
        Kind::AssignTask(command) => tasks::assign(rows, context, &command),
        Kind::FinishTask(command) => tasks::finish(rows, context, command, &[]),
        Kind::TaskStep(command) => programs::step(rows, context, command, None),
        Kind::TellTask(command) => inbox::deliver(rows, context, command),
        Kind::WakeTask(command) => programs::wake_for_connections(rows, context, &command),
        Kind::ClaimClientCalls(command) => client_calls::claim(rows, context, &command),
        Kind::AnswerClientCall(command) => client_calls::answer(rows, context, command),
        Kind::DecideApproval(command) => approvals::decide(rows, context, command),
        Kind::TaskCallsOut(command) => tasks::mark_called_out(rows, context, &command),
        Kind::CancelTask(command) => tasks::cancel(rows, context, &command),
        Kind::DeleteTask(command) => tasks::delete(rows, context, &command),
        Kind::FireTask(command) => schedules::fire(rows, context, command),
        Kind::PauseSchedule(command) => schedules::pause(rows, context, &command),
        Kind::RewindSchedule(command) => schedules::rewind(rows, context, &command),
        Kind::TriggerSchedule(command) => schedules::trigger(rows, context, &command),
        Kind::CreateAgent(command) => agents::create(rows, context, command),
        Kind::MessageAgent(command) => agents::message(rows, context, command),
        Kind::AdvanceAgent(command) => agents::advance(rows, context, command),
        Kind::CancelAgent(command) => agents::cancel(rows, context, &command),
        Kind::DeleteAgent(command) => agents::delete(rows, context, &command),
        Kind::ReserveWorkspace(command) => agent_workspaces::reserve(rows, context, &command),
        Kind::DiscardWorkspace(command) => agent_workspaces::discard(rows, context, &command),
        Kind::PutTemplate(command) => templates::put(rows, context, command),
        Kind::DeleteTemplate(command) => templates::delete(rows, context, &command),
        Kind::MarkTemplateHeap(command) => {
            templates::mark(rows, &command.heap_id, command.memory_bytes).map(|_| done())
        }
        Kind::PutServerLogin(command) => server_logins::put(rows, context, command),
        Kind::PinImport(command) => import_pins::pin(rows, context, command),
        Kind::RefreshAgent(command) => agent_projects::refresh(rows, context, command),
        Kind::RecordApply(command) => agent_projects::record_apply(rows, context, command),
        Kind::RestrictHeap(command) => restrictions::restrict_heap(rows, &command),
        Kind::AddContributors(command) => contributors::add(rows, context, &command),
        Kind::AcknowledgeNotifications(command) => notifications::acknowledge(rows, command),
        Kind::PutKey(command) => keys::put(rows, context, command),
        Kind::DeleteKey(command) => keys::delete(rows, &command),
        Kind::HandOver(command) => owners::hand_over(rows, context, command),
        Kind::ExpireTasks(command) => schedules::expire(rows, context, &command),
        Kind::MarkRun(command) => idempotency::mark_run(rows, context, command),
        Kind::ExpireIdempotencyKeys(command) => idempotency::expire(rows, context, &command),
        Kind::PurgeHeaps(command) => purge::heaps(rows, context, &command),
        Kind::DiscardBlobs(command) => purge::discard_blobs(rows, context, &command),
        Kind::BeginErasure(command) => erasure::begin(rows, context, command),
        Kind::EraseRows(command) => erasure::delete::erase_rows(rows, context, command),
        Kind::AdvanceErasure(command) => erasure::advance(rows, context, &command),
        Kind::ConfirmErasure(command) => erasure::confirm(rows, context, &command),
        Kind::CollectGarbage(command) => garbage::collect(rows, context, &command),
    }?;
    if may_end_incarnation {
        agent_workspaces::discard_abandoned(rows, context)?;
    }
    Ok(outcome)
}

/// Applies a membership entry.
pub(super) fn apply_membership<V: View>(
    view: &V,
    stored: &StoredMembership,
) -> Result<Vec<Change>, StoreError> {
    let mut transaction = Transaction::new(view);
    quorum::put_membership(&mut transaction, stored)?;
    Ok(transaction.finish())
}
