//! Reports the state of this node's MCP servers, and the failures of logins to them.

use cluster::node::ProposeError;
use cluster::proto::{ListMcpServersReply, McpServerStatus};
use common::audit::AuditNote;
use mcp_client::{LoginStatus, McpServers, OAuthError, ServerStatus};
use tonic::Status;

/// Returns the status of every server. With `start`, each server is started first.
pub(super) async fn list(servers: &McpServers, start: bool) -> ListMcpServersReply {
    if start {
        servers.start_all().await;
    }
    let mut reply = ListMcpServersReply::default();
    for status in servers.status() {
        let login = servers.login_status(&status.name).await;
        reply.servers.push(convert(status, login));
    }
    reply
}

/// Names the server in the call's audit entry.
pub(super) fn audit(server: &str) {
    AuditNote::update_current(|entry| entry.target.server = Some(server.to_owned()));
}

pub(super) fn login_failed(error: OAuthError) -> Status {
    let message = error.to_string();
    match error {
        OAuthError::UnknownServer { .. } => Status::not_found(message),
        OAuthError::Write(ProposeError::Unknown) => Status::deadline_exceeded(message),
        OAuthError::Read { .. } | OAuthError::Write(ProposeError::NoLeader) => {
            Status::unavailable(message)
        }
        _ => Status::failed_precondition(message),
    }
}

fn convert(status: ServerStatus, login: LoginStatus) -> McpServerStatus {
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
        login: login.state.to_owned(),
        login_detail: login.detail,
    }
}
