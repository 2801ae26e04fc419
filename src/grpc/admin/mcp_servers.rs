//! Reports the state of this node's MCP servers.

use cluster::proto::{ListMcpServersReply, McpServerStatus};
use mcp_client::{McpServers, ServerStatus};

/// Returns the status of every server. With `start`, each server is started first.
pub(super) async fn list(servers: &McpServers, start: bool) -> ListMcpServersReply {
    if start {
        servers.start_all().await;
    }
    ListMcpServersReply {
        servers: servers.status().into_iter().map(convert).collect(),
    }
}

fn convert(status: ServerStatus) -> McpServerStatus {
    McpServerStatus {
        name: status.name,
        transport: status.transport.to_owned(),
        sharing: status.sharing.to_owned(),
        state: status.state.as_str().to_owned(),
        connections: status.connections as u64,
        tools: status.tools.map(|tools| tools as u64),
        protocol_version: status.protocol_version.unwrap_or_default(),
        calls: status.calls,
        failures: status.failures,
        last_error: status.last_error.unwrap_or_default(),
        stderr: status.stderr,
    }
}
