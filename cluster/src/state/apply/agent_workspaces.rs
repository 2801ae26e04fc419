//! Reservations of workspaces, which exist while a node fills the session of a new agent.
//!
//! | command | state | effect |
//! |---|---|---|
//! | ReserveWorkspace | the incarnation has ended / there are too many reservations | STALE_INCARNATION / FULL |
//! | | otherwise | stores the reservation |
//! | CreateAgent | | ends the reservation |
//! | DiscardWorkspace | | ends the reservation, and deletes the session unless it has an agent |
//! | NodeUp, NodeDown, RemoveNode | | discards the workspaces of the incarnations that have ended |

use base::names::Name;
use bytes::Bytes;

use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, done, limits, nodes, require, sessions,
};
use crate::proto::{DeleteSession, DiscardWorkspace, Reason, ReserveWorkspace, SessionRecord};
use crate::state::level::LEVEL_11;
use crate::state::table;

/// Maximum number of reservations in the cluster, which bounds the work of one command.
const RESERVATIONS_MAX: usize = 4096;
/// Maximum number of reservations of an owner other than `admin`.
const OWNER_RESERVATIONS_MAX: usize = RESERVATIONS_MAX / 2;

fn reservation_keys<V: View>(rows: &Transaction<V>) -> Result<Vec<Bytes>, StoreError> {
    let prefix = table::workspace_reservation("");
    // UTF-8 never contains this byte.
    let end = [&prefix[..], &[0xff]].concat();
    rows.keys_before(&prefix, &end, RESERVATIONS_MAX)
}

pub(super) fn reserve<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &ReserveWorkspace,
) -> Result<Outcome, Abort> {
    require(limits::name_of(context, &command.name), Reason::Invalid)?;
    nodes::require_alive(rows, command.node, command.incarnation)?;
    let keys = reservation_keys(rows)?;
    require(keys.len() < RESERVATIONS_MAX, Reason::Full)?;
    if context.level >= LEVEL_11 && !context.owner.is_empty() {
        let prefix = table::workspace_reservation(Name::new(context.owner, "").as_stored());
        let owned = keys.iter().filter(|key| key.starts_with(&prefix)).count();
        require(owned < OWNER_RESERVATIONS_MAX, Reason::Full)?;
    }
    rows.put(table::workspace_reservation(&command.name), command)?;
    Ok(done())
}

pub(super) fn discard<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &DiscardWorkspace,
) -> Result<Outcome, Abort> {
    require(limits::name_of(context, &command.name), Reason::Invalid)?;
    remove(rows, context, &command.name)?;
    Ok(done())
}

pub(super) fn discard_abandoned<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
) -> Result<(), Abort> {
    for key in reservation_keys(rows)? {
        if let Some(reservation) = rows.record::<ReserveWorkspace>(&key)?
            && !nodes::is_alive(rows, reservation.node, reservation.incarnation)?
        {
            remove(rows, context, &reservation.name)?;
        }
    }
    Ok(())
}

fn remove<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    name: &str,
) -> Result<(), Abort> {
    rows.delete(&table::workspace_reservation(name))?;
    if let Some(id) = rows.get(&table::session_name(name))?
        && let Some(session) = rows.record::<SessionRecord>(&table::session(&id))?
        && session.agent.is_empty()
    {
        let delete = DeleteSession {
            session_id: session.id,
            ..DeleteSession::default()
        };
        sessions::delete(rows, context, &delete)?;
    }
    Ok(())
}
