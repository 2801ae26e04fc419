//! Takes a member out of service, and puts it back.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cluster::proto::{
    AdminEngine, AdminMember, ListEnginesRequest, NodeStatusReply, SetDrainingRequest,
};

use super::args::OutputFormat;
use super::connection::{Connection, member};
use super::error::AdminError;
use super::members::{move_lead, report_change};
use crate::cli::Exit;

/// Time for a drained leader to transfer the leadership by itself.
const HAND_OVER_GRACE: Duration = Duration::from_secs(1);

pub(super) async fn set_draining(
    connection: &Connection,
    name: &str,
    draining: bool,
) -> Result<(), AdminError> {
    let request = SetDrainingRequest {
        target: None,
        member: name.to_owned(),
        draining,
    };
    let set = connection.call(request, async |mut client, request| {
        client.set_draining(request).await
    });
    set.await.map(|_| ())
}

/// Waits until the other members no longer depend on a drained node.
pub(super) async fn wait_idle(connection: &Connection, name: &str) -> Result<(), AdminError> {
    wait_for_runs(connection, name).await?;
    wait_for_stored_engine(connection, name).await
}

/// The node's binary may be the last one with the engine of some sessions, and may be about to be replaced.
async fn wait_for_stored_engine(connection: &Connection, name: &str) -> Result<(), AdminError> {
    let waiting = "the node's engine is not stored yet (see `mcp-v8 admin engines`), so do not upgrade the node";
    let stored = connection.wait(waiting, async |status| {
        let Some(drained) = member(status, name).filter(|member| member.alive) else {
            return Some(Ok(()));
        };
        // Only the leader is sure to know an engine that was just registered.
        if let Some(unstored) = status
            .unstored_engines
            .as_ref()
            .filter(|_| status.leader == status.node)
        {
            return (!unstored.nodes.contains(&drained.name)).then_some(Ok(()));
        }
        let is_pending = |engine: &AdminEngine| {
            !engine.kept && engine.state != "retired" && engine.nodes.contains(&drained.name)
        };
        let listed = connection.call(ListEnginesRequest {}, async |mut client, request| {
            client.list_engines(request).await
        });
        match listed.await {
            Ok(reply) if reply.engines.iter().any(is_pending) => None,
            listed => Some(listed.map(drop)),
        }
    });
    stored.await?
}

async fn wait_for_runs(connection: &Connection, name: &str) -> Result<(), AdminError> {
    let fewest = AtomicU64::new(u64::MAX);
    connection
        .wait("the node is still running code or agents", async |status| {
            if member(status, name).is_none_or(|member| !member.alive) {
                // A dead node has no executions left.
                return Some(());
            }
            for channel in connection.channels() {
                if let Ok(of_node) = connection.status_of(channel, name).await {
                    // Until the node itself has seen the drain, it may accept another execution.
                    let knows = member(&of_node, name).is_some_and(|itself| itself.draining);
                    let left = of_node.executions_running
                        + of_node.executions_queued
                        + of_node.agents_running;
                    if left < fewest.fetch_min(left, Ordering::Relaxed) && left > 0 {
                        connection
                            .observe_progress(format!("{name} still has {left} runs and agents"));
                    }
                    return (knows && left == 0).then_some(());
                }
            }
            None
        })
        .await
}

/// Waits until a drained node no longer leads. Returns true if it still leads because no other voter can.
async fn await_hand_over(connection: &Connection, name: &str) -> Result<bool, AdminError> {
    let started = Instant::now();
    let handed_over = connection.wait("the node is still the leader", async |status| {
        let drained = member(status, name)?;
        // The leader id is 0 during an election.
        if ![0, drained.node].contains(&status.leader) {
            return Some(Ok(false));
        }
        let Some(successor) = successor(connection, status, drained.node).await else {
            return Some(Ok(true));
        };
        if status.leader == 0 || started.elapsed() < HAND_OVER_GRACE {
            return None;
        }
        move_lead(connection, &successor.name).await.err().map(Err)
    });
    handed_over.await?
}

/// A voter other than `drained` that responds, takes work and has free disk space.
pub(super) async fn successor<'a>(
    connection: &Connection,
    status: &'a NodeStatusReply,
    drained: u64,
) -> Option<&'a AdminMember> {
    let may_lead = |member: &&AdminMember| {
        member.node != drained && member.voter && member.alive && !member.draining
    };
    for candidate in status.members.iter().filter(may_lead) {
        let answer = connection.first_status_of(&candidate.name).await;
        if answer.is_some_and(|(_, reply)| !matches!(reply.disk.as_str(), "low" | "full")) {
            return Some(candidate);
        }
    }
    None
}

/// Stops a node from accepting new work. Unless `no_wait` is set, waits until it is idle and no longer the leader.
pub async fn drain(
    connection: &Connection,
    form: OutputFormat,
    name: &str,
    no_wait: bool,
) -> Result<Exit, AdminError> {
    set_draining(connection, name, true).await?;
    if no_wait {
        return report_change(form, name, "accepts no new work");
    }
    wait_idle(connection, name).await?;
    let leads = await_hand_over(connection, name).await?;
    let done = if leads {
        "is drained, but remains the leader because no other voter can take over"
    } else {
        "is drained"
    };
    report_change(form, name, done)
}

/// Lets a drained node accept work again.
pub async fn undrain(
    connection: &Connection,
    form: OutputFormat,
    name: &str,
) -> Result<Exit, AdminError> {
    set_draining(connection, name, false).await?;
    report_change(form, name, "takes work")
}
