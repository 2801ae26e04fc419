//! Suspends and resumes engines, and sets their move policies. [`super::EngineGate`] enforces a suspension on each node.

use std::time::Instant;

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::{EngineRecord, EngineState, MovePolicy, SetEngineState, SetMovePolicy};
use common::util::hex;

use super::{Engines, Error, WRITE_TIMEOUT};
use crate::proposal::Proposal;

/// A suspension or resumption that this node has applied.
pub struct SuspensionChange {
    /// The engine's full id, in hex.
    pub engine: String,
    /// The log index of the change.
    pub index: u64,
}

impl Engines {
    /// Suspends the engine whose id starts with `prefix`.
    ///
    /// # Errors
    /// Fails if the engine is unknown or retired, if it is built into a member and `force` is not set, or if a member is
    /// too old to enforce a suspension.
    #[boxed]
    pub async fn suspend(&self, prefix: &str, force: bool) -> Result<SuspensionChange, Error> {
        let record = self.find(prefix).await?;
        let members = self.0.cluster.state().known_nodes().into_iter();
        let nodes: Vec<_> = members
            .filter(|node| node.engine_id == record.id)
            .map(|node| node.name)
            .collect();
        if !force && !record.suspended && !nodes.is_empty() {
            return Err(Error::BuiltIn { nodes });
        }
        self.set_suspended(record, true).await
    }

    /// Ends the suspension of the engine whose id starts with `prefix`. A forbidden engine stays forbidden.
    ///
    /// # Errors
    /// Fails if the engine is unknown or retired, or if the write fails.
    #[boxed]
    pub async fn end_suspension(&self, prefix: &str) -> Result<SuspensionChange, Error> {
        let record = self.find(prefix).await?;
        self.set_suspended(record, false).await
    }

    /// Sets the policy by which an engine's sessions move, and returns the log index of the change.
    ///
    /// # Errors
    /// Fails if the engine is retired, if a member is too old to follow a policy, or if the write fails.
    #[boxed]
    pub async fn set_move_policy(
        &self,
        record: EngineRecord,
        policy: Option<MovePolicy>,
    ) -> Result<u64, Error> {
        if record.state() == EngineState::Retired {
            return Err(Error::Retired);
        }
        let command = Kind::SetMovePolicy(SetMovePolicy {
            engine_id: record.id,
            policy,
        });
        let proposal = Proposal::internal(&self.0.cluster, command, Instant::now() + WRITE_TIMEOUT);
        let verdict = proposal.applied_locally().send().await?;
        verdict.result.map_err(|refused| Error::refused(&refused))?;
        Ok(verdict.index)
    }

    async fn set_suspended(
        &self,
        record: EngineRecord,
        is_suspended: bool,
    ) -> Result<SuspensionChange, Error> {
        if record.state() == EngineState::Retired {
            return Err(Error::Retired);
        }
        let engine = hex::encode(&record.id);
        let command = Kind::SetEngineState(SetEngineState {
            id: record.id,
            suspended: Some(is_suspended),
            ..SetEngineState::default()
        });
        let proposal = Proposal::internal(&self.0.cluster, command, Instant::now() + WRITE_TIMEOUT);
        let verdict = proposal.applied_locally().send().await?;
        verdict.result.map_err(|refused| Error::refused(&refused))?;
        Ok(SuspensionChange {
            engine,
            index: verdict.index,
        })
    }
}
