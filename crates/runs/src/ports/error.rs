//! Why a session's processes or ports cannot be reached.

use common::caller::Forbidden;
use common::error_code::{CallerError, ErrorCode};
use common::forwarding::CODE;
use common::hint::Hint;
use tonic::Status;

use super::CONNECTIONS_MAX;
use crate::run::{CommandsError, PortError};

/// Why a session's processes or ports cannot be reached.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The session cannot be looked up.
    #[error(transparent)]
    Session(#[from] sessions::Error),
    /// The caller may only read.
    #[error(transparent)]
    Forbidden(#[from] Forbidden),
    /// The session's node does not run commands.
    #[error(transparent)]
    Commands(#[from] CommandsError),
    /// The session's sandbox refused the connection.
    #[error(transparent)]
    Port(#[from] PortError),
    /// The owner has used up their share of a node's connections.
    #[error(
        "your owner has used up its share of the {CONNECTIONS_MAX} forwarded connections of node {node}"
    )]
    TooManyConnections {
        /// The node's name.
        node: String,
    },
    /// A node on the way is stopping.
    #[error("node {node} is stopping")]
    Stopping {
        /// The node's name.
        node: String,
    },
    /// The session's node did not answer.
    #[error("the session's node, {node}, does not respond")]
    Unreachable {
        /// The node's name.
        node: String,
    },
    /// The session's node refused the request.
    #[error("{detail}")]
    Remote {
        /// The remote error's code.
        code: ErrorCode,
        /// The remote error's message.
        detail: String,
        /// The remote error's remedy.
        hint: Option<String>,
    },
}

impl Error {
    /// Interprets the failure of a call to `node`. The details of a refusal hold its hint.
    pub(super) fn of_status(node: String, status: &Status) -> Self {
        let code = status.metadata().get(CODE);
        match code.and_then(|code| ErrorCode::from_text(code.to_str().ok()?)) {
            Some(code) => Self::Remote {
                code,
                detail: status.message().to_owned(),
                hint: (!status.details().is_empty())
                    .then(|| String::from_utf8_lossy(status.details()).into_owned()),
            },
            None => {
                tracing::debug!(node, %status, "failed to reach a session's processes");
                Self::Unreachable { node }
            }
        }
    }
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Session(error) => error.code(),
            Self::Forbidden(error) => error.code(),
            Self::Commands(error) => error.code(),
            Self::Port(error) => error.code(),
            Self::TooManyConnections { .. } => ErrorCode::QueueFull,
            Self::Stopping { .. } => ErrorCode::Draining,
            Self::Unreachable { .. } => ErrorCode::NodeUnreachable,
            Self::Remote { code, .. } => *code,
        }
    }

    fn hint(&self) -> Option<Hint> {
        match self {
            Self::Session(error) => error.hint(),
            Self::Forbidden(error) => error.hint(),
            Self::Commands(error) => error.hint(),
            Self::Port(error) => error.hint(),
            Self::TooManyConnections { .. } => Some("close some connections, then retry".into()),
            Self::Stopping { .. } => Some("retry in a moment, or through another node".into()),
            Self::Unreachable { .. } => {
                Some("retry in a moment; if that node has failed, start the server again".into())
            }
            Self::Remote { hint, .. } => hint.clone().map(Hint::from),
        }
    }
}
