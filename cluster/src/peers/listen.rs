//! A node's listeners: a TCP port for the network and a Unix socket for the operator.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use base::credentials::{Credentials, UnauthenticatedBind};
use base::unix_socket;
use futures::Stream;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::limits::{ACCEPT_RETRY_DELAY, CONNECTIONS_MAX};

/// A listener cannot be bound.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// The port would be exposed to the network without authentication.
    #[error(transparent)]
    Open(#[from] UnauthenticatedBind),
    /// Binding the TCP port failed.
    #[error("can't listen on {address}: {source}")]
    Tcp {
        /// The requested address.
        address: SocketAddr,
        /// The I/O error.
        source: io::Error,
    },
    /// Creating the Unix socket failed.
    #[error("can't listen on {}: {source}", path.display())]
    Unix {
        /// The socket's path.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
}

/// Binds the cluster port. Port 0 picks a free port.
///
/// # Errors
/// There are no credentials and the address is not a loopback address, or binding fails.
pub async fn listen(
    address: SocketAddr,
    credentials: &Credentials,
) -> Result<TcpListener, ListenError> {
    credentials.allowed_bind(address)?;
    TcpListener::bind(address)
        .await
        .map_err(|source| ListenError::Tcp { address, source })
}

/// The operator's Unix socket. Its file is removed on drop.
#[derive(Debug)]
pub struct LocalSocket {
    listener: UnixListener,
    path: PathBuf,
}

impl LocalSocket {
    /// Creates the socket, replacing any that an earlier process left behind. Only the file's owner may connect.
    ///
    /// # Errors
    /// The socket cannot be bound, restricted or renamed.
    pub fn bind(path: &Path) -> Result<Self, ListenError> {
        let failed = |source| ListenError::Unix {
            path: path.to_owned(),
            source,
        };
        let listener = unix_socket::bind_private(path).map_err(failed)?;
        Ok(Self {
            listener,
            path: path.to_owned(),
        })
    }
}

impl Drop for LocalSocket {
    fn drop(&mut self) {
        // If this fails, the next start replaces the file.
        let _ = fs::remove_file(&self.path);
    }
}

/// A source of incoming connections.
pub(super) trait Accept: Send + 'static {
    type Io: Send + Unpin + 'static;

    fn accept(&self) -> impl Future<Output = io::Result<Self::Io>> + Send;
}

impl Accept for TcpListener {
    type Io = TcpStream;

    async fn accept(&self) -> io::Result<TcpStream> {
        let (stream, _) = TcpListener::accept(self).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

impl Accept for LocalSocket {
    type Io = UnixStream;

    async fn accept(&self) -> io::Result<UnixStream> {
        Ok(self.listener.accept().await?.0)
    }
}

/// Accepts connections while fewer than [`CONNECTIONS_MAX`] permits exist. Further ones wait in the kernel's backlog.
pub(super) fn connections<L: Accept>(
    listener: L,
) -> impl Stream<Item = (L::Io, OwnedSemaphorePermit)> {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    futures::stream::unfold((listener, permits), async |(listener, permits)| {
        loop {
            let permit = permits.clone().acquire_owned().await.ok()?;
            match listener.accept().await {
                Ok(io) => return Some(((io, permit), (listener, permits))),
                Err(error) => {
                    tracing::warn!(%error, "can't accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    })
}
