//! The status report of an MCP server.

use serde::Serialize;
use utoipa::ToSchema;

/// The state of an MCP server on one node. Only admins may see it, because `stderr` covers all owners.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ServerStatus {
    /// The server's name.
    pub name: String,
    /// `stdio`, `http` or `sse`.
    pub transport: &'static str,
    /// Which callers share a connection: `shared`, `owner` or `session`.
    pub sharing: &'static str,
    /// The state.
    pub state: ServerState,
    /// The number of open connections or running processes.
    pub connections: usize,
    /// The number of tools in the latest list.
    pub tools: Option<usize>,
    /// The protocol version of the latest connection.
    pub protocol_version: Option<String>,
    /// The number of calls since the node started.
    pub calls: u64,
    /// The number of failed starts and unexpected exits since the node started.
    pub failures: u64,
    /// The cause of the latest failure.
    pub last_error: Option<String>,
    /// The last lines of standard error, oldest first.
    pub stderr: Vec<String>,
}

/// Whether an MCP server is in use on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ServerState {
    /// The server has not been used recently.
    Stopped,
    /// The first connection is being established.
    Starting,
    /// At least one connection is open.
    Running,
    /// The latest start failed, or the server exited.
    Failed,
}

impl ServerState {
    /// The name in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Stopped => "stopped",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Failed => "failed",
        }
    }
}
