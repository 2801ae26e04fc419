//! Startup in stdio mode: relay to the node that holds the data directory until this process can take it over.

use std::path::PathBuf;
use std::time::Duration;

use common::config::Config;

use super::data_directory::{DataDirectory, DirectoryLookup};
use super::directory_lock::LockHolder;
use super::guest_handshake::{self, Admission, Hello, HelloError};
use super::stop::ShutdownSignal;
use crate::mcp::{ClosedBy, StandardClient};

/// Delay between attempts to reach a node that is shutting down.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// How long a process leaves the directory to others, if its own node would have to refuse them.
const TAKEOVER_DELAY: Duration = Duration::from_secs(1);

/// The node that holds the data directory cannot give this process's client the access that its settings define.
#[derive(Debug, thiserror::Error)]
#[error(
    "this client needs its own --directory-path, or the same settings and release as mcp-v8 process {pid}. It cannot \
     share {} with that process, because {reason}. Restart this client after a change, or once that process has \
     exited",
    directory.display()
)]
struct Refusal {
    directory: PathBuf,
    pid: u32,
    reason: String,
}

/// Relays the client to another process's node for as long as that process holds the data directory. Returns the
/// directory when this process should start its own node, or `None` if the client disconnected or a stop was requested.
pub(super) async fn relay_until_directory_is_free(
    config: &Config,
    client: &mut StandardClient,
    stop: &ShutdownSignal,
) -> anyhow::Result<Option<DataDirectory>> {
    loop {
        let mut holder = match DataDirectory::find(config).await? {
            DirectoryLookup::Home(home) => return Ok(Some(home)),
            DirectoryLookup::Holder(holder) => holder,
        };
        let handshake = tokio::select! {
            handshake = guest_handshake::as_guest(&mut holder.stream, config) => handshake,
            () = stop.requested() => return Ok(None),
        };
        let (node, admission) = match handshake {
            Ok(messages) => messages,
            Err(HelloError::Gone(error)) => {
                tracing::debug!(%error, "the node exited during the handshake");
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        tokio::select! {
            closed_by = use_node(config, client, holder, node, admission) => match closed_by? {
                ClosedBy::Client => return Ok(None),
                ClosedBy::Node => tracing::info!("the other process's node has exited"),
            },
            () = stop.requested() => return Ok(None),
        }
    }
}

/// Relays the client's requests to a node, or fails them if that node has refused, until either side exits.
async fn use_node(
    config: &Config,
    client: &mut StandardClient,
    holder: LockHolder,
    node: Hello,
    admission: Admission,
) -> Result<ClosedBy, Refusal> {
    let Hello { version, pid, .. } = node;
    match admission {
        Admission::Accepted {
            may_call_out,
            node_access,
        } => {
            tracing::info!(directory = %holder.path.display(), pid, version, "using the node of another process; that process's limits apply");
            let closed_by = client
                .relay_to_shared_node(holder.stream, may_call_out)
                .await;
            if closed_by == ClosedBy::Node
                && node_access.node_settings != config.client_access.node_settings
            {
                tokio::time::sleep(TAKEOVER_DELAY).await;
            }
            Ok(closed_by)
        }
        Admission::Refused { reason } => {
            let refusal = Refusal {
                directory: holder.path,
                pid,
                reason,
            };
            tracing::error!("{refusal}");
            match client
                .refuse(&refusal.to_string(), guest_handshake::closed(holder.stream))
                .await
            {
                ClosedBy::Client => Err(refusal),
                ClosedBy::Node => {
                    tokio::time::sleep(TAKEOVER_DELAY).await;
                    Ok(ClosedBy::Node)
                }
            }
        }
    }
}
