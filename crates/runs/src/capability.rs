//! The names of capabilities: the optional features that a node has and that a task may need.

/// The capability to run shell commands.
pub const COMMANDS: &str = "commands";
/// The capability to run Python.
pub const PYTHON: &str = "python";
/// Every node has this. Releases up to 0.7.0 stored it as a requirement of the tasks of stdio clients.
pub const CLIENT_ACCESS: &str = "client-access";
/// The prefix of the capability of an MCP server.
pub const SERVER_PREFIX: &str = "mcp:";

/// The capability of the MCP server that a tool call addresses. `request` is the call's JSON.
pub(crate) fn capability_of_tool_call(request: &str) -> Option<String> {
    #[derive(serde::Deserialize)]
    struct ToolCall {
        name: String,
    }
    let call: ToolCall = serde_json::from_str(request).ok()?;
    let (server, _) = call.name.split_once('.')?;
    Some(format!("{SERVER_PREFIX}{server}"))
}
