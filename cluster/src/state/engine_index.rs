//! In-memory index of the engines, because every run checks that its engine may run code.

use prost::Message as _;

use super::store::{Store, StoreError};
use super::table::Table;
use crate::proto::{DeferralKind, EngineRecord, EngineState, MovePolicy, SessionRecord};

/// All engine records. A cluster has about one for each release that it has run.
#[derive(Debug, Default)]
pub struct EngineIndex(Vec<EngineRecord>);

impl EngineIndex {
    pub(super) fn load(store: &Store) -> Result<Self, StoreError> {
        let mut rows = Vec::new();
        store.scan(
            &Table::Engines.key(&[]),
            &Table::Engines.end(),
            |key, value| {
                rows.push(
                    EngineRecord::decode(value)
                        .map_err(|source| StoreError::malformed(&key, source)),
                );
                true
            },
        )?;
        rows.into_iter().collect::<Result<_, _>>().map(Self)
    }

    /// Returns the engines in id order.
    pub fn all(&self) -> &[EngineRecord] {
        &self.0
    }

    /// Looks up an engine by id.
    pub fn get(&self, id: &[u8]) -> Option<&EngineRecord> {
        self.0.iter().find(|engine| engine.id == id)
    }

    /// Returns when the latest current suspension began, in Unix milliseconds, or `None` if no engine is suspended.
    pub fn suspended_since_ms(&self) -> Option<u64> {
        let suspended = self.0.iter().filter(|engine| engine.is_suspended());
        suspended.map(|engine| engine.suspension_changed_ms).max()
    }
}

impl SessionRecord {
    /// Why the session was not moved under `policy`, unless it has yet to be tried.
    pub fn deferral_under(&self, policy: &MovePolicy) -> Option<DeferralKind> {
        self.move_deferral
            .filter(|deferral| deferral.policy_index == policy.index)
            .map(|deferral| deferral.kind())
    }
}

impl EngineRecord {
    /// The policy by which the engine's sessions move. Retirement supersedes it.
    pub fn active_move_policy(&self) -> Option<MovePolicy> {
        self.move_policy
            .filter(|_| self.state() != EngineState::Retired)
    }

    /// Whether the engine is stopped until an operator resumes it. Retirement supersedes a suspension.
    pub fn is_suspended(&self) -> bool {
        self.suspended && self.state() != EngineState::Retired
    }
}
