//! Removes erased data from everything that a node holds outside its log, its replicated state and its blobs.
//!
//! A new cache of users' data needs a step in [`CacheEraser::erase`]. These need none:
//!
//! * The files of uploads, staged packs and restores have no name, and end with their request or process.
//! * Agents' loops and event streams watch the replicated state, and end when their rows are deleted.
//! * The caches of project copies, heap reuse and task steps hold only hashes, and the quotas only counters.
//! * The package caches hold a registry's data.

use std::error::Error as StdError;
use std::time::Duration;

use base::erased::boxed;
use cluster::proto::ErasureTarget;
use runs::client_calls::ClientCalls;
use runs::executions::Executions;
use runs::run::Runs;
use runs::tools::Tools;
use sessions::Sessions;

const STEP_TIMEOUT: Duration = Duration::from_secs(20);

/// Why a node's caches may still hold erased data. Another attempt continues the work.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A step took too long.
    #[error("timed out while removing {what}; if this persists, restart the node")]
    Timeout {
        /// What the step removes.
        what: &'static str,
    },
    /// A step failed.
    #[error("cannot remove {what}: {cause}")]
    Failed {
        /// What the step removes.
        what: &'static str,
        /// The error of the disk or the cluster.
        cause: Box<dyn StdError + Send + Sync>,
    },
}

/// Erases this node's executions, processes and caches. Cheap to clone.
#[derive(Clone)]
pub struct CacheEraser {
    runs: Runs,
    client_calls: ClientCalls,
    sessions: Option<Sessions>,
    tools: Tools,
}

impl CacheEraser {
    /// `sessions` is `None` on a stateless node.
    pub fn new(executions: &Executions, sessions: Option<Sessions>, tools: Tools) -> Self {
        Self {
            runs: executions.runs().clone(),
            client_calls: executions.client_calls().clone(),
            sessions,
            tools,
        }
    }

    /// Erases `target`, whose rows must already be deleted from this node's state. It is idempotent.
    ///
    /// # Errors
    /// A step failed or timed out.
    #[boxed]
    pub async fn erase(&self, target: &ErasureTarget) -> Result<(), Error> {
        // Executions come first, because they fill the other caches until they end.
        step("executions", Box::pin(self.runs.erase(target))).await?;
        if let Some(sessions) = &self.sessions {
            step("session processes", Box::pin(sessions.erase_cached())).await?;
        }
        if let Some(commands) = self.runs.commands() {
            step("checkouts", commands.erase_checkouts()).await?;
        }
        self.runs.workspaces().clear_pack_cache();
        self.client_calls.forget_messages();
        step(
            "MCP server processes and their files",
            self.tools.erase(target),
        )
        .await
    }
}

async fn step<E: StdError + Send + Sync + 'static>(
    what: &'static str,
    work: impl Future<Output = Result<(), E>>,
) -> Result<(), Error> {
    let result = tokio::time::timeout(STEP_TIMEOUT, work)
        .await
        .map_err(|_| Error::Timeout { what })?;
    result.map_err(|cause| Error::Failed {
        what,
        cause: Box::new(cause),
    })
}
