//! Operator commands that list engines and change their state.

use std::time::Instant;

use base::names::Name;
use cluster::proto::command::Kind;
use cluster::proto::{EngineNotice, EngineRecord, EngineState, SetEngineState};
use common::util::hex;

use super::{Engines, Error, WRITE_TIMEOUT};
use crate::proposal::Proposal;

/// Maximum number of sessions, and of programs, that an engine's entry names.
const NAMED_MAX: usize = 10;

/// An engine, with the sessions and nodes that use it.
#[derive(Clone, Debug, PartialEq)]
pub struct EngineInfo {
    /// The engine's record in the cluster state.
    pub record: EngineRecord,
    /// Number of sessions that use the engine.
    pub sessions: u64,
    /// The first few of those sessions.
    pub session_names: Vec<Name>,
    /// Number of unfinished durable programs that started in the engine.
    pub programs: u64,
    /// The ids of the first few of those programs.
    pub program_ids: Vec<String>,
    /// The templates that use the engine.
    pub templates: Vec<Name>,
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
    /// Lists all engines of the cluster.
    ///
    /// # Errors
    /// Fails if there is no leader or the cluster state cannot be read.
    pub async fn list(&self) -> Result<Vec<EngineInfo>, Error> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let state = self.0.cluster.linearizable(deadline).await?;
        let nodes = state.known_nodes();
        let mut engines = Vec::new();
        for record in state.engines().await?.rows {
            let own = nodes.iter().filter(|node| node.engine_id == record.id);
            let nodes = own.map(|node| node.name.clone()).collect();
            let counts = state.engine_counts(&record.id).await?;
            let sessions = state
                .engine_sessions(&record.id, None, NAMED_MAX)
                .await?
                .rows;
            let programs = state
                .engine_programs(&record.id, None, NAMED_MAX)
                .await?
                .rows;
            engines.push(EngineInfo {
                sessions: counts.sessions,
                session_names: sessions
                    .iter()
                    .map(|session| Name::from_stored(&session.name))
                    .collect(),
                programs: counts.programs,
                program_ids: programs.into_iter().map(|task| task.id).collect(),
                templates: state
                    .templates()
                    .all()
                    .filter(|template| template.engine_id == record.id)
                    .map(|template| Name::from_stored(&template.name))
                    .collect(),
                nodes,
                is_lost: self.has_lost_blob(&record),
                record,
            });
        }
        Ok(engines)
    }

    /// Names the nodes whose own engine is registered and not retired, but not stored. This reads only memory.
    pub fn nodes_with_unstored_engine(&self) -> Vec<String> {
        let state = self.0.cluster.state();
        let engines = state.known_engines();
        let is_unstored = |record: &EngineRecord| {
            let lacks_blob = record.worker_blob.is_empty() || record.base_image_blob.is_empty();
            record.state() != EngineState::Retired && (lacks_blob || self.has_lost_blob(record))
        };
        let nodes = state.known_nodes().into_iter();
        nodes
            .filter(|node| engines.get(&node.engine_id).is_some_and(is_unstored))
            .map(|node| node.name)
            .collect()
    }

    /// Lists the engines that are suspended or older than this node's. This reads only memory.
    pub fn notices(&self) -> Vec<EngineNotice> {
        let state = self.0.cluster.state();
        let nodes = state.known_nodes();
        let own = self.own();
        let own_version = version_numbers(&own.facts().v8_version);
        let mut notices = Vec::new();
        for record in state.known_engines().all() {
            let version = version_numbers(&record.v8_version);
            // Releases can share a version of V8, and still differ in the worker's own fixes.
            let is_superseded =
                record.id != own.id().0 && nodes.iter().all(|node| node.engine_id != record.id);
            let older = version < own_version || (version == own_version && is_superseded);
            if record.state() != EngineState::Retired && (older || record.suspended) {
                notices.push(EngineNotice {
                    id: hex::encode(&record.id),
                    v8_version: record.v8_version.clone(),
                    older,
                    suspended: record.suspended,
                });
            }
        }
        notices
    }

    /// Finds the one engine whose id starts with `prefix`.
    pub async fn find(&self, prefix: &str) -> Result<EngineRecord, Error> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let engines = self.0.cluster.linearizable(deadline).await?.known_engines();
        // An empty prefix, as from an unset shell variable, must not select a cluster's only engine.
        let fits = |record: &&EngineRecord| {
            !prefix.is_empty() && hex::encode(&record.id).starts_with(prefix)
        };
        let found: Vec<_> = engines.all().iter().filter(fits).collect();
        match found[..] {
            [record] => Ok(record.clone()),
            _ => Err(Error::Ambiguous {
                given: prefix.to_owned(),
                found: found.len(),
            }),
        }
    }

    /// Sets the state of the engine whose id starts with `id`, and returns the full id.
    ///
    /// # Errors
    /// Fails if the prefix does not match exactly one engine, or if the engine is retired, which is permanent.
    pub async fn set_state(&self, id: &str, state: EngineState) -> Result<String, Error> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let record = self.find(id).await?;
        let set = SetEngineState {
            id: record.id.clone(),
            state: state.into(),
            suspended: None,
        };
        let kind = Kind::SetEngineState(set);
        Proposal::internal(&self.0.cluster, kind, deadline)
            .applied_locally()
            .commit(Error::refused)
            .await?;
        Ok(hex::encode(&record.id))
    }
}

/// The numeric components of a V8 version such as `15.2.124.1-rusty`.
fn version_numbers(version: &str) -> Vec<u32> {
    version
        .split(['.', '-', ' '])
        .map_while(|part| part.parse().ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_numerically() {
        assert_eq!(version_numbers("15.2.124.1-rusty"), [15, 2, 124, 1]);
        assert!(version_numbers("15.9.1") < version_numbers("15.10.0"));
    }
}
