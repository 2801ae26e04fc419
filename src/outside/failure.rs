use serde::Serialize;

/// What went wrong with a call, as a stable name that code finds in `error.cause.code`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureCode {
    /// The operator's rules do not allow it.
    NetworkDenied,
    /// The name has no address.
    DnsFailed,
    /// Nobody listens at that address.
    ConnectionRefused,
    /// There is no way to that address, or none within the time for connecting.
    ConnectionFailed,
    /// The connection broke off.
    ConnectionLost,
    /// The certificate, or something else of TLS, is not accepted.
    TlsFailed,
    /// The other side does not speak HTTP as it should.
    ProtocolError,
    /// It took longer than the operator lets a call take.
    CallTimeout,
    /// The run has as many calls open as it may.
    CallsLimit,
    /// The run has sent as many bytes as it may.
    BytesSentLimit,
    /// The run has received as many bytes as it may.
    BytesReceivedLimit,
    /// It was led on more often than allowed.
    RedirectsLimit,
    /// The headers are longer than allowed.
    HeadersLimit,
    /// What was asked for is not well formed.
    InvalidRequest,
    /// The cluster could not be told of a call that may not be made twice, so it was not made.
    ClusterUnavailable,
    /// A task has sent it, its answer is lost, and it is not sent again.
    OutcomeUnknown,
    /// The run is repeated, and made no such call when it ran first.
    NotRecorded,
    /// The node does not know what was asked for: it is older than the engine.
    UnknownOperation,
}

impl FailureCode {
    /// The name as code sees it.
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
        }
    }
}

/// Why a call has no answer, or none that is whole. The code of a run is told all of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// What it is.
    pub code: FailureCode,
    /// What happened, and what to do about it.
    pub message: String,
    /// The host that was to be reached, with the port where that is not the usual one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

impl Failure {
    /// One that concerns no host.
    pub fn new(code: FailureCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            host: None,
        }
    }

    /// The same, with the host that it is about.
    #[must_use]
    pub fn at(self, host: impl Into<String>) -> Self {
        Self {
            host: Some(host.into()),
            ..self
        }
    }
}
