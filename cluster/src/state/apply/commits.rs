//! Commits and images, which store the heaps of sessions.
//!
//! | command | state | effect |
//! |---|---|---|
//! | CommitHeap | no session with this id | NOT_FOUND |
//! | | the idempotency key already created a heap | returns that heap and reply; KEY_REUSED if the request differs |
//! | | the session already committed this heap from this parent, and is at it | returns the same reply |
//! | | stale fence | FENCED, `actual` = the current fence |
//! | | the session is not at `parent` | CONFLICT |
//! | | a different heap has this id | EXISTS |
//! | | the parent has no commit / belongs to another engine | NOT_FOUND / INVALID |
//! | | a referenced blob is unknown, or one of `blobs` is not durable | NOT_DURABLE |
//! | | the task to finish is not running with the given fence | TASK_FENCED |
//! | | otherwise | moves the session to the heap, and creates the commit record if it is missing |
//! | CommitHeap without a session | | as above, minus session and fence; idempotency keys are scoped to the parent |
//! | PutImage | the heap has no commit | NOT_FOUND |
//! | | the same image / a different image exists | no change / EXISTS |
//! | | otherwise | creates the record |

use super::{
    Abort, Context, Outcome, Transaction, View, blobs, contributors, done, garbage, idempotency,
    limits, owners, programs, refuse, refuse_as, require, restrictions, tasks, templates,
};
use crate::proto::{self, CommitRecord, ImageRecord, Reason, SessionRecord};
use crate::state::table;

/// A commit records at most its delta, its code with the reply, and its task's report.
const BLOBS_MAX: usize = 3;

pub(super) fn commit<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    mut command: proto::CommitHeap,
) -> Result<Outcome, Abort> {
    require(is_valid(&command), Reason::Invalid)?;
    for blob in std::mem::take(&mut command.blobs) {
        blobs::put(rows, context, blob)?;
    }
    command.contributors = contributors::of_commit(rows, context, &command)?;
    if command.session_id.is_empty() {
        return branch(rows, context, command);
    }
    let key = table::session(&command.session_id);
    let Some(mut session) = rows.record::<SessionRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    let request = idempotency::Request {
        scope: &command.session_id,
        key: &command.idempotency_key,
        digest: &command.request_digest,
    };
    if let Some(made) = idempotency::previous_result(rows, context, &request)? {
        return replayed(rows, made);
    }
    let known: Option<CommitRecord> = rows.record(&table::commit(&command.heap_id))?;
    if let Some(known) = &known
        && session.heap_id == command.heap_id
        && delta_parent(known) == command.parent
        && known.session_id == command.session_id
    {
        return Ok(committed(command.heap_id, known.reply.clone(), true));
    }
    let task = command.finish_task.as_ref().map(|it| &it.id[..]);
    let is_allowed = session.accepts_run(&command.idempotency_key, task);
    require(is_allowed, Reason::HeldByAgent)?;
    if command.fence != session.fence {
        return refuse_as(Reason::Fenced, session.fence);
    }
    require(session.heap_id == command.parent, Reason::Conflict)?;
    require(session.engine_id == command.engine_id, Reason::Invalid)?;
    idempotency::remember(rows, context, &request, &command.heap_id)?;
    session.commits = session.commits.saturating_add(1);
    session.heap_id.clone_from(&command.heap_id);
    context.principal.clone_into(&mut session.principal);
    rows.put(key, &session)?;
    let heap_id = command.heap_id.clone();
    if known.is_some() {
        // The heap already exists, so the session's reference moves from the parent to it.
        garbage::hold(rows, &heap_id)?;
        garbage::release(rows, &command.parent, context.time_ms)?;
    }
    // For a new heap, the parent loses the session's reference and gains its child's, so its count is unchanged.
    let finish = finish_of(&command);
    record(rows, context, command, known, 1)?;
    finish_task(rows, context, finish, &heap_id)?;
    Ok(committed(heap_id, Vec::new(), false))
}

/// Commits a heap without moving a session. This only adds data, so any node may do it without a fence.
fn branch<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    mut command: proto::CommitHeap,
) -> Result<Outcome, Abort> {
    let scope = if command.parent.is_empty() {
        &command.engine_id
    } else {
        &command.parent
    };
    let request = idempotency::Request {
        scope,
        key: &command.idempotency_key,
        digest: &command.request_digest,
    };
    if let Some(made) = idempotency::previous_result(rows, context, &request)? {
        return replayed(rows, made);
    }
    let known: Option<CommitRecord> = rows.record(&table::commit(&command.heap_id))?;
    if let Some(known) = known {
        require(delta_parent(&known) == command.parent, Reason::Exists)?;
        finish_task(rows, context, finish_of(&command), &command.heap_id)?;
        return Ok(committed(command.heap_id, known.reply, true));
    }
    idempotency::remember(rows, context, &request, &command.heap_id)?;
    let heap_id = command.heap_id.clone();
    garbage::hold(rows, &command.parent)?;
    let finish = finish_of(&command);
    let step = command.step.take().map(|step| {
        let (parent, engine_id) = (command.parent.clone(), command.engine_id.clone());
        (
            *step,
            programs::StepCommit {
                heap_id: heap_id.clone(),
                parent,
                engine_id,
            },
        )
    });
    record(rows, context, command, None, 0)?;
    if let Some((step, made)) = step {
        templates::carry_over_cut(rows, &step.follows, &heap_id)?;
        programs::step(rows, context, step, Some(made))?;
    }
    finish_task(rows, context, finish, &heap_id)?;
    Ok(committed(heap_id, Vec::new(), false))
}

/// Returns the `FinishTask` carried by the commit, if any. Its report defaults to the run's reply.
fn finish_of(command: &proto::CommitHeap) -> Option<proto::FinishTask> {
    let mut finish = command.finish_task.clone()?;
    if finish.report.is_empty() && finish.report_blob.is_empty() {
        finish.report.clone_from(&command.reply);
    }
    Some(finish)
}

/// Finishes the task as part of the commit, so that its effect and its result are stored atomically.
fn finish_task<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    finish: Option<proto::FinishTask>,
    heap_id: &[u8],
) -> Result<(), Abort> {
    let Some(finish) = finish else {
        return Ok(());
    };
    match tasks::finish(rows, context, finish, heap_id) {
        Ok(_) => Ok(()),
        Err(Abort::Refused(refused)) => match refused.reason() {
            Reason::Fenced | Reason::NotFound | Reason::WrongState => {
                refuse_as(Reason::TaskFenced, refused.actual)
            }
            _ => Err(Abort::Refused(refused)),
        },
        Err(stop) => Err(stop),
    }
}

/// Creates the commit record. If one already exists, checks that it matches.
fn record<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::CommitHeap,
    known: Option<CommitRecord>,
    references: u64,
) -> Result<(), Abort> {
    if let Some(known) = known {
        let has_absorbed_delta = known.packed_delta_bytes > limits::DELTA_BYTES_MAX as u64;
        let same = delta_parent(&known) == command.parent
            && known.engine_id == command.engine_id
            && (known.delta == command.delta || known.is_packed())
            && (known.delta_blob == command.delta_blob || has_absorbed_delta);
        return require(same, Reason::Exists);
    }
    let (number, template) = match command.parent.is_empty() {
        true => (0, None),
        false => match rows.record::<CommitRecord>(&table::commit(&command.parent))? {
            Some(parent) => {
                require(parent.engine_id == command.engine_id, Reason::Invalid)?;
                (parent.number, parent.template)
            }
            None => return refuse(Reason::NotFound),
        },
    };
    blobs::add_reference(rows, &command.delta_blob)?;
    blobs::add_reference(rows, &command.record_blob)?;
    let mut packs_bytes = 0_u64;
    for pack in &command.packs {
        blobs::add_reference(rows, pack)?;
        packs_bytes = packs_bytes.saturating_add(owners::blob_bytes(rows, pack)?);
    }
    let stored_bytes = match context.owner {
        "" => 0,
        _ => {
            let inline = command.delta.len() + command.reply.len() + command.code.len();
            inline as u64
                + packs_bytes
                + owners::blob_bytes(rows, &command.delta_blob)?
                + owners::blob_bytes(rows, &command.record_blob)?
        }
    };
    let share = owners::Charge::bytes(stored_bytes);
    owners::charge(rows, context, context.owner, share)?;
    let key = table::commit(&command.heap_id);
    let mut record = CommitRecord {
        heap_id: command.heap_id,
        parent: command.parent,
        engine_id: command.engine_id,
        delta: command.delta,
        delta_blob: command.delta_blob,
        reply: command.reply,
        code: command.code,
        language: command.language,
        committed_ms: context.time_ms,
        principal: context.principal.to_owned(),
        session_id: command.session_id,
        record_blob: command.record_blob,
        number: number
            .saturating_add(command.trimmed_runs)
            .saturating_add(1),
        references,
        loose_ms: 0,
        owner: context.owner.to_owned(),
        stored_bytes,
        packs: command.packs,
        contributors: command.contributors,
        template,
        trimmed_runs: command.trimmed_runs,
        is_dependent: command.is_dependent,
        migrated_session_id: command.migrated_session_id,
        restrictions: command.restrictions,
        ..CommitRecord::default()
    };
    if references == 0 {
        garbage::mark_unreferenced(rows, &key[1..], &mut record, context.time_ms)?;
    }
    Ok(rows.put(key, &record)?)
}

/// Returns the parent that a commit was created with.
fn delta_parent(commit: &CommitRecord) -> &[u8] {
    if commit.requires_image() {
        &commit.original_parent
    } else {
        &commit.parent
    }
}

fn replayed<V: View>(rows: &mut Transaction<V>, made: Vec<u8>) -> Result<Outcome, Abort> {
    let known: Option<CommitRecord> = rows.record(&table::commit(&made))?;
    let reply = known.map(|known| known.reply).unwrap_or_default();
    Ok(committed(made, reply, true))
}

fn committed(heap_id: Vec<u8>, reply: Vec<u8>, replayed: bool) -> Outcome {
    Outcome::HeapCommitted(proto::HeapCommitted {
        heap_id,
        reply,
        replayed,
    })
}

fn is_valid(command: &proto::CommitHeap) -> bool {
    (limits::random_id(&command.session_id) || command.session_id.is_empty())
        && limits::id(&command.heap_id)
        && command.parent.len() <= limits::ID_BYTES_MAX
        && command.parent != command.heap_id
        && limits::id(&command.engine_id)
        && command.delta.is_empty() != command.delta_blob.is_empty()
        && command.delta.len() <= limits::DELTA_BYTES_MAX
        && limits::optional_blob_hash(&command.delta_blob)
        && limits::optional_blob_hash(&command.record_blob)
        && (command.step.is_none() || command.session_id.is_empty())
        && command.blobs.len() <= BLOBS_MAX
        && command.packs.len() <= limits::PACKS_MAX
        && command.packs.iter().all(|pack| limits::blob_hash(pack))
        && command.reply.len() <= limits::REPLY_BYTES_MAX
        && command.code.len() <= limits::CODE_BYTES_MAX
        && limits::text(&command.language)
        && (command.restrictions.as_deref()).is_none_or(restrictions::are_valid)
        && limits::text(&command.idempotency_key)
        && limits::digest(&command.request_digest)
}

pub(super) fn put_image<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::PutImage,
) -> Result<Outcome, Abort> {
    let fits = limits::id(&command.heap_id)
        && limits::blob_hash(&command.blob)
        && limits::id(&command.engine_id);
    require(fits, Reason::Invalid)?;
    let commit: Option<CommitRecord> = rows.record(&table::commit(&command.heap_id))?;
    let Some(commit) = commit else {
        return refuse(Reason::NotFound);
    };
    require(commit.engine_id == command.engine_id, Reason::Invalid)?;
    // Only an ancestor is retained for as long as the image.
    let is_ancestor = command.base_heap != command.heap_id
        && commit
            .template
            .is_some_and(|it| it.heap_id == command.base_heap);
    require(command.base_heap.is_empty() || is_ancestor, Reason::Invalid)?;
    let key = table::image(&command.heap_id);
    if let Some(known) = rows.record::<ImageRecord>(&key)? {
        let same = known.blob == command.blob && known.size == command.size;
        require(same, Reason::Exists)?;
        return Ok(done());
    }
    blobs::add_reference(rows, &command.blob)?;
    let record = ImageRecord {
        heap_id: command.heap_id,
        blob: command.blob,
        size: command.size,
        base_heap: command.base_heap,
        engine_id: command.engine_id,
        created_ms: context.time_ms,
        principal: context.principal.to_owned(),
    };
    rows.put(key, &record)?;
    Ok(done())
}
