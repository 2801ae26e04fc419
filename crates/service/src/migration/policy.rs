//! Starts and stops the moves of an engine's sessions. The policy is replicated, so every node follows it.

use base::erased::boxed;
use cluster::proto::{MoveEngineReply, MoveEngineRequest, MovePolicy};
use common::util::hex;

use super::{Error, Migrator};

impl Migrator {
    /// Sets or removes an engine's policy. Sessions that have not moved under an earlier one are tried again.
    ///
    /// # Errors
    /// Fails if the sessions cannot move to this node's engine, or if the policy cannot be stored.
    #[boxed]
    pub async fn set_policy(&self, request: &MoveEngineRequest) -> Result<MoveEngineReply, Error> {
        let engine = self.engines.find(&request.id).await?;
        let counts = self.cluster.state().engine_counts(&engine.id).await;
        let sessions = counts.map_err(sessions::Error::from)?.sessions;
        let mut policy = None;
        if !request.stop {
            if request.sweep_percent > 100 {
                let percent = request.sweep_percent;
                return Err(Error::SweepShare { percent });
            }
            self.source(&request.id).await?;
            let engines = self.cluster.state().known_engines();
            let own = engines.get(&self.engines.own().id().0);
            if own.is_some_and(|own| own.move_policy.is_some()) {
                return Err(Error::TargetMoving);
            }
            let earlier = engine.move_policy.unwrap_or_default();
            policy = Some(MovePolicy {
                carries_values: request.carry_values,
                sweep_percent: request.sweep_percent,
                initial_sessions: earlier.initial_sessions.max(sessions),
                index: 0,
            });
        }
        let id = hex::encode(&engine.id);
        let index = self.engines.set_move_policy(engine, policy).await?;
        self.executions.await_peers(index).await;
        Ok(MoveEngineReply { id, sessions })
    }
}
