//! Why a model cannot be chosen or has not answered. No variant contains a key.

use std::time::Duration;

/// Why a model cannot be chosen or has not answered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ModelError {
    /// No provider has a key or an address.
    #[error(
        "no model is configured: set ANTHROPIC_API_KEY, GEMINI_API_KEY or OPENAI_API_KEY on the server, or \
         OPENAI_BASE_URL for a local model"
    )]
    NotConfigured,
    /// The request names no model, and there is no default.
    #[error("there is no default model: name one, such as chat/NAME, or set --default-model")]
    NoDefault,
    /// The name is malformed, or has no prefix and is not well known.
    #[error(
        "unknown model {name:?}: write its id after one of the prefixes anthropic/, gemini/, openai/ or chat/"
    )]
    UnknownModel {
        /// The name, shortened.
        name: String,
    },
    /// The provider's key is not set.
    #[error("the model {model} needs a key: set {variable} in the server's environment")]
    MissingKey {
        /// The model's full name.
        model: String,
        /// The environment variable.
        variable: String,
    },
    /// An environment variable has an unusable value.
    #[error("{variable} is not valid: {expected}")]
    InvalidVariable {
        /// The environment variable.
        variable: String,
        /// What the value must be.
        expected: &'static str,
    },
    /// The provider refused the key.
    #[error("the provider refused the key in {variable}: {message}")]
    KeyRefused {
        /// The environment variable.
        variable: String,
        /// The provider's message.
        message: String,
    },
    /// The account has no credit, or has reached its spend limit. Retrying does not help until a person acts.
    #[error("the provider's spend limit is reached: {message}")]
    SpendLimit {
        /// The provider's message.
        message: String,
    },
    /// The conversation does not fit the model's context window, and must be compacted.
    #[error("the conversation exceeds the model's context window: {message}")]
    ContextExceeded {
        /// The provider's message.
        message: String,
    },
    /// The provider is overloaded or limits the rate. A later call may succeed.
    #[error("the provider is overloaded: {message}")]
    Overloaded {
        /// The provider's message.
        message: String,
        /// How long the provider asks clients to wait.
        retry_after: Option<Duration>,
    },
    /// The provider has an internal error. A later call may succeed, but some servers report every error this way.
    #[error("the provider failed: {message}")]
    Internal {
        /// The provider's message.
        message: String,
    },
    /// The provider could not parse the model's tool call. A call returns this as a reply, so that the model can retry.
    #[error("the model's tool call is malformed: {message}")]
    MalformedCall {
        /// The provider's message.
        message: String,
    },
    /// The provider cannot be reached, or its stream broke or went silent. A later call may succeed.
    #[error("the connection to the provider failed: {message}")]
    Connection {
        /// The cause.
        message: String,
    },
    /// The call exceeded its total time limit.
    #[error("the model call took more than {limit_secs} s: raise `call-secs` in [models]")]
    TimedOut {
        /// The limit.
        limit_secs: u64,
    },
    /// The provider rejected the request, and would reject it again.
    #[error("the provider rejected the request with status {status}: {message}")]
    Rejected {
        /// The HTTP status.
        status: u16,
        /// The provider's message.
        message: String,
    },
    /// The response does not follow the protocol, or is too large.
    #[error("the provider's response is not valid: {message}")]
    InvalidResponse {
        /// What is wrong.
        message: String,
    },
}

impl ModelError {
    /// Whether the same call may succeed later without any change. The client has already retried it.
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Overloaded { .. } | Self::Internal { .. } | Self::Connection { .. }
        )
    }

    /// How long the provider asks clients to wait.
    pub fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Overloaded { retry_after, .. } => *retry_after,
            _ => None,
        }
    }

    /// A stable name for the variant, as used in metrics and traces.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::NotConfigured | Self::NoDefault | Self::InvalidVariable { .. } => {
                "not_configured"
            }
            Self::UnknownModel { .. } => "unknown_model",
            Self::MissingKey { .. } => "missing_key",
            Self::KeyRefused { .. } => "key_refused",
            Self::SpendLimit { .. } => "spend_limit",
            Self::ContextExceeded { .. } => "context_exceeded",
            Self::Overloaded { .. } | Self::Internal { .. } => "overloaded",
            Self::MalformedCall { .. } => "malformed_call",
            Self::Connection { .. } => "connection",
            Self::TimedOut { .. } => "timed_out",
            Self::Rejected { .. } => "rejected",
            Self::InvalidResponse { .. } => "invalid_response",
        }
    }

    pub(crate) fn invalid_response(message: impl Into<String>) -> Self {
        let message = message.into();
        Self::InvalidResponse { message }
    }

    pub(crate) fn connection(message: impl Into<String>) -> Self {
        let message = message.into();
        Self::Connection { message }
    }
}
