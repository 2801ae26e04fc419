//! `mcp-v8 admin servers`: the state of the MCP servers that code may call, on every node.

use cluster::proto::{ListMcpServersRequest, McpServerStatus};
use serde::Serialize;

use super::args::OutputFormat;
use super::connection::Connection;
use super::error::AdminError;
use super::print::{columns, print};
use crate::cli::Exit;

#[derive(Default, Serialize)]
struct Report {
    servers: Vec<ServerRow>,
    /// The nodes that did not report their servers.
    unreachable: Vec<UnreachableNode>,
}

#[derive(Serialize)]
struct ServerRow {
    node: String,
    name: String,
    transport: String,
    sharing: String,
    state: String,
    connections: u64,
    tools: Option<u64>,
    protocol_version: Option<String>,
    calls: u64,
    failures: u64,
    last_error: Option<String>,
    stderr: Vec<String>,
    login: Option<String>,
    login_detail: Option<String>,
}

#[derive(Serialize)]
struct UnreachableNode {
    node: String,
    error: String,
}

/// Prints every node's servers. With `start`, each server is started first, and a failure sets the exit code.
pub async fn servers(
    connection: &Connection,
    form: OutputFormat,
    start: bool,
) -> Result<Exit, AdminError> {
    let overview = connection.overview().await?;
    let list = async |connection: &Connection, target| {
        let request = ListMcpServersRequest {
            target: Some(target),
            start,
        };
        connection
            .call(request, async |mut client, request| {
                client.list_mcp_servers(request).await
            })
            .await
    };
    let mut report = Report::default();
    for (node, reply) in connection.ask_each_member(&overview.members, list).await {
        match reply {
            Ok(reply) => {
                let servers = reply.servers.into_iter();
                let rows = servers.map(|status| ServerRow::new(&node, status));
                report.servers.extend(rows);
            }
            Err(error) => {
                let error = error.to_string();
                report.unreachable.push(UnreachableNode { node, error });
            }
        }
    }
    print(form, &report, Report::text)?;
    let is_healthy =
        report.unreachable.is_empty() && report.servers.iter().all(|it| it.state == "running");
    Ok(match start && !is_healthy {
        true => Exit::Failed,
        false => Exit::Completed,
    })
}

impl ServerRow {
    fn new(node: &str, status: McpServerStatus) -> Self {
        let non_empty = |text: String| (!text.is_empty()).then_some(text);
        Self {
            node: node.to_owned(),
            name: status.name,
            transport: status.transport,
            sharing: status.sharing,
            state: status.state,
            connections: status.connections,
            tools: status.tools,
            protocol_version: non_empty(status.protocol_version),
            calls: status.calls,
            failures: status.failures,
            last_error: non_empty(status.last_error),
            stderr: status.stderr,
            login: non_empty(status.login),
            login_detail: non_empty(status.login_detail),
        }
    }

    fn cells(&self) -> Vec<String> {
        let or_dash = |cell: Option<String>| cell.unwrap_or_else(|| "-".to_owned());
        vec![
            self.node.clone(),
            self.name.clone(),
            self.transport.clone(),
            self.state.clone(),
            self.connections.to_string(),
            or_dash(self.tools.map(|tools| tools.to_string())),
            self.calls.to_string(),
            self.failures.to_string(),
            or_dash(self.protocol_version.clone()),
            or_dash(self.login.clone()),
        ]
    }
}

impl Report {
    fn text(&self) -> String {
        let head = [
            "NODE",
            "SERVER",
            "TRANSPORT",
            "STATE",
            "CONNECTIONS",
            "TOOLS",
            "CALLS",
            "FAILURES",
            "PROTOCOL",
            "LOGIN",
        ];
        let rows: Vec<_> = self.servers.iter().map(ServerRow::cells).collect();
        let mut sections = vec![match rows.is_empty() {
            true => "No MCP servers are configured; add them with --mcp-servers FILE.".to_owned(),
            false => columns(&head, &rows),
        }];
        for server in &self.servers {
            let (name, node) = (&server.name, &server.node);
            if let Some(detail) = &server.login_detail {
                sections.push(format!("Login to {name} on {node}: {detail}"));
            }
            if let Some(error) = &server.last_error {
                sections.push(format!("Last failure of {name} on {node}: {error}"));
            }
            if !server.stderr.is_empty() {
                let lines = server.stderr.join("\n  ");
                sections.push(format!("Standard error of {name} on {node}:\n  {lines}"));
            }
        }
        for UnreachableNode { node, error } in &self.unreachable {
            sections.push(format!("No report from {node}: {error}"));
        }
        sections.join("\n\n")
    }
}
