//! The feature level of a node that joins.
//!
//! A registered node reports its level only when it comes up, and until then it does not count towards the cluster's
//! level. That is right for a node of the current level. An older node would receive commands that it does not know, so
//! the leader records its level for it before it replicates the log to it.

use std::time::{Duration, Instant};

use base::names::Writer;
use tonic::Code;

use super::change_error::ChangeError;
use super::discover::PeerInfo;
use crate::architecture::Architecture;
use crate::node::Core;
use crate::proto::admin_client::AdminClient;
use crate::proto::command::Kind;
use crate::proto::{ListKeysRequest, NodeDown, NodeUp};
use crate::state::Feature;

pub(super) const LEVEL_OF_0_1_0: u32 = 3;
const LEVEL_OF_0_2_0: u32 = 7;
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Real incarnations are start times in milliseconds, so the node's own first one supersedes this one.
const PLACEHOLDER_INCARNATION: u64 = 1;

/// Returns the level of a node that asks to join.
///
/// # Errors
/// The node does not answer, or the cluster has already applied commands that the node does not know.
pub(super) async fn check(core: &Core, joiner: &PeerInfo) -> Result<u32, ChangeError> {
    let level = match joiner.level {
        Some(level) => level,
        None => probe(core, &joiner.route.address)
            .await
            .ok_or_else(|| ChangeError::NotThere {
                address: joiner.route.address.clone(),
            })?,
    };
    let required = core.state.applied_level();
    if level < required {
        return Err(ChangeError::TooOld {
            name: joiner.name.clone(),
            level,
            required,
        });
    }
    Ok(level)
}

/// Checks that all members can work with a node of `architecture`.
///
/// # Errors
/// A member is too old.
pub(crate) fn check_architecture(
    core: &Core,
    architecture: Architecture,
) -> Result<(), ChangeError> {
    match core.state.member_below_level(architecture.required_level()) {
        None => Ok(()),
        Some(node) => Err(ChangeError::Architecture {
            architecture,
            member: core.peers.name_of(node),
        }),
    }
}

/// Checks that all members support compute nodes.
///
/// # Errors
/// A member is too old, or this node cannot tell because it has no leader.
pub(super) async fn check_compute(core: &Core, deadline: Instant) -> Result<(), ChangeError> {
    let caught_up = core.linearizable(deadline).await;
    caught_up.map_err(|_| ChangeError::Unknown)?;
    match core.state.member_below(Feature::ComputeNodes) {
        None => Ok(()),
        Some(node) => Err(ChangeError::ComputeUnsupported {
            member: core.peers.name_of(node),
        }),
    }
}

/// Releases 0.1.0 and 0.2.0 report no level and the same version, but only 0.2.0 implements `ListKeys`.
async fn probe(core: &Core, address: &str) -> Option<u32> {
    let mut client = AdminClient::new(core.peers.connect_as_operator(address).ok()?);
    let reply = tokio::time::timeout(PROBE_TIMEOUT, client.list_keys(ListKeysRequest {}));
    match reply.await.ok()? {
        Ok(_) => Some(LEVEL_OF_0_2_0),
        Err(status) if status.code() == Code::Unimplemented => Some(LEVEL_OF_0_1_0),
        Err(_) => None,
    }
}

/// Stores the level of an older node in its record, using only commands that every release knows.
///
/// # Errors
/// A proposal failed. Repeating the call is safe.
pub(super) async fn record(
    core: &Core,
    node: u64,
    address: &str,
    level: u32,
    deadline: Instant,
) -> Result<(), ChangeError> {
    if level >= core.options.level {
        return Ok(());
    }
    let incarnation = PLACEHOLDER_INCARNATION;
    let up = NodeUp {
        node,
        incarnation,
        address: address.to_owned(),
        level,
        ..NodeUp::default()
    };
    // `apply` refuses both as stale if the node has come up meanwhile, which is as good.
    for command in [
        Kind::NodeUp(up),
        Kind::NodeDown(NodeDown { node, incarnation }),
    ] {
        core.propose(command, Writer::default(), deadline).await?;
    }
    Ok(())
}
