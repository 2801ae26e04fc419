//! Decides with which settings a node serves each stdio client: its own process's, and those of other processes.

use std::sync::Arc;

use common::config::{ClientAccess, Config, McpConfig, NodeSettings};
use runs::client_grants::GrantError;
use serde::{Deserialize, Serialize};
use service::Services;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;

use super::McpHandler;
use super::transport::{self, StreamError};

/// The settings of a stdio process that apply on another process's node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientSettings {
    access: Arc<ClientAccess>,
    mcp: McpConfig,
}

impl From<&Config> for ClientSettings {
    fn from(config: &Config) -> Self {
        Self {
            access: Arc::new(config.client_access.for_handshake()),
            mcp: config.mcp.clone(),
        }
    }
}

/// Why a node cannot serve a client with the access that the client's settings define.
#[derive(Debug, thiserror::Error)]
pub enum AdmissionError {
    /// Settings differ that apply to a whole node.
    #[error("these settings differ and cannot apply per client: {}", .0.join("; "))]
    Conflict(Vec<String>),
    /// A run may go to any member, and the client's paths and hosts mean something else there.
    #[error("it is a member of a cluster, and has other mounts, hosts or packages")]
    Cluster,
    /// The settings cannot be applied.
    #[error(transparent)]
    Grant(#[from] GrantError),
}

/// The server for one stdio client.
pub struct LocalServer {
    /// The node's services, with the configuration that the client sees.
    services: Services,
    /// `None` if the client follows the settings of a server or a cluster, as an HTTP client does.
    access: Option<Arc<ClientAccess>>,
}

impl LocalServer {
    /// The server for the client that started this process.
    pub(super) fn of_own_client(services: Services) -> Self {
        let access = is_alone(&services).then(|| Arc::clone(&services.config.client_access));
        Self { services, access }
    }

    /// The server for another process's client.
    ///
    /// # Errors
    /// The node cannot give the client exactly the access that its settings define.
    pub fn of_guest(mut services: Services, guest: ClientSettings) -> Result<Self, AdmissionError> {
        let access = guest_access(&services, &guest.access)?;
        let grant = services.executions.runs().grant(access.as_ref())?;
        let node = &services.config;
        // An HTTP server's settings are defaults for all. Those of a stdio process were written for one client.
        let defaults = if node.http.is_off() {
            McpConfig::default()
        } else {
            node.mcp.clone()
        };
        let mut config = Config::clone(grant.as_ref().map_or(node, |grant| &grant.config));
        config.mcp = guest.mcp.or(defaults);
        services.config = Arc::new(config);
        Ok(Self { services, access })
    }

    /// Whether the client's code can have side effects outside the cluster.
    pub fn may_call_out(&self) -> bool {
        self.services
            .executions
            .runs()
            .may_call_out(self.access.as_deref())
    }

    /// Serves the client. Its relay is notified when `stopping` is cancelled.
    pub async fn serve(
        self,
        stream: impl AsyncRead + AsyncWrite + Send + 'static,
        stopping: &CancellationToken,
    ) -> Result<(), StreamError> {
        let shutdown = self.services.streams.clone();
        let line_bytes_max = super::line_bytes_max(&self.services.config);
        let limits = (self.services.in_flight.clone(), line_bytes_max);
        let handler = McpHandler::local(self.services, self.access);
        transport::serve_on_stream(handler, stream, limits, stopping, &shutdown).await
    }
}

fn guest_access(
    services: &Services,
    guest: &Arc<ClientAccess>,
) -> Result<Option<Arc<ClientAccess>>, AdmissionError> {
    let node = &services.config.client_access;
    let mut conflicts = guest.node_settings.conflicts(&node.node_settings);
    if guest.is_empty() {
        // A grant withholds the node's other settings from a client without hosts, but it cannot undo these.
        let applies = [NodeSettings::SANDBOX, NodeSettings::PROJECTS];
        conflicts.retain(|name| applies.contains(&name.as_str()));
    }
    if !conflicts.is_empty() {
        Err(AdmissionError::Conflict(conflicts))
    } else if is_alone(services) || guest.is_empty() {
        Ok(Some(Arc::clone(guest)))
    } else if guest == node {
        Ok(None)
    } else {
        Err(AdmissionError::Cluster)
    }
}

fn is_alone(services: &Services) -> bool {
    services.config.cluster.is_single_node() && services.cluster.state().known_nodes().len() <= 1
}
