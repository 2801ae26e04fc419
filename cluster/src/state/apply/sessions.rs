//! Sessions: which node runs each one, and which heap it is at.
//!
//! | command | state | effect |
//! |---|---|---|
//! | ClaimSession | the claiming incarnation has ended | STALE_INCARNATION |
//! | | new name; the engine is unknown / not allowed | NOT_FOUND / WRONG_STATE |
//! | | new name | creates a session at the engine's base image; the log index is the fence |
//! | | already held by the claimer | returns the same fence |
//! | | claimed under 2 s ago by a live node, and not under `lapsed_fence` | CLAIMED_RECENTLY, `actual` = that node |
//! | | otherwise held by another node | transfers it to the claimer; the log index is the fence |
//! | | its engine is retired | WRONG_STATE |
//! | CreateSession | the idempotency key already created a session | returns only its id, or KEY_REUSED |
//! | | the name or the id is taken | EXISTS |
//! | | the heap has no commit / belongs to another engine | NOT_FOUND / INVALID |
//! | | otherwise | creates an unclaimed session at that heap |
//! | MoveSession | the session is not at `if_heap` | CONFLICT |
//! | | with `spares_waiting_tasks`, a task waits in the session | TASK_WAITING |
//! | | the given engine is unknown / retired | NOT_FOUND / WRONG_STATE |
//! | | the heap has no commit / belongs to another engine | NOT_FOUND / INVALID |
//! | | otherwise | moves the session; the log index is the new fence, so a run in progress cannot commit |
//! | RecordMigrationObstacle | the session has moved since `if_reset_ms` | CONFLICT |
//! | | otherwise | stores the reason until the next move |
//! | RenameSession | another session has the name | EXISTS; with `replace`, deletes the other session |
//! | | otherwise | renames the session |
//! | DeleteSession | the session is not at `if_heap` | CONFLICT |
//! | | otherwise | deletes the session and its name; its commits are left to garbage collection |
//!
//! With `keeps_left`, the previous heap of a moved, deleted or replaced session is recorded (see `left_heaps`).
//! `restrictions` describes what these commands do with allowlists.

use base::names::Name;

use super::owners::Charge;
use super::{
    Abort, Context, Outcome, Transaction, View, done, engines, garbage, idempotency, left_heaps,
    limits, nodes, owners, refuse, refuse_as, require, restrictions, waiting_tasks,
};
use crate::proto::{self, CommitRecord, EngineState, LeftBy, Reason, SessionRecord};
use crate::state::level::LEVEL_10;
use crate::state::table;

/// How long after a claim a session cannot be taken from a live node, in ms. Without this, two nodes that cannot reach
/// each other would keep taking the session from each other and never commit a run.
const CLAIM_PERIOD_MS: u64 = 2000;

pub(super) fn claim<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::ClaimSession,
) -> Result<Outcome, Abort> {
    require(limits::name_of(context, &command.name), Reason::Invalid)?;
    nodes::require_alive(rows, command.node, command.incarnation)?;
    let name_key = table::session_name(&command.name);
    let known = match rows.get(&name_key)? {
        None => None,
        Some(id) => rows.record::<SessionRecord>(&table::session(&id))?,
    };
    let mut record = match known {
        Some(record) => record,
        None => {
            let fits = limits::random_id(&command.session_id) && limits::id(&command.engine_id);
            require(fits, Reason::Invalid)?;
            let is_closed = rows.contains(&table::closed_name(&command.name))?;
            require(!is_closed, Reason::NameClosed)?;
            let Some(engine) = engines::get(rows, &command.engine_id)? else {
                return refuse(Reason::NotFound);
            };
            require(engine.state() == EngineState::Allowed, Reason::WrongState)?;
            let taken = rows.contains(&table::session(&command.session_id))?;
            require(!taken, Reason::Exists)?;
            owners::charge(rows, context, context.owner, Charge::SESSION)?;
            rows.put_bytes(name_key, command.session_id.clone().into())?;
            SessionRecord {
                id: command.session_id,
                name: command.name,
                engine_id: command.engine_id,
                created_ms: context.time_ms,
                ..SessionRecord::default()
            }
        }
    };
    let engine = engines::get(rows, &record.engine_id)?;
    let retired = engine.is_some_and(|engine| engine.state() == EngineState::Retired);
    require(!retired, Reason::WrongState)?;

    let own = record.owner_node == command.node && record.owner_incarnation == command.incarnation;
    if !own {
        // Use the absolute difference, so that a clock that was ahead cannot pin a session for hours.
        let recent = context.time_ms.abs_diff(record.claimed_ms) < CLAIM_PERIOD_MS;
        if recent
            && record.fence > 0
            && record.fence != command.lapsed_fence
            && nodes::is_alive(rows, record.owner_node, record.owner_incarnation)?
        {
            return refuse_as(Reason::ClaimedRecently, record.owner_node);
        }
        record.owner_node = command.node;
        record.owner_incarnation = command.incarnation;
        record.fence = context.index;
        record.claimed_ms = context.time_ms;
        context.principal.clone_into(&mut record.principal);
        rows.put(table::session(&record.id), &record)?;
    }
    Ok(claimed(record))
}

pub(super) fn create<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::CreateSession,
) -> Result<Outcome, Abort> {
    let fits = limits::name_of(context, &command.name)
        && limits::random_id(&command.session_id)
        && limits::id(&command.engine_id)
        && command.heap_id.len() <= limits::ID_BYTES_MAX
        && limits::host_lists(&command.allow_net)
        && limits::host_lists(&command.allow_tools)
        && limits::labels(&command.labels)
        && limits::text(&command.idempotency_key)
        && limits::digest(&command.request_digest);
    require(fits, Reason::Invalid)?;
    let request = idempotency::Request {
        scope: table::SESSION_CREATION_SCOPE,
        key: &command.idempotency_key,
        digest: &command.request_digest,
    };
    if let Some(session_id) = idempotency::previous_result(rows, context, &request)? {
        return Ok(Outcome::SessionClaimed(proto::SessionClaimed {
            session_id,
            ..proto::SessionClaimed::default()
        }));
    }
    let Some(engine) = engines::get(rows, &command.engine_id)? else {
        return refuse(Reason::NotFound);
    };
    // Forking an existing heap is not new work for its engine, so only a retired engine rejects it.
    let allowed = match command.heap_id.is_empty() {
        true => engine.state() == EngineState::Allowed,
        false => engine.state() != EngineState::Retired,
    };
    require(allowed, Reason::WrongState)?;
    let (name_key, key) = (
        table::session_name(&command.name),
        table::session(&command.session_id),
    );
    let taken = rows.contains(&name_key)? || rows.contains(&key)?;
    require(!taken, Reason::Exists)?;
    require_heap(rows, &command.heap_id, &command.engine_id)?;
    garbage::hold(rows, &command.heap_id)?;
    owners::charge(rows, context, context.owner, Charge::SESSION)?;
    rows.put_bytes(name_key, command.session_id.clone().into())?;
    restrictions::open_name(rows, &command.name)?;
    idempotency::remember(rows, context, &request, &command.session_id)?;
    if command.idle_secs > 0 {
        rows.put_bytes(table::idle_timeouts_used(), bytes::Bytes::new())?;
    }
    let record = SessionRecord {
        id: command.session_id,
        name: command.name,
        heap_id: command.heap_id,
        engine_id: command.engine_id,
        fence: context.index,
        created_ms: context.time_ms,
        principal: context.principal.to_owned(),
        allow_net: command.allow_net,
        allow_tools: command.allow_tools,
        persist_tmp: command.persist_tmp,
        labels: command.labels,
        idle_secs: command.idle_secs,
        ..SessionRecord::default()
    };
    rows.put(key, &record)?;
    Ok(claimed(record))
}

pub(super) fn move_to<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::MoveSession,
) -> Result<Outcome, Abort> {
    let fits = limits::random_id(&command.session_id)
        && command.heap_id.len() <= limits::ID_BYTES_MAX
        && command.notice.len() <= super::engine_moves::MOVE_NOTICE_BYTES_MAX;
    require(fits, Reason::Invalid)?;
    let key = table::session(&command.session_id);
    let Some(mut record) = rows.record::<SessionRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    require(!record.locked, Reason::HeldByAgent)?;
    if let Some(expected) = &command.if_heap {
        require(record.heap_id == *expected, Reason::Conflict)?;
    }
    if command.spares_waiting_tasks && record.heap_id != command.heap_id {
        waiting_tasks::require_none(rows, &record)?;
    }
    let left = record.clone();
    // Another history may move, unless the owner has chosen this engine.
    record
        .move_deferral
        .take_if(|deferral| deferral.kind() != proto::DeferralKind::Undone);
    if !command.engine_id.is_empty() {
        let Some(engine) = engines::get(rows, &command.engine_id)? else {
            return refuse(Reason::NotFound);
        };
        require(engine.state() != EngineState::Retired, Reason::WrongState)?;
        record.engine_id = command.engine_id;
        record.move_deferral = super::engine_moves::deferral_on_entry(&engine);
    }
    require_heap(rows, &command.heap_id, &record.engine_id)?;
    garbage::hold(rows, &command.heap_id)?;
    if command.keeps_left && record.heap_id != command.heap_id {
        left_heaps::record_previous_heap(rows, context, &left, LeftBy::Reset)?;
    }
    garbage::release(rows, &record.heap_id, context.time_ms)?;
    if let Some(added) = &command.restrictions {
        restrictions::narrow_session(&mut record, added)?;
    }
    record.heap_id = command.heap_id;
    record.migration_obstacle.clear();
    record.move_notice = command.notice;
    // Otherwise, a session that returns to an old heap would look idle.
    if context.level >= LEVEL_10 {
        record.reset_ms = context.time_ms;
    }
    record.fence = context.index;
    context.principal.clone_into(&mut record.principal);
    rows.put(key, &record)?;
    Ok(claimed(record))
}

pub(super) fn record_obstacle<V: View>(
    rows: &mut Transaction<V>,
    command: proto::RecordMigrationObstacle,
) -> Result<Outcome, Abort> {
    let fits = limits::random_id(&command.session_id) && limits::text(&command.reason);
    require(fits, Reason::Invalid)?;
    let key = table::session(&command.session_id);
    let Some(mut record) = rows.record::<SessionRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    require(record.reset_ms == command.if_reset_ms, Reason::Conflict)?;
    record.migration_obstacle = command.reason;
    rows.put(key, &record)?;
    Ok(done())
}

pub(super) fn rename<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::RenameSession,
) -> Result<Outcome, Abort> {
    let fits = limits::random_id(&command.session_id) && limits::name_of(context, &command.name);
    require(fits, Reason::Invalid)?;
    let key = table::session(&command.session_id);
    let Some(mut record) = rows.record::<SessionRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    if record.name == command.name {
        return Ok(claimed(record));
    }
    require(record.agent.is_empty(), Reason::HeldByAgent)?;
    // A rename cannot change the owner; that takes `HandOver`.
    let is_own = Name::from_stored(&record.name).owner() == context.owner;
    require(is_own, Reason::Invalid)?;
    let name_key = table::session_name(&command.name);
    if let Some(other) = rows.get(&name_key)? {
        require(command.replace, Reason::Exists)?;
        let other_key = table::session(&other);
        if let Some(other) = rows.record::<SessionRecord>(&other_key)? {
            require(other.agent.is_empty(), Reason::HeldByAgent)?;
            if command.keeps_left {
                left_heaps::record_previous_heap(rows, context, &other, LeftBy::Replacement)?;
            }
            if command.closes_name {
                restrictions::keep_with_head(rows, &other)?;
            }
            garbage::release(rows, &other.heap_id, context.time_ms)?;
            owners::refund(rows, context.owner, Charge::SESSION)?;
        }
        rows.delete(&other_key)?;
    }
    if command.closes_name {
        restrictions::close_name(rows, &record)?;
    }
    restrictions::open_name(rows, &command.name)?;
    rows.delete(&table::session_name(&record.name))?;
    rows.put_bytes(name_key, command.session_id.into())?;
    record.name = command.name;
    context.principal.clone_into(&mut record.principal);
    rows.put(key, &record)?;
    Ok(claimed(record))
}

/// Rejects the command unless the heap exists and belongs to `engine`. An empty id means the engine's base image.
fn require_heap<V: View>(
    rows: &mut Transaction<V>,
    heap: &[u8],
    engine: &[u8],
) -> Result<(), Abort> {
    if heap.is_empty() {
        return Ok(());
    }
    match rows.record::<CommitRecord>(&table::commit(heap))? {
        Some(commit) => require(commit.engine_id == engine, Reason::Invalid),
        None => refuse(Reason::NotFound),
    }
}

fn claimed(record: SessionRecord) -> Outcome {
    Outcome::SessionClaimed(proto::SessionClaimed {
        fence: record.fence,
        session_id: record.id,
        heap_id: record.heap_id,
        engine_id: record.engine_id,
    })
}

pub(super) fn delete<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::DeleteSession,
) -> Result<Outcome, Abort> {
    require(limits::random_id(&command.session_id), Reason::Invalid)?;
    let key = table::session(&command.session_id);
    let Some(record) = rows.record::<SessionRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    require(record.agent.is_empty(), Reason::HeldByAgent)?;
    let stands = command
        .if_heap
        .as_ref()
        .is_none_or(|heap| *heap == record.heap_id);
    require(stands, Reason::Conflict)?;
    if command.keeps_left {
        left_heaps::record_previous_heap(rows, context, &record, LeftBy::Deletion)?;
    }
    if command.closes_name {
        restrictions::keep_with_head(rows, &record)?;
        restrictions::close_name(rows, &record)?;
    }
    garbage::release(rows, &record.heap_id, context.time_ms)?;
    let name = Name::from_stored(&record.name);
    owners::refund(rows, name.owner(), Charge::SESSION)?;
    rows.delete(&table::session_name(name.as_stored()))?;
    rows.delete(&key)?;
    Ok(done())
}
