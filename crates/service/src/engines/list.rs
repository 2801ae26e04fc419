//! Operator commands that list engines and change their state.

use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::time::Instant;

use cluster::names::Name;
use cluster::proto::command::Kind;
use cluster::proto::{EngineRecord, EngineState, SetEngineState};
use cluster::state::PAGE_ROWS_MAX;
use common::util::hex;

use super::{Engines, Error, WRITE_TIMEOUT};
use crate::proposal::Proposal;

/// An engine, with the sessions and nodes that use it.
#[derive(Clone, Debug, PartialEq)]
pub struct EngineInfo {
    /// The engine's record in the cluster state.
    pub record: EngineRecord,
    /// Number of sessions that use the engine.
    pub sessions: u64,
    /// Number of templates that use the engine.
    pub templates: u64,
    /// Names of the nodes that have this as their own engine.
    pub nodes: Vec<String>,
    /// Whether the cluster has lost one of the engine's blobs.
    pub is_lost: bool,
}

impl EngineInfo {
    /// Returns whether the engine's binary and base image are stored in the cluster.
    pub fn is_stored(&self) -> bool {
        !self.is_lost
            && !self.record.worker_blob.is_empty()
            && !self.record.base_image_blob.is_empty()
    }
}

impl Engines {
    /// Lists all engines of the cluster. This scans every session record.
    ///
    /// # Errors
    /// Fails if there is no leader or the cluster state cannot be read.
    pub async fn list(&self) -> Result<Vec<EngineInfo>, Error> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let state = self.0.cluster.linearizable(deadline).await?;
        let mut sessions: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
        let (all, mut after) = (Name::from_stored(""), None);
        loop {
            let page = state.sessions(&all, after.as_ref(), PAGE_ROWS_MAX).await?;
            after = page.rows.last().map(|it| Name::from_stored(&it.name));
            for session in page.rows {
                *sessions.entry(session.engine_id).or_default() += 1;
            }
            if !page.more {
                break;
            }
        }
        let nodes = state.known_nodes();
        let engines = state.engines().await?.rows.into_iter();
        Ok(engines
            .map(|record| {
                let own = nodes.iter().filter(|node| node.engine_id == record.id);
                EngineInfo {
                    sessions: sessions.get(&record.id).copied().unwrap_or(0),
                    templates: state
                        .templates()
                        .all()
                        .filter(|it| it.engine_id == record.id)
                        .count() as u64,
                    nodes: own.map(|node| node.name.clone()).collect(),
                    is_lost: self.has_lost_blob(&record),
                    record,
                }
            })
            .collect())
    }

    /// Sets the state of the engine whose id starts with `id`, and returns the full id.
    ///
    /// # Errors
    /// Fails if the prefix does not match exactly one engine, or if the engine is retired, which is permanent.
    pub async fn set_state(&self, id: &str, state: EngineState) -> Result<String, Error> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let reader = self.0.cluster.linearizable(deadline).await?;
        let engines = reader.engines().await?.rows;
        let fits = |record: &&EngineRecord| hex::encode(&record.id).starts_with(id);
        let found: Vec<_> = engines.iter().filter(fits).collect();
        let [record] = found[..] else {
            return Err(Error::Ambiguous {
                given: id.to_owned(),
                found: found.len(),
            });
        };
        let set = SetEngineState {
            id: record.id.clone(),
            state: state.into(),
        };
        let kind = Kind::SetEngineState(set);
        Proposal::internal(&self.0.cluster, kind, deadline)
            .applied_locally()
            .commit(Error::refused)
            .await?;
        // This node's next run must not rely on a cached check.
        self.0
            .seen
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clear();
        Ok(hex::encode(&record.id))
    }
}
