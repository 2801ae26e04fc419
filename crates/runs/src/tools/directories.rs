//! Deletes the private directories of MCP servers whose session, task or run no longer exists.

use std::error::Error;
use std::time::Duration;

use base::jobs::Jobs;
use cluster::node::Cluster;
use common::caller::Caller;
use common::util::backoff::Backoff;
use common::util::hex;
use mcp_client::McpServers;

use super::{SESSION_KEY_PREFIX, TASK_KEY_PREFIX, Tools};

const SWEEP_PERIOD: Duration = Duration::from_secs(60);

impl Tools {
    /// Starts the periodic sweep.
    pub fn start_sweeper(&self, jobs: &Jobs, cluster: Cluster) {
        let servers = self.servers.clone();
        jobs.spawn("private directories", async move {
            // The first sweeps can fail, because the cluster has no leader yet.
            let mut backoff = Backoff::new(Duration::from_secs(1), SWEEP_PERIOD);
            loop {
                if let Err(error) = sweep(&servers, &cluster).await {
                    tracing::debug!(%error, "cannot sweep the private directories of MCP servers");
                }
                tokio::time::sleep(backoff.next_delay()).await;
            }
        });
    }
}

async fn sweep(
    servers: &McpServers,
    cluster: &Cluster,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let mut users = servers.directory_users().await?;
    users.retain(|user| user.session.is_some());
    if users.is_empty() {
        return Ok(());
    }
    // A node that lags would take a new session for a deleted one.
    let state = cluster
        .linearizable(Caller::anonymous_admin().deadline())
        .await?;
    for user in users {
        let key = user.session.as_deref().unwrap_or_default();
        let exists = if let Some(id) = key.strip_prefix(SESSION_KEY_PREFIX) {
            let id: [u8; 16] = hex::decode(id).ok_or("a directory has an invalid session id")?;
            state.session(&id).await?.is_some()
        } else if let Some(id) = key.strip_prefix(TASK_KEY_PREFIX) {
            state.task(id).await?.is_some()
        } else {
            false
        };
        if !exists
            && !servers.has_session_server(key)
            && let Err(error) = servers.delete_directories(user).await
        {
            tracing::warn!(%error, "cannot delete a private directory of an MCP server");
        }
    }
    Ok(())
}
