//! Lists the processes of a kept sandbox, and connects to its ports.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, ready};

use base::erased::boxed;
use common::caller::Caller;
use common::error_code::{CallerError, ErrorCode};
use sessions::SessionId;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::lifetime::EndCause;
use super::{Kept, KeptProcess, listed};
use crate::run::commands::node::Commands;

/// Why a port of a session cannot be reached.
#[derive(Debug, thiserror::Error)]
pub enum PortError {
    /// The caller's role is not listed in the configuration.
    #[error("your role may not run commands; an operator can add it to `roles` of [commands]")]
    Forbidden,
    /// The processes can read a project that the caller may not.
    #[error(
        "the session's processes can read projects that you may not; start them again with your own command"
    )]
    OtherProjects,
    /// The session has no kept sandbox on this node.
    #[error(
        "the session has no background processes; start the server in a `bash` run with `keep_processes`"
    )]
    NoProcesses,
    /// The port is that of the sandbox's proxy.
    #[error("port {port} belongs to the sandbox's network proxy, and cannot be forwarded")]
    ProxyPort {
        /// The port.
        port: u16,
    },
    /// Nothing listens on the port.
    #[error(
        "no process of the session listens on port {port} of localhost; /var/log/background.log may say why"
    )]
    Closed {
        /// The port.
        port: u16,
    },
    /// The connection failed for another reason.
    #[error("cannot connect to port {port} of the session: {cause}; try again")]
    Failed {
        /// The port.
        port: u16,
        /// The kernel's error.
        cause: io::Error,
    },
}

impl CallerError for PortError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Forbidden | Self::OtherProjects | Self::ProxyPort { .. } => ErrorCode::Forbidden,
            Self::NoProcesses | Self::Closed { .. } => ErrorCode::PortClosed,
            Self::Failed { .. } => ErrorCode::Unavailable,
        }
    }
}

impl Commands {
    /// The session's kept processes on this node. Empty if it has none.
    #[boxed]
    pub async fn kept_processes(&self, session: &SessionId) -> Vec<KeptProcess> {
        match self.checked_kept(session).await {
            Some(kept) if !kept.sandbox.is_ending() => listed(kept.sandbox.processes().await),
            _ => Vec::new(),
        }
    }

    /// Connects to a port in the session's kept sandbox on this node. The caller's access to the session is not checked.
    ///
    /// # Errors
    /// The caller could not run a command in that sandbox, or nothing listens on the port.
    #[boxed]
    pub async fn connect(
        &self,
        session: &SessionId,
        port: u16,
        caller: &Caller,
    ) -> Result<PortConnection, PortError> {
        if !self.config().roles.contains(&caller.role) {
            return Err(PortError::Forbidden);
        }
        let kept = self
            .checked_kept(session)
            .await
            .filter(|kept| !kept.sandbox.is_ending());
        let kept = kept.ok_or(PortError::NoProcesses)?;
        if !self
            .workspace_config
            .project_access(&caller.owner, caller.role)
            .includes(&kept.projects)
        {
            return Err(PortError::OtherProjects);
        }
        match kept.sandbox.connect(port).await {
            Ok(stream) => Ok(PortConnection {
                stream,
                kept: Arc::downgrade(&kept),
                end_cause: Arc::clone(&kept.end_cause),
            }),
            Err(_) if kept.sandbox.is_ending() => Err(PortError::NoProcesses),
            Err(cause) => Err(match cause.kind() {
                io::ErrorKind::PermissionDenied => PortError::ProxyPort { port },
                io::ErrorKind::ConnectionRefused => PortError::Closed { port },
                _ => PortError::Failed { port, cause },
            }),
        }
    }
}

/// A connection to a server in a kept sandbox. Its bytes count as a use of the sandbox, and it ends with the server.
pub struct PortConnection {
    stream: TcpStream,
    kept: Weak<Kept>,
    end_cause: Arc<OnceLock<EndCause>>,
}

impl PortConnection {
    fn touch(&self) {
        if let Some(kept) = self.kept.upgrade() {
            kept.touch();
        }
    }
}

impl AsyncRead for PortConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled_bytes = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        // The kernel closes the socket of a killed server as if its response were complete.
        if buffer.filled().len() == filled_bytes
            && let Some(cause) = self.end_cause.get()
        {
            let reason = format!("the processes were ended, because {cause}");
            return Poll::Ready(Err(io::Error::other(reason)));
        }
        self.touch();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for PortConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes))?;
        self.touch();
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
