//! Why a tool call, or a request for a server's tools, has no result.

use std::time::Duration;

/// A failure of one MCP server. The message is meant for the author of the code, and contains no credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("MCP server {server:?} {kind}")]
pub struct Error {
    /// The server's name.
    pub server: String,
    /// The cause.
    pub kind: ErrorKind,
}

/// The cause of an [`Error`]. Each message continues the sentence "MCP server NAME …".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ErrorKind {
    /// No server has this name.
    #[error("is not configured on this node")]
    UnknownServer,
    /// The server's `roles` or `owners` exclude the caller.
    #[error(
        "is not available to this caller: an operator can change the server's `roles` or `owners`"
    )]
    Forbidden,
    /// The server does not offer the tool, or no longer does.
    #[error("has no tool {tool:?}; its tool list may have changed")]
    UnknownTool {
        /// The requested name.
        tool: String,
    },
    /// Every connection of this node is in use.
    #[error(
        "cannot be started, because all {max} connections of this node are in use (`connections-max` in [tools]): try \
         again later"
    )]
    ConnectionsLimit {
        /// The limit.
        max: usize,
    },
    /// The server cannot be started or reached, or did not list its tools.
    #[error("is unavailable: {reason}")]
    Unavailable {
        /// The cause, with a remedy if there is one.
        reason: String,
    },
    /// The server did not reply in time. The call was cancelled.
    #[error("did not reply within {timeout:?} (`timeout-secs` of the server or in [tools])")]
    Timeout {
        /// The limit.
        timeout: Duration,
    },
    /// The process exited or the connection broke before the reply arrived.
    #[error("failed during the call, which may have taken effect: {reason}")]
    Disconnected {
        /// The cause.
        reason: String,
    },
    /// The reply exceeds the size limit.
    #[error(
        "sent a reply of more than {bytes_max} bytes (`result-mb` in [tools]): request less data"
    )]
    TooLarge {
        /// The limit.
        bytes_max: usize,
    },
    /// The reply is not a tool result.
    #[error("sent an invalid reply: {reason}")]
    InvalidReply {
        /// What is wrong with the reply.
        reason: String,
    },
    /// The server replied with a JSON-RPC error.
    #[error("rejected the call: {message} (JSON-RPC error {code})")]
    Rejected {
        /// The JSON-RPC error code.
        code: i32,
        /// The server's message.
        message: String,
        /// The error's `data`, as JSON.
        data: Option<Box<str>>,
    },
    /// The server asked for input from a user or a model.
    #[error(
        "asked a question during the call, and code cannot answer it: pass the information as an argument, or use the \
         tool from an interactive client"
    )]
    InputRequired,
}

impl Error {
    /// Whether the server may have received the call.
    pub fn was_sent(&self) -> bool {
        !matches!(
            self.kind,
            ErrorKind::UnknownServer
                | ErrorKind::Forbidden
                | ErrorKind::UnknownTool { .. }
                | ErrorKind::ConnectionsLimit { .. }
                | ErrorKind::Unavailable { .. }
        )
    }

    /// Whether the call was sent and no reply arrived, so that it may or may not have taken effect.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(
            self.kind,
            ErrorKind::Timeout { .. } | ErrorKind::Disconnected { .. }
        )
    }
}

impl ErrorKind {
    /// The cause, without the words that refer to a call.
    pub(crate) fn reason(self) -> String {
        match self {
            Self::Unavailable { reason } | Self::Disconnected { reason } => reason,
            Self::Rejected { message, .. } => message,
            other => format!("it {other}"),
        }
    }

    /// The `outcome` label in metrics.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::UnknownServer | Self::UnknownTool { .. } => "not_found",
            Self::Forbidden => "forbidden",
            Self::ConnectionsLimit { .. } => "connections_limit",
            Self::Unavailable { .. } => "unavailable",
            Self::Timeout { .. } => "timeout",
            Self::Disconnected { .. } => "disconnected",
            Self::TooLarge { .. } => "too_large",
            Self::InvalidReply { .. } => "invalid_reply",
            Self::Rejected { .. } => "rejected",
            Self::InputRequired => "input_required",
        }
    }
}
