//! Ensures that a new workspace either gets its agent or is deleted, even if this node crashes.

use std::time::Duration;

use base::erased;
use cluster::node::ProposeError;
use cluster::proto::command::Kind;
use cluster::proto::{DiscardWorkspace, ReserveWorkspace};
use common::caller::Caller;
use common::error_code::{CallerError as _, ErrorCode};

use super::{Agents, Error};

const RETRY_DELAY: Duration = Duration::from_secs(2);

pub(super) fn workspace_name(id: &str) -> String {
    format!("agent-{id}")
}

impl Agents {
    /// Makes the cluster delete the workspace of the agent `id` if this node is lost before that agent exists.
    pub(super) async fn reserve_workspace(&self, caller: &Caller, id: &str) -> Result<(), Error> {
        let cluster = &self.0.parts.cluster;
        let command = ReserveWorkspace {
            name: caller.name(&workspace_name(id)).as_stored().to_owned(),
            node: cluster.node().ok_or(ProposeError::NotMember)?,
            incarnation: cluster.incarnation(),
        };
        self.propose(caller, id, Kind::ReserveWorkspace(command))
            .await?;
        Ok(())
    }

    /// Fails if the session was deleted since its creation. A later write may have created another of the same name,
    /// which lacks the earlier files.
    pub(super) async fn require_workspace(&self, session_id: &[u8]) -> Result<(), Error> {
        let session = self.state().session(session_id).await?;
        session.map(drop).ok_or(Error::WorkspaceLost)
    }

    /// Returns the session id of a workspace that has just been created.
    pub(super) async fn workspace_id(&self, caller: &Caller, id: &str) -> Result<Vec<u8>, Error> {
        let name = caller.name(&workspace_name(id));
        let session = self.state().session_by_name(&name).await?;
        Ok(session.ok_or(Error::WorkspaceLost)?.id)
    }

    /// Deletes a workspace unless its agent exists. During an outage, retries in the background until the node stops.
    pub(super) async fn discard_workspace(&self, caller: &Caller, id: &str) {
        if self.try_discard(caller, id).await {
            return;
        }
        let agents = self.clone();
        let caller = caller.clone();
        let id = id.to_owned();
        let node_stops = self.0.parts.streams.clone();
        erased::spawn(node_stops.run_until_cancelled_owned(async move {
            while !agents.try_discard(&caller, &id).await {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }));
    }

    /// Returns false if another attempt is needed.
    async fn try_discard(&self, caller: &Caller, id: &str) -> bool {
        let Err(error) = Box::pin(self.propose_discard(caller, id)).await else {
            return true;
        };
        tracing::debug!(agent_id = id, %error, "cannot delete an unused workspace");
        let code = error.code();
        !code.retryable() && !matches!(code, ErrorCode::OutcomeUnknown | ErrorCode::DiskFull)
    }

    async fn propose_discard(&self, caller: &Caller, id: &str) -> Result<(), Error> {
        let name = caller.name(&workspace_name(id)).as_stored().to_owned();
        let command = Kind::DiscardWorkspace(DiscardWorkspace { name });
        self.propose(caller, id, command).await.map(drop)
    }
}
