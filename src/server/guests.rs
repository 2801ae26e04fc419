//! Serves guests: other stdio processes that share this node because it holds the data directory that they want.

use std::net::Shutdown;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use service::Services;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::guest_handshake;

/// Maximum number of concurrent guests. Further guests wait.
const GUESTS_MAX: usize = 256;
/// Timeout for a guest's hello.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for final responses when the node shuts down.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);
/// Delay after a failed `accept`, for example when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves guest connections until it is closed.
pub(super) struct Guests {
    stopping: CancellationToken,
    closing: CancellationToken,
    served: TaskTracker,
    door: oneshot::Receiver<UnixListener>,
}

impl Guests {
    /// Starts accepting guests.
    pub fn start(listener: UnixListener, node: Services) -> Self {
        let (stopping, closing) = (CancellationToken::new(), CancellationToken::new());
        let served = TaskTracker::new();
        let jobs = node.cluster.jobs().clone();
        let acceptor = GuestAcceptor {
            listener,
            node,
            stopping: stopping.clone(),
            closing: closing.clone(),
            served: served.clone(),
        };
        let (sender, door) = oneshot::channel();
        jobs.spawn("guest listener", async move {
            drop(sender.send(acceptor.accept_loop().await));
        });
        Self {
            stopping,
            closing,
            served,
            door,
        }
    }

    /// Whether any guest is connected.
    pub fn has_any(&self) -> bool {
        !self.served.is_empty()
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
    node: Services,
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
    node: &Services,
    stopping: &CancellationToken,
    closing: &CancellationToken,
) -> anyhow::Result<()> {
    let handshake = guest_handshake::as_node(&mut stream, node);
    let (hello, server) = tokio::time::timeout(HELLO_TIMEOUT, handshake).await??;
    let server = match server {
        Ok(server) => server,
        Err(reason) => {
            tracing::warn!(
                pid = hello.pid,
                reason,
                "this node cannot serve another stdio process"
            );
            closing
                .run_until_cancelled(guest_handshake::closed(stream))
                .await;
            return Ok(());
        }
    };
    tracing::info!(
        pid = hello.pid,
        version = hello.version,
        "another stdio process with the same data directory has connected to this node"
    );
    let stream = stream.into_std()?;
    let listener = stream.try_clone()?;
    let mut served = pin!(server.serve(UnixStream::from_std(stream)?, stopping));
    tokio::select! {
        served = &mut served => return Ok(served?),
        () = closing.cancelled() => {}
    }
    // Flush the responses that are ready. The next node handles the other requests, so they must get no response here.
    listener.shutdown(Shutdown::Read)?;
    let _ = tokio::time::timeout(FLUSH_TIMEOUT, served).await;
    Ok(listener.shutdown(Shutdown::Both)?)
}
