//! The feature level of a node that joins.
//!
//! A registered node reports its level only when it comes up, and until then it does not count towards the cluster's
//! level. That is right for a node of the current level. An older node would receive commands that it does not know, so
//! the leader records its level for it before it replicates the log to it.

use std::time::Instant;

use base::names::Writer;

use super::change_error::ChangeError;
use super::discover::PeerInfo;
use crate::node::Core;
use crate::proto::command::Kind;
use crate::proto::{NodeDown, NodeUp};

/// Real incarnations are start times in milliseconds, so the node's own first one supersedes this one.
const PLACEHOLDER_INCARNATION: u64 = 1;

/// Checks the level of a node that asks to join.
///
/// # Errors
/// The cluster uses commands that the node does not know.
pub(super) fn check(core: &Core, joiner: &PeerInfo) -> Result<(), ChangeError> {
    let required = core.state.level_in_use();
    if joiner.level < required {
        return Err(ChangeError::TooOld {
            name: joiner.name.clone(),
            required,
        });
    }
    Ok(())
}

/// Stores the level of an older node in its record.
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
