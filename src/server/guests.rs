//! Serves guests: other stdio processes that share this node because it holds the data directory that they want.
//!
//! Each side first sends a one-line hello. After that, the connection carries the client's MCP messages.

use std::io;
use std::net::Shutdown;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use common::erased;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::mcp;

/// The version of the protocol that follows the hello. Increment it for incompatible changes.
const PROTOCOL: u32 = 1;
/// Maximum number of concurrent guests. Further guests wait.
const GUESTS_MAX: usize = 256;
/// Maximum size of the hello line.
const HELLO_BYTES_MAX: u64 = 4 << 10;
/// Timeout for a guest's hello.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for final responses when the node shuts down.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);
/// Delay after a failed `accept`, for example when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The handshake message that each side sends first.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Hello {
    /// The sender's release version.
    pub version: String,
    /// The sender's process id.
    pub pid: u32,
    /// The protocol version that the sender uses after this line.
    pub protocol: u32,
    /// Whether code on its node can have side effects outside the cluster. Releases before 0.3.0 do not say.
    #[serde(default)]
    pub may_call_out: Option<bool>,
}

/// The handshake failed, so the two processes cannot share a node.
#[derive(Debug, thiserror::Error)]
pub(super) enum HelloError {
    /// The other process has exited or is not a node.
    #[error("the node that holds the data directory has exited")]
    Gone(#[from] io::Error),
    /// The other process uses a different protocol version.
    #[error(
        "the data directory is held by mcp-v8 {version} (process {pid}), which cannot share it with this \
         release: stop that process, or use the same release for both"
    )]
    Protocol {
        /// The other process's release version.
        version: String,
        /// The other process's id.
        pid: u32,
    },
}

impl Hello {
    fn ours() -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            pid: std::process::id(),
            protocol: PROTOCOL,
            may_call_out: None,
        }
    }

    /// Performs the guest's side of the handshake and returns the node's hello. A node that is still starting responds
    /// once it is up.
    pub async fn handshake_as_guest(stream: &mut UnixStream) -> Result<Self, HelloError> {
        Self::ours().write(stream).await?;
        Self::read(stream).await?.check_protocol()
    }

    /// Performs the node's side of the handshake. The guest sends nothing else until it has the response.
    async fn handshake_as_node(
        stream: &mut UnixStream,
        may_call_out: bool,
    ) -> Result<Self, HelloError> {
        let guest = Self::read(stream).await?;
        let ours = Self {
            may_call_out: Some(may_call_out),
            ..Self::ours()
        };
        ours.write(stream).await?;
        guest.check_protocol()
    }

    async fn write(&self, stream: &mut UnixStream) -> io::Result<()> {
        let mut line = serde_json::to_vec(self)?;
        line.push(b'\n');
        stream.write_all(&line).await
    }

    /// Reads one hello line. The peer must not send more before the response, because buffered bytes are discarded.
    async fn read(stream: &mut UnixStream) -> io::Result<Self> {
        let mut line = String::new();
        let mut read = BufReader::new(stream.take(HELLO_BYTES_MAX));
        match read.read_line(&mut line).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(serde_json::from_str(&line)?),
        }
    }

    fn check_protocol(self) -> Result<Self, HelloError> {
        match self.protocol {
            PROTOCOL => Ok(self),
            _ => Err(HelloError::Protocol {
                version: self.version,
                pid: self.pid,
            }),
        }
    }
}

/// Serves guest connections until it is closed.
pub(super) struct Guests {
    stopping: CancellationToken,
    closing: CancellationToken,
    served: TaskTracker,
    door: JoinHandle<UnixListener>,
}

impl Guests {
    /// Starts accepting guests.
    pub fn start(listener: UnixListener, node: mcp::GuestServer) -> Self {
        let (stopping, closing) = (CancellationToken::new(), CancellationToken::new());
        let served = TaskTracker::new();
        let door = GuestAcceptor {
            listener,
            node,
            stopping: stopping.clone(),
            closing: closing.clone(),
            served: served.clone(),
        };
        Self {
            stopping,
            closing,
            served,
            door: erased::spawn(door.accept_loop()),
        }
    }

    /// Tells the guests to hold further requests for the next node.
    pub fn stop(&self) {
        self.stopping.cancel();
    }

    /// Disconnects the guests, leaving their unanswered requests to the next node. While the returned listener is kept
    /// open, guests block until this process exits instead of polling.
    pub async fn close(self) -> Option<UnixListener> {
        self.stopping.cancel();
        self.closing.cancel();
        let listener = self.door.await;
        self.served.close();
        self.served.wait().await;
        listener.ok()
    }
}

/// Accepts guest connections.
struct GuestAcceptor {
    listener: UnixListener,
    node: mcp::GuestServer,
    stopping: CancellationToken,
    closing: CancellationToken,
    served: TaskTracker,
}

impl GuestAcceptor {
    async fn accept_loop(self) -> UnixListener {
        let permits = Arc::new(Semaphore::new(GUESTS_MAX));
        let next = async || {
            let permit = Arc::clone(&permits).acquire_owned().await;
            (permit, self.listener.accept().await)
        };
        loop {
            let (permit, accepted) = tokio::select! {
                next = next() => next,
                () = self.stopping.cancelled() => break,
            };
            match accepted {
                Ok((stream, _)) => {
                    let (node, stopping) = (self.node.clone(), self.stopping.clone());
                    let closing = self.closing.clone();
                    self.served.spawn(async move {
                        let _place = permit;
                        if let Err(error) = serve(stream, &node, &stopping, &closing).await {
                            tracing::debug!(%error, "connection to a process that shares this node failed");
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection from a process that wants to share this node");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        self.listener
    }
}

async fn serve(
    mut stream: UnixStream,
    node: &mcp::GuestServer,
    stopping: &CancellationToken,
    closing: &CancellationToken,
) -> anyhow::Result<()> {
    let hello = Hello::handshake_as_node(&mut stream, node.may_call_out());
    let hello = tokio::time::timeout(HELLO_TIMEOUT, hello).await??;
    tracing::info!(
        pid = hello.pid,
        version = hello.version,
        "another stdio process with the same data directory has connected to this node"
    );
    let stream = stream.into_std()?;
    let listener = stream.try_clone()?;
    let mut served = pin!(node.serve(UnixStream::from_std(stream)?, stopping));
    tokio::select! {
        served = &mut served => return Ok(served?),
        () = closing.cancelled() => {}
    }
    // Flush the responses that are ready. The next node handles the other requests, so they must get no response here.
    listener.shutdown(Shutdown::Read)?;
    let _ = tokio::time::timeout(FLUSH_TIMEOUT, served).await;
    Ok(listener.shutdown(Shutdown::Both)?)
}
