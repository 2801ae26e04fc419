//! The errors of host calls, as scripts see them.

use serde::Serialize;

/// The stable code of a failed call, which a script reads from `error.cause.code`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureCode {
    /// The network rules deny the request.
    NetworkDenied,
    /// The host name could not be resolved.
    DnsFailed,
    /// The host refused the connection.
    ConnectionRefused,
    /// The address is unreachable, or the connection attempt timed out.
    ConnectionFailed,
    /// The connection was lost.
    ConnectionLost,
    /// The certificate was rejected, or the TLS handshake failed for another reason.
    TlsFailed,
    /// The host violated the HTTP or WebSocket protocol.
    ProtocolError,
    /// The call exceeded the configured timeout.
    CallTimeout,
    /// The run or the node has reached its limit on open calls.
    CallsLimit,
    /// The run has exceeded its limit on bytes sent.
    BytesSentLimit,
    /// The run has exceeded its limit on bytes received.
    BytesReceivedLimit,
    /// The request was redirected too many times.
    RedirectsLimit,
    /// The headers exceed the size limit.
    HeadersLimit,
    /// The request is malformed.
    InvalidRequest,
    /// A call that is unsafe to repeat could not be recorded in the cluster, so it was not sent.
    ClusterUnavailable,
    /// The request, or an identical earlier one, was sent and its response was lost. It is not sent again.
    OutcomeUnknown,
    /// The run is a replay, and the original run made no such call.
    NotRecorded,
    /// The node does not know the operation, because it is older than the engine.
    UnknownOperation,
    /// The operation is an optional feature that this run does not have.
    NotConfigured,
    /// The run may not use the tool or its server.
    ToolDenied,
    /// No server or tool has that name.
    ToolNotFound,
    /// The arguments do not match the tool's schema, so nothing was sent.
    InvalidArguments,
    /// The tool's server could not be started or reached, or gave no valid result.
    ToolServerFailed,
    /// The tool ran and reported an error.
    ToolError,
    /// The call needs an approval and the run cannot wait for one, so nothing was sent.
    ApprovalRequired,
    /// An approver denied the call, so nothing was sent.
    ApprovalDenied,
    /// The node could not log in to a database with a secret.
    LoginFailed,
    /// The task is cancelled and the call is not part of its clean-up, so nothing was sent.
    TaskCancelled,
}

impl FailureCode {
    /// The failures after which a call that was sent may have taken effect.
    pub(crate) const LOST_RESPONSE: [Self; 6] = [
        Self::ConnectionLost,
        Self::ProtocolError,
        Self::CallTimeout,
        Self::BytesReceivedLimit,
        Self::HeadersLimit,
        Self::OutcomeUnknown,
    ];

    /// The code as scripts see it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NetworkDenied => "network_denied",
            Self::DnsFailed => "dns_failed",
            Self::ConnectionRefused => "connection_refused",
            Self::ConnectionFailed => "connection_failed",
            Self::ConnectionLost => "connection_lost",
            Self::TlsFailed => "tls_failed",
            Self::ProtocolError => "protocol_error",
            Self::CallTimeout => "call_timeout",
            Self::CallsLimit => "calls_limit",
            Self::BytesSentLimit => "bytes_sent_limit",
            Self::BytesReceivedLimit => "bytes_received_limit",
            Self::RedirectsLimit => "redirects_limit",
            Self::HeadersLimit => "headers_limit",
            Self::InvalidRequest => "invalid_request",
            Self::ClusterUnavailable => "cluster_unavailable",
            Self::OutcomeUnknown => "outcome_unknown",
            Self::NotRecorded => "not_recorded",
            Self::UnknownOperation => "unknown_operation",
            Self::NotConfigured => "not_configured",
            Self::ToolDenied => "tool_denied",
            Self::ToolNotFound => "tool_not_found",
            Self::InvalidArguments => "invalid_arguments",
            Self::ToolServerFailed => "tool_server_failed",
            Self::ToolError => "tool_error",
            Self::ApprovalRequired => "approval_required",
            Self::ApprovalDenied => "approval_denied",
            Self::LoginFailed => "login_failed",
            Self::TaskCancelled => "task_cancelled",
        }
    }
}

/// Why a call got no response, or an incomplete one. Every field is visible to the script.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// The kind of failure.
    pub code: FailureCode,
    /// What happened, and what to do about it.
    pub message: String,
    /// The target host, with the port unless that is the scheme's default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The details that a tool's server gave, as JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<Box<str>>,
    /// Whether the call may have taken effect, although its `code` does not imply that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_outcome_unknown: bool,
}

impl Failure {
    /// Creates a failure without a host.
    pub fn new(code: FailureCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            host: None,
            data: None,
            is_outcome_unknown: false,
        }
    }

    /// Sets the host that the failure concerns.
    #[must_use]
    pub fn at(self, host: impl Into<String>) -> Self {
        Self {
            host: Some(host.into()),
            ..self
        }
    }
}
