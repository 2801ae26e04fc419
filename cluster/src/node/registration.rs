//! Records a running node in the replicated state.

use std::sync::Arc;
use std::time::Instant;

use base::names::Writer;

use super::member_loops::{PROPOSAL_TIMEOUT, RETRY};
use super::{Core, Failure};
use crate::membership::founding_level::reported_level;
use crate::proto::command::Kind;
use crate::proto::reply::Outcome;
use crate::proto::{NodeUp, Reason, RegisterNode};

/// Registers this incarnation with its address and version. Retries until that succeeds or the node is rejected.
pub(super) async fn register_incarnation(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let marker = core.home.marker();
    let register = RegisterNode {
        name: marker.name.to_string(),
        address: core.address.clone(),
        directory_id: marker.directory_id.to_vec(),
        node: Some(member.node),
        // The leader recorded the role when it admitted the node.
        compute: false,
    };
    let facts = &core.options.facts;
    let up = NodeUp {
        node: member.node,
        incarnation: core.incarnation,
        address: core.address.clone(),
        version: facts.version.clone(),
        cpu_baseline: facts.cpu_baseline.clone(),
        engine_id: core
            .adopted_engine
            .get()
            .unwrap_or(&facts.engine_id)
            .clone(),
        http_address: facts.http_address.clone(),
        level: reported_level(&core),
    };
    for kind in [Kind::RegisterNode(register), Kind::NodeUp(up)] {
        if matches!(kind, Kind::NodeUp(_)) {
            core.wait_for_clock().await;
        }
        loop {
            let written = core
                .propose(
                    kind.clone(),
                    Writer::default(),
                    Instant::now() + PROPOSAL_TIMEOUT,
                )
                .await;
            match written.map(|committed| committed.reply.outcome) {
                Ok(Some(Outcome::Refused(refused))) => {
                    let gone = [Reason::NotFound, Reason::WrongState].map(i32::from);
                    if gone.contains(&refused.reason) {
                        return core
                            .stop_as_removed(Failure::Removed { name: marker.name })
                            .await;
                    }
                    if refused.reason == i32::from(Reason::Exists) {
                        let (name, node) = (marker.name.clone(), refused.actual);
                        let failure = Failure::Known { name, node };
                        // A name passes to a later id only after the removal of its previous holder.
                        if node > member.node {
                            return core.stop_as_removed(failure).await;
                        }
                        return core.fail(failure);
                    }
                    tracing::warn!(
                        reason = refused.reason,
                        "registration of this incarnation was rejected; will retry"
                    );
                    tokio::time::sleep(RETRY).await;
                }
                Ok(_) => break,
                Err(error) => {
                    tracing::info!(%error, "waiting for a leader");
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }
}

/// Returns whether the node has adopted an engine, or reports a level, that its record does not have yet.
pub(super) fn is_record_outdated(core: &Core, node: u64) -> bool {
    core.state.known_node(node).is_some_and(|record| {
        let is_current = record.incarnation == core.incarnation;
        (core.adopted_engine.get()).is_some_and(|adopted| record.engine_id != *adopted)
            || (is_current && record.level < reported_level(core))
    })
}
