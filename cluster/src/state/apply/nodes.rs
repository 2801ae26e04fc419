//! Node registration and liveness.
//!
//! | command | state | effect |
//! |---|---|---|
//! | RegisterNode | the name is free | creates a record with the next id, or with `node` if that member has no record |
//! | | the name is registered with the same directory | updates the address and returns the same id |
//! | | another node has the name or the directory | EXISTS, `actual` = its id |
//! | NodeUp | older incarnation | STALE_INCARNATION, `actual` = the current one |
//! | | same or newer incarnation | marks the node alive; deletes the stored replies of older incarnations |
//! | NodeDown | current incarnation | marks the node as not alive |
//! | | any other incarnation | STALE_INCARNATION |
//! | SetNodeDraining | | sets the flag |
//! | RemoveNode | still a member | WRONG_STATE |
//! | | otherwise | deletes the record, name and stored replies; the id is never reused |
//!
//! A node that was wrongly declared dead recovers by sending NodeUp with the same incarnation. Other nodes may have
//! taken over its claims by then, which the fences detect. NodeDown does not touch the node's sessions or tasks, since
//! there may be any number. Instead, `sessions` and `tasks` check the owning incarnation when another node wants one.

use base::ids::NodeName;
use prost::Message as _;

use super::{
    Abort, Context, Outcome, Transaction, View, done, erasure, limits, quorum, refuse, refuse_as,
    require, settlement,
};
use crate::proto::{self, NodeRecord, Reason};
use crate::state::{StoreError, table};

/// Maximum number of registered nodes.
pub(super) const NODES_MAX: usize = 1024;

/// Looks up a node's record.
pub(super) fn get<V: View>(
    rows: &mut Transaction<V>,
    id: u64,
) -> Result<Option<NodeRecord>, StoreError> {
    rows.record(&table::node(id))
}

/// Returns whether this incarnation is the node's current one and is recorded as alive.
pub(super) fn is_alive<V: View>(
    rows: &mut Transaction<V>,
    id: u64,
    incarnation: u64,
) -> Result<bool, StoreError> {
    let record = get(rows, id)?;
    Ok(record.is_some_and(|record| record.alive && record.incarnation == incarnation))
}

/// Rejects the command unless this incarnation is current and alive.
pub(super) fn require_alive<V: View>(
    rows: &mut Transaction<V>,
    id: u64,
    incarnation: u64,
) -> Result<(), Abort> {
    if is_alive(rows, id, incarnation)? {
        return Ok(());
    }
    let actual = get(rows, id)?.map_or(0, |record| record.incarnation);
    refuse_as(Reason::StaleIncarnation, actual)
}

fn id_by_name<V: View>(rows: &mut Transaction<V>, name: &str) -> Result<Option<u64>, StoreError> {
    let key = table::node_name(name);
    match rows.get(&key)? {
        None => Ok(None),
        Some(value) => u64::decode(value)
            .map(Some)
            .map_err(|source| StoreError::malformed(&key, source)),
    }
}

pub(super) fn register<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::RegisterNode,
) -> Result<Outcome, Abort> {
    let fits = command.name.parse::<NodeName>().is_ok()
        && limits::text(&command.address)
        && limits::random_id(&command.directory_id)
        && command.node != Some(0)
        && !(command.compute && command.node.is_some());
    require(fits, Reason::Invalid)?;
    let registered = |node| Outcome::NodeRegistered(proto::NodeRegistered { node });

    if let Some(id) = id_by_name(rows, &command.name)? {
        let Some(record) = get(rows, id)? else {
            return refuse_as(Reason::Exists, id);
        };
        let same = record.directory_id == command.directory_id
            && command.node.is_none_or(|wanted| wanted == id);
        if !same {
            return refuse_as(Reason::Exists, id);
        }
        let record = NodeRecord {
            address: command.address,
            changed_ms: context.time_ms,
            principal: context.principal.to_owned(),
            ..record
        };
        rows.put(table::node(id), &record)?;
        return Ok(registered(id));
    }

    let known = rows.keys_before(
        &table::Table::Nodes.key(&[]),
        &table::Table::Nodes.end(),
        NODES_MAX,
    )?;
    require(known.len() < NODES_MAX, Reason::WrongState)?;
    for key in known {
        let record: Option<NodeRecord> = rows.record(&key)?;
        if let Some(other) = record.filter(|other| other.directory_id == command.directory_id) {
            return refuse_as(Reason::Exists, other.id);
        }
    }

    let id = match command.node {
        Some(id) => {
            if rows.contains(&table::node(id))? {
                return refuse_as(Reason::Exists, id);
            }
            let membership = quorum::membership(rows)?;
            let planned = membership.is_some_and(|members| members.members.contains_key(&id));
            require(planned, Reason::WrongState)?;
            id
        }
        None => {
            let id = quorum::next_node(rows)?;
            let Some(next) = id.checked_add(1) else {
                return refuse(Reason::WrongState);
            };
            quorum::set_next_node(rows, next)?;
            id
        }
    };
    let record = NodeRecord {
        id,
        name: command.name,
        address: command.address,
        directory_id: command.directory_id,
        compute: command.compute,
        changed_ms: context.time_ms,
        principal: context.principal.to_owned(),
        ..NodeRecord::default()
    };
    erasure::node_added(rows, context, id)?;
    rows.put_bytes(table::node_name(&record.name), id.encode_to_vec().into())?;
    rows.put(table::node(id), &record)?;
    Ok(registered(id))
}

pub(super) fn up<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::NodeUp,
) -> Result<Outcome, Abort> {
    let fits = command.incarnation > 0
        && limits::text(&command.address)
        && limits::text(&command.version)
        && limits::text(&command.cpu_baseline)
        && limits::text(&command.http_address)
        && command.engine_id.len() <= limits::ID_BYTES_MAX;
    require(fits, Reason::Invalid)?;
    let Some(record) = get(rows, command.node)? else {
        return refuse(Reason::NotFound);
    };
    if command.incarnation < record.incarnation {
        return refuse_as(Reason::StaleIncarnation, record.incarnation);
    }
    settlement::delete_incarnations(rows, command.node, Some(command.incarnation))?;
    let record = NodeRecord {
        incarnation: command.incarnation,
        alive: true,
        address: command.address,
        version: command.version,
        cpu_baseline: command.cpu_baseline,
        engine_id: command.engine_id,
        http_address: command.http_address,
        level: command.level,
        changed_ms: context.time_ms,
        principal: context.principal.to_owned(),
        ..record
    };
    rows.put(table::node(record.id), &record)?;
    Ok(done())
}

pub(super) fn down<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::NodeDown,
) -> Result<Outcome, Abort> {
    let Some(mut record) = get(rows, command.node)? else {
        return refuse(Reason::NotFound);
    };
    if command.incarnation != record.incarnation {
        return refuse_as(Reason::StaleIncarnation, record.incarnation);
    }
    if record.alive {
        record.alive = false;
        record.changed_ms = context.time_ms;
        context.principal.clone_into(&mut record.principal);
        rows.put(table::node(record.id), &record)?;
    }
    Ok(done())
}

pub(super) fn set_draining<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::SetNodeDraining,
) -> Result<Outcome, Abort> {
    let Some(mut record) = get(rows, command.node)? else {
        return refuse(Reason::NotFound);
    };
    if record.draining != command.draining {
        record.draining = command.draining;
        record.changed_ms = context.time_ms;
        context.principal.clone_into(&mut record.principal);
        rows.put(table::node(record.id), &record)?;
    }
    Ok(done())
}

pub(super) fn remove<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::RemoveNode,
) -> Result<Outcome, Abort> {
    let Some(record) = get(rows, command.node)? else {
        return refuse(Reason::NotFound);
    };
    let membership = quorum::membership(rows)?;
    let member = membership.is_some_and(|members| members.members.contains_key(&record.id));
    require(!member, Reason::WrongState)?;
    settlement::delete_incarnations(rows, record.id, None)?;
    erasure::node_removed(rows, context, &record)?;
    rows.delete(&table::node_name(&record.name))?;
    rows.delete(&table::node(record.id))?;
    Ok(done())
}
