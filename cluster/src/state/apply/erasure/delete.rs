//! Deletes the rows that the leader has chosen for an erasure (see `ErasurePlan`).
//!
//! | command | state | effect |
//! |---|---|---|
//! | EraseRows | the erasure is not DELETING | WRONG_STATE |
//! | | a row is gone or belongs to another owner, or a heap is referenced or pinned | skips it |
//! | | otherwise | marks the heaps, deletes the rows, and replies with the number of both |

use base::names::Name;
use bytes::Bytes;

use super::load;
use crate::proto::{
    self, AgentNotification, AgentRecord, CommitRecord, ErasureKind, ErasurePhase,
    IdempotencyRecord, KeyRecord, LeftHeapRecord, OwnerRecord, Reason, ReserveWorkspace,
    SessionRecord, SettlementRecord, TagRecord, TaskRecord, TemplateRecord,
};
use crate::state::apply::{
    Abort, Context, Outcome, PURGED_MAX, Transaction, View, agent_rows, agents, idempotency,
    limits, purge, refuse, require, restrictions, sessions, tags, task_rows, templates,
};
use crate::state::table::{self, Table};

pub(in crate::state::apply) fn erase_rows<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::EraseRows,
) -> Result<Outcome, Abort> {
    require(
        command.marks.len() + command.rows.len() <= PURGED_MAX,
        Reason::Invalid,
    )?;
    let mut erasures = load(rows)?.erasures.into_iter();
    let record =
        erasures.find(|record| record.id == command.id && record.phase() == ErasurePhase::Deleting);
    let Some(target) = record.and_then(|record| record.target) else {
        return refuse(Reason::WrongState);
    };
    let context = Context {
        owner: &target.owner,
        quota: None,
        ..*context
    };
    let mut count = 0;
    for heap in &command.marks {
        let key = table::commit(heap);
        if let Some(mut commit) = rows.record::<CommitRecord>(&key)? {
            commit.erasure_mark = target.mark();
            rows.put(key, &commit)?;
            count += 1;
        }
    }
    // An erased owner leaves no row behind.
    let closes_names = target.kind() != ErasureKind::Owner && restrictions::may_close_names(rows)?;
    for key in command.rows {
        count += u32::from(erase_row(rows, &context, &Bytes::from(key), closes_names)?);
    }
    Ok(Outcome::Expired(proto::Expired { count }))
}

/// Deletes one row of the context's owner, and returns whether anything changed.
fn erase_row<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    key: &Bytes,
    closes_names: bool,
) -> Result<bool, Abort> {
    let owner = context.owner;
    let owns = |name: &str| {
        let name = Name::from_stored(name);
        name.owner() == owner || base::chat_names::account_of(name.owner()) == owner
    };
    let Some(row_table) = Table::of(key) else {
        return refuse(Reason::Invalid);
    };
    match row_table {
        Table::Sessions => match rows.record::<SessionRecord>(key)? {
            Some(session) if owns(&session.name) && session.agent.is_empty() => {
                let delete = proto::DeleteSession {
                    session_id: session.id,
                    closes_name: closes_names,
                    ..proto::DeleteSession::default()
                };
                sessions::delete(rows, context, &delete).map(|_| true)
            }
            _ => Ok(false),
        },
        Table::Tasks => match rows.record::<TaskRecord>(key)? {
            Some(mut task) if task.owner == owner => {
                if task_rows::is_live(task.state()) {
                    task = agent_rows::cancel_task(rows, context, &task)?;
                }
                task_rows::remove(rows, context, &task).map(|()| true)
            }
            _ => Ok(false),
        },
        Table::Agents => match rows.record::<AgentRecord>(key)? {
            Some(agent) if agent.owner == owner => {
                let delete = proto::DeleteAgent {
                    id: agent.id,
                    deletes_tasks: true,
                };
                agents::delete(rows, context, &delete).map(|_| true)
            }
            _ => Ok(false),
        },
        Table::Tags => match rows.record::<TagRecord>(key)? {
            Some(tag) if owns(&tag.name) => {
                let delete = proto::DeleteTag {
                    name: tag.name,
                    if_version: None,
                };
                tags::delete(rows, context, &delete).map(|_| true)
            }
            _ => Ok(false),
        },
        Table::Templates => match rows.record::<TemplateRecord>(key)? {
            Some(template) if owns(&template.name) => {
                let delete = proto::DeleteTemplate {
                    name: template.name,
                };
                templates::delete(rows, context, &delete).map(|_| true)
            }
            _ => Ok(false),
        },
        Table::LeftHeaps => match rows.record::<LeftHeapRecord>(key)? {
            Some(entry) if owns(&entry.name) => {
                rows.delete(&table::left_heap_age(entry.left_ms, key))?;
                rows.delete(key)?;
                Ok(true)
            }
            _ => Ok(false),
        },
        // The commits of a transferred session keep their former owner, so only references protect a heap.
        Table::Commits => {
            let command = proto::PurgeHeaps {
                heaps: vec![key[1..].to_vec()],
                reflog: Vec::new(),
            };
            let outcome = purge::heaps(rows, context, &command)?;
            Ok(matches!(outcome, Outcome::HeapsPurged(purged) if purged.heaps > 0))
        }
        Table::IdempotencyKeys => {
            let Some((key_owner, scope)) = table::idempotency_parts(key) else {
                return Ok(false);
            };
            let record = rows.record::<IdempotencyRecord>(key)?.unwrap_or_default();
            // A transfer leaves the keys with the former owner.
            let is_own = key_owner == owner
                || may_erase_keys_of(rows, owner, scope)?
                || may_erase_keys_of(rows, owner, &record.made)?;
            Ok(is_own && idempotency::delete(rows, context, key)?)
        }
        Table::Keys => delete_if(rows, key, |record: KeyRecord| record.owner == owner),
        Table::Owners => delete_if(rows, key, |usage: OwnerRecord| usage.is_zero()),
        Table::AgentNotifications => delete_if(rows, key, |event: AgentNotification| {
            event.agent.is_some_and(|agent| agent.owner == owner)
        }),
        Table::Meta if key.starts_with(&table::workspace_reservation("")) => {
            delete_if(rows, key, |reservation: ReserveWorkspace| {
                owns(&reservation.name)
            })
        }
        Table::Meta if key.starts_with(&table::closed_names(owner)) => {
            delete_if(rows, key, |(): ()| true)
        }
        Table::Settlements => clear_stored_reply(rows, key),
        _ => refuse(Reason::Invalid),
    }
}

/// Whether `id` names a task or a session of `owner`, or a deleted session.
fn may_erase_keys_of<V: View>(
    rows: &mut Transaction<V>,
    owner: &str,
    id: &[u8],
) -> Result<bool, Abort> {
    if let Ok(id) = std::str::from_utf8(id)
        && let Some(task) = rows.record::<TaskRecord>(&table::task(id))?
    {
        return Ok(task.owner == owner);
    }
    if !limits::random_id(id) {
        return Ok(false);
    }
    let session = rows.record::<SessionRecord>(&table::session(id))?;
    Ok(session.is_none_or(|session| Name::from_stored(&session.name).owner() == owner))
}

fn delete_if<V: View, M: prost::Message + Default>(
    rows: &mut Transaction<V>,
    key: &Bytes,
    condition: impl FnOnce(M) -> bool,
) -> Result<bool, Abort> {
    let is_deleted = rows.record::<M>(key)?.is_some_and(condition);
    if is_deleted {
        rows.delete(key)?;
    }
    Ok(is_deleted)
}

/// Removes a run's result from the stored reply to a proposal. The row must stay, to deduplicate the proposal.
fn clear_stored_reply<V: View>(rows: &mut Transaction<V>, key: &Bytes) -> Result<bool, Abort> {
    // A missing row must not be touched: it could be the one that this entry is about to add.
    if rows
        .keys_before(key, &table::end_of_prefix(key), 1)?
        .is_empty()
    {
        return Ok(false);
    }
    let mut record = rows.record::<SettlementRecord>(key)?.unwrap_or_default();
    let outcome = record
        .reply
        .as_mut()
        .and_then(|reply| reply.outcome.as_mut());
    let Some(Outcome::HeapCommitted(committed)) = outcome else {
        return Ok(false);
    };
    committed.reply.clear();
    rows.put(key.clone(), &record)?;
    Ok(true)
}

impl OwnerRecord {
    /// Whether the owner is charged for nothing.
    pub(in crate::state) fn is_zero(&self) -> bool {
        (self.sessions, self.tasks, self.stored_bytes) == (0, 0, 0)
    }
}
