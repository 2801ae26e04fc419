//! Errors in the settings for MCP servers and their tools. No message quotes a value that may be a credential.

use std::path::PathBuf;

/// An invalid `--mcp-servers` file, `[mcp_servers.NAME]` table or `[tools]` table.
#[derive(Debug, thiserror::Error)]
pub enum ToolsError {
    /// An `--mcp-servers` file cannot be read or parsed.
    #[error("cannot read --mcp-servers {}: {reason}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// A server's settings are invalid.
    #[error("MCP server {name:?}: {problem}")]
    Server {
        /// The server's name.
        name: String,
        /// The cause.
        problem: ServerProblem,
    },
    /// A pattern is malformed.
    #[error(
        "`{key}` in [tools] has the invalid pattern {pattern:?}: use SERVER.TOOL, such as \"github.delete_*\", in which \
         `*` is the only wildcard"
    )]
    Pattern {
        /// The key in `[tools]`.
        key: &'static str,
        /// The pattern.
        pattern: String,
    },
    /// A pattern of `approve` would guard nothing.
    #[error(
        "`approve` in [tools] has the pattern {pattern:?}, which matches none of {servers}: correct it, or, if only \
         other nodes have that server, add its [mcp_servers.NAME] table with `enabled = false`"
    )]
    UnknownServer {
        /// The pattern.
        pattern: String,
        /// The names that a pattern can match.
        servers: String,
    },
    /// `safe` is an unknown keyword.
    #[error("`safe` in [tools] must be \"hints\" or a list, such as [\"github.search_*\"]")]
    Safe,
    /// An entry of `approvers` is malformed.
    #[error(
        "`approvers` in [tools] has the invalid entry {entry:?}: use a key's name, a token's subject, owner:NAME, \
         role:admin or role:user"
    )]
    Approver {
        /// The entry.
        entry: String,
    },
    /// `approvers` is empty.
    #[error(
        "`approvers` in [tools] is empty, so no call could be approved: remove the key to let admins approve"
    )]
    NoApprovers,
    /// `webhook` is malformed.
    #[error("`webhook` in [tools] must be an http:// or https:// URL")]
    Webhook,
    /// A limit is out of range.
    #[error("`{key}` in [tools] is {value}, but must be from 1 to {max}")]
    OutOfRange {
        /// The key in `[tools]`.
        key: &'static str,
        /// The configured value.
        value: u64,
        /// The maximum.
        max: u64,
    },
}

/// What is wrong with one server's settings.
#[derive(Debug, thiserror::Error)]
pub enum ServerProblem {
    /// The name cannot be used in code.
    #[error("a name must have 1 to 64 letters, digits, `_` or `-`")]
    Name,
    /// An earlier server has the same name in code.
    #[error("another server is also named {identifier} in code: rename one")]
    Duplicate {
        /// The name in code.
        identifier: String,
    },
    /// The entry is a string, a list or the like.
    #[error("expected a map with `command` or `url`")]
    NotAnObject,
    /// A table of the `--config` file has an unknown key.
    #[error("unknown key `{key}`: {advice}")]
    UnknownKey {
        /// The key.
        key: String,
        /// How to find the valid key.
        advice: String,
    },
    /// A variable such as `${config:NAME}` has a value only in an editor.
    #[error("${{{kind}:…}} needs an editor: replace it with its value or with ${{env:NAME}}")]
    EditorVariable {
        /// The text before the colon.
        kind: String,
    },
    /// A key has an invalid value.
    #[error("`{key}` is not valid: {expected}")]
    Value {
        /// The key.
        key: String,
        /// A description of the valid values.
        expected: String,
    },
    /// The server has neither a command nor a URL, or both.
    #[error("set either `command` (stdio) or `url` (HTTP), in agreement with `type`")]
    Address,
    /// A key belongs to the other transport.
    #[error("`{key}` does not apply to the {transport} transport: remove it")]
    WrongTransport {
        /// The key.
        key: &'static str,
        /// The server's transport.
        transport: &'static str,
    },
    /// The transport is unknown.
    #[error("the transport {transport:?} is not supported: use \"stdio\", \"http\" or \"sse\"")]
    Transport {
        /// The value of `type`.
        transport: String,
    },
    /// An environment variable is not set.
    #[error(
        "the environment variable {name} is not set: set it for mcp-v8, or give a default with ${{{name}:-default}}"
    )]
    UnsetVariable {
        /// The variable.
        name: String,
    },
    /// A variable has no closing brace.
    #[error("a `${{` has no closing `}}`: write `$${{` for the literal text")]
    Unclosed,
    /// A variable would prompt the user.
    #[error(
        "${{input:{id}}} needs an editor's prompt: give the input a `default`, or replace it with ${{env:NAME}} or ${{secret:NAME}}"
    )]
    Input {
        /// The input's id.
        id: String,
    },
    /// A variable refers to a secret that is not configured.
    #[error("there is no secret {name}: add a [secrets.{name}] table to the --config file")]
    UnknownSecret {
        /// The secret's name.
        name: String,
    },
    /// A secret is used in a setting that appears in logs.
    #[error("`{key}` cannot contain a secret: pass it in `env`, `args`, `headers` or `url`")]
    SecretNotAllowed {
        /// The key.
        key: &'static str,
    },
    /// `${privateDirectory}` is used where it has no value.
    #[error(
        "${{privateDirectory}} works only in `args`, `env` and `roots`, or as the whole `cwd`, of a stdio server that \
         is not `shared`"
    )]
    PrivateDirectory,
    /// The file named by `envFile` cannot be used.
    #[error("cannot read the environment file {}: {reason}", path.display())]
    EnvFile {
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// A key that the node does not support would restrict the server.
    #[error("`{key}` would restrict the server, but has no effect here: {remedy}")]
    IgnoredRestriction {
        /// The key.
        key: String,
        /// What to write instead.
        remedy: String,
    },
    /// A restriction misses the tool that it was probably written for.
    #[error(
        "`{key}` has the pattern {pattern:?}, which matches none of the server's tools but resembles {tool:?}: correct \
         or remove the pattern, or list that tool too"
    )]
    MisspelledTool {
        /// The key that has the pattern.
        key: &'static str,
        /// The pattern for the tool's name.
        pattern: String,
        /// The tool.
        tool: String,
    },
    /// `shared` and `per` contradict each other.
    #[error("`shared = true` cannot be combined with `per`: remove one")]
    Sharing,
}
