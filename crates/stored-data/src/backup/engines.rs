//! Makes sure that a backup has the engines of its sessions, which nodes store only some seconds after their first use.

use std::collections::BTreeSet;

use base::names::Name;
use cluster::state::{PAGE_ROWS_MAX, SnapshotFile, StateReader, StoreError};
use futures::future::join_all;

use super::{Backups, Error};

/// An export is repeated if an engine was registered or stored meanwhile.
const EXPORTS_MAX: usize = 3;

/// The engines that are in use but absent from a snapshot, and the sessions that need them.
#[derive(Default)]
pub(super) struct MissingEngines {
    pub ids: BTreeSet<Vec<u8>>,
    pub sessions: Vec<String>,
    /// The number of further sessions, which are too many to name.
    pub unnamed_sessions: u64,
}

/// Stores the pending engines if the cluster has a quorum, and exports the state. Also returns the export's log index.
pub(super) async fn export_state(
    backups: &Backups,
    has_quorum: bool,
) -> Result<(u64, SnapshotFile, MissingEngines), Error> {
    let state = backups.cluster.state();
    for _ in 0..EXPORTS_MAX {
        let pending = backups.engines.unstored().await?;
        if has_quorum {
            let mut stores = Vec::new();
            for id in &pending {
                stores.push(backups.engines.try_complete_storing(*id));
            }
            join_all(stores).await;
        }
        let records = state.engines().await?.rows;
        let unstored = backups.engines.unstored().await?;
        let (index, file) = state.export().await?;
        if records == state.engines().await?.rows && unstored.iter().all(|id| pending.contains(id))
        {
            let unstored = unstored.iter().map(|id| id.0.to_vec()).collect();
            return Ok((index, file, find_users(state, &unstored).await?));
        }
    }
    Err(Error::EnginesPending)
}

async fn find_users(
    state: &StateReader,
    unstored: &BTreeSet<Vec<u8>>,
) -> Result<MissingEngines, StoreError> {
    let mut missing = MissingEngines::default();
    if unstored.is_empty() {
        return Ok(missing);
    }
    for template in state.templates().all() {
        missing
            .ids
            .extend(unstored.get(&template.engine_id).cloned());
    }
    for engine in unstored {
        let count = state.engine_counts(engine).await?.sessions;
        if count > 0 {
            missing.ids.insert(engine.clone());
        }
        let named = state
            .engine_sessions(engine, None, PAGE_ROWS_MAX)
            .await?
            .rows;
        missing.unnamed_sessions += count.saturating_sub(named.len() as u64);
        let names = named.iter().map(|session| Name::from_stored(&session.name));
        missing
            .sessions
            .extend(names.map(|name| name.display_with_owner()));
    }
    Ok(missing)
}
