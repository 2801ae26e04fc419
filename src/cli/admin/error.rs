//! Errors of the `admin` commands, and the classification of gRPC failures for retries.

use std::time::Duration;

use base::tls::describe_tls_failure;
use cluster::peers::AddressError;
use common::config::CredentialsError;
use common::error_code::ErrorCode;
use runs::executions::CODE;
use tonic::{Code, Status};

use crate::cli::Exit;

/// The reason why an admin command failed.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    /// The cluster credentials could not be loaded.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// An endpoint address is invalid.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The command was `engines migrate`.
    #[error(
        "`admin engines migrate` was removed: use `mcp-v8 admin engines move ENGINE`, which makes the same replay; \
         `mcp-v8 admin status` lists what remains"
    )]
    MigrateRemoved,
    /// No endpoint responded.
    #[error("no endpoint responded ({}); last error: {last}{}", tried.join(", "), port_hint(tried))]
    NoAnswer {
        /// The endpoints that were tried.
        tried: Vec<String>,
        /// The last error.
        last: String,
    },
    /// The certificates of all endpoints were rejected.
    #[error(
        "no endpoint has a trusted certificate: {last}; check --cluster-tls-ca and --cluster-tls-domain"
    )]
    Untrusted {
        /// The last error.
        last: String,
    },
    /// An endpoint responded, but could not complete the request in time, for example for lack of a leader.
    #[error("the cluster did not complete the request: {reason}; see `mcp-v8 admin status`")]
    Unavailable {
        /// The endpoint's error message.
        reason: String,
    },
    /// The cluster rejected the request.
    #[error("{message}")]
    Refused {
        /// The reason.
        message: String,
    },
    /// An attempt got no reply, and the refusal of its retry may be the effect of that attempt.
    #[error(
        "outcome_unknown: an attempt got no reply and may have taken effect; the retry was refused: {message}"
    )]
    OutcomeUnknown {
        /// Why the retry was refused.
        message: String,
    },
    /// The cluster can carry out the request only after other work has finished.
    #[error("{message}")]
    NotYet {
        /// What must finish first.
        message: String,
    },
    /// The secret or the certificate is wrong.
    #[error("{message} (--cluster-secret, --cluster-tls-*)")]
    Unauthenticated {
        /// The node's error message.
        message: String,
    },
    /// The change did not take effect in time.
    #[error("timed out after {} s: {waiting}; the change may still apply, and you can retry", waited.as_secs())]
    TimedOut {
        /// How long the command waited.
        waited: Duration,
        /// The condition that was still unmet.
        waiting: String,
    },
    /// An input file is unreadable or invalid.
    #[error("cannot use {}: {reason}", path.display())]
    Unread {
        /// The file.
        path: std::path::PathBuf,
        /// A human-readable reason.
        reason: String,
    },
    /// An output file could not be written.
    #[error("cannot write {}: {source}", path.display())]
    File {
        /// The file.
        path: std::path::PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// Standard output could not be written.
    #[error("cannot write to standard output")]
    Output(#[from] std::io::Error),
}

/// The HTTP port fails like a node that is down, so the error names the right port unless a socket was used.
fn port_hint(endpoints: &[String]) -> &'static str {
    if endpoints.iter().all(|endpoint| endpoint.ends_with(".sock")) {
        return "";
    }
    "; an endpoint must be a node's cluster port (--cluster-addr), not its HTTP port, and a node without a cluster \
     port is reached with --directory-path"
}

impl AdminError {
    /// The process exit code for this error.
    pub fn exit(&self) -> Exit {
        match self {
            Self::Credentials(_) | Self::Address(_) | Self::MigrateRemoved => Exit::Usage,
            Self::Refused { .. }
            | Self::OutcomeUnknown { .. }
            | Self::NotYet { .. }
            | Self::Unauthenticated { .. } => Exit::Failed,
            Self::NoAnswer { .. }
            | Self::Untrusted { .. }
            | Self::Unavailable { .. }
            | Self::Output(_)
            | Self::File { .. }
            | Self::Unread { .. } => Exit::CouldNotRun,
            Self::TimedOut { .. } => Exit::TimedOut,
        }
    }
}

/// Whether a failed admin call should be retried.
pub enum RetryDecision {
    /// The call may succeed later or on another endpoint.
    Again,
    /// Retrying will not help.
    Final(AdminError),
}

/// Whether the endpoint refused the call because it cannot write its strict audit log.
pub fn is_audit_refusal(status: &Status) -> bool {
    let code = status.metadata().get(CODE);
    code.is_some_and(|code| code.as_bytes() == ErrorCode::AuditUnavailable.as_str().as_bytes())
}

/// Describes why a call failed.
pub fn failure_message(status: &Status) -> String {
    describe_tls_failure(status).unwrap_or_else(|| status.message().to_owned())
}

/// Classifies a gRPC status as retryable or final.
pub fn retry_decision(status: &Status) -> RetryDecision {
    let message = status.message().to_owned();
    match status.code() {
        Code::Unavailable | Code::DeadlineExceeded | Code::Unknown | Code::Cancelled => {
            RetryDecision::Again
        }
        Code::Unimplemented if message.is_empty() => RetryDecision::Final(AdminError::Refused {
            message: "the node runs an older version without this command: upgrade it".to_owned(),
        }),
        Code::Aborted => RetryDecision::Final(AdminError::NotYet { message }),
        Code::Unauthenticated | Code::PermissionDenied => {
            RetryDecision::Final(AdminError::Unauthenticated { message })
        }
        _ => RetryDecision::Final(AdminError::Refused { message }),
    }
}
