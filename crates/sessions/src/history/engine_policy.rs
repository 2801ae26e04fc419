//! Keeps new sessions and templates out of forbidden engines. The state machine checks only empty sessions, and must
//! keep applying released log entries in the same way.

use base::erased::boxed;
use base::names::Name;
use cluster::proto::{EngineState, SessionRecord};
use cluster::state::PAGE_ROWS_MAX;

use crate::{Error, Sessions};

impl Sessions {
    /// Fails if an operator has forbidden, suspended or retired the engine.
    #[boxed]
    pub async fn require_allowed_engine(&self, engine_id: &[u8]) -> Result<(), Error> {
        self.refresh().await?;
        self.inner.refuse_suspended(engine_id)?;
        match self.inner.cluster.state().engine(engine_id).await? {
            Some(engine) if engine.state() != EngineState::Allowed => Err(Error::EngineClosed),
            _ => Ok(()),
        }
    }

    /// Checks a reset to another engine. A session may return to a forbidden engine that is in its reflog, so that a
    /// migration can be undone.
    pub(super) async fn require_may_enter_engine(
        &self,
        session: &SessionRecord,
        engine_id: &[u8],
    ) -> Result<(), Error> {
        let name = Name::from_stored(&session.name);
        let reflog = self
            .inner
            .cluster
            .state()
            .left_heaps_before(&name, None, PAGE_ROWS_MAX)
            .await?;
        let is_return = reflog
            .rows
            .iter()
            .any(|(_, entry)| entry.session_id == session.id && entry.engine_id == engine_id);
        if is_return {
            return Ok(());
        }
        self.require_allowed_engine(engine_id).await
    }
}
