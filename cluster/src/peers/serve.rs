//! Serves a node's gRPC services on its listeners until the node stops.

use std::sync::Arc;
use std::time::Duration;

use base::credentials::Credentials;
use base::tls::Tls;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;

use super::gate::Gate;
use super::handshake::accept;
use super::limits::{
    CONNECTION_WINDOW_BYTES, CONNECTIONS_MAX, FRAME_BYTES_MAX, SERVER_PING_PERIOD,
    SERVER_PING_TIMEOUT, STREAM_WINDOW_BYTES, STREAMS_MAX,
};
use super::listen::{Accept, LocalSocket, connections};

/// The listeners of a node.
#[derive(Default)]
pub struct Listeners {
    /// The cluster port, which is optional for a single node.
    pub cluster: Option<TcpListener>,
    /// The operator's socket.
    pub local: Option<LocalSocket>,
}

/// The gRPC server failed.
#[derive(Debug, thiserror::Error)]
#[error("the gRPC server failed")]
pub struct ServeError(#[from] tonic::transport::Error);

/// Serves the same routes on all listeners, behind the gate.
///
/// After `stop`, no new connections are accepted and requests in flight may finish. Connections that are still open
/// after `grace` are aborted. That is the normal case, because Raft's streams never end by themselves.
///
/// # Errors
/// A listener fails permanently.
pub async fn serve(
    listeners: Listeners,
    routes: Routes,
    gate: Gate,
    credentials: &Credentials,
    stop: CancellationToken,
    grace: Duration,
) -> Result<(), ServeError> {
    let cut = CancellationToken::new();
    let local_gate = gate.without_token();
    let cluster = run(
        listeners.cluster,
        credentials.tls().cloned(),
        routes.clone(),
        gate,
        &stop,
        &cut,
    );
    let local = run(listeners.local, None, routes, local_gate, &stop, &cut);
    let both = async { tokio::try_join!(cluster, local).map(|_| ()) };
    let mut both = std::pin::pin!(both);
    tokio::select! {
        ended = &mut both => return ended,
        () = stop.cancelled() => {}
    }
    // The servers have also seen `stop`, and are waiting for their connections to close.
    if let Ok(ended) = tokio::time::timeout(grace, &mut both).await {
        return ended;
    }
    cut.cancel();
    both.await
}

fn server() -> Server {
    Server::builder()
        .tcp_nodelay(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX)
        .max_concurrent_streams(STREAMS_MAX)
        .http2_keepalive_interval(Some(SERVER_PING_PERIOD))
        .http2_keepalive_timeout(Some(SERVER_PING_TIMEOUT))
}

async fn run<L>(
    listener: Option<L>,
    tls: Option<Tls>,
    routes: Routes,
    gate: Gate,
    stop: &CancellationToken,
    cut: &CancellationToken,
) -> Result<(), ServeError>
where
    L: Accept,
    L::Io: AsyncRead + AsyncWrite + Connected,
{
    let Some(listener) = listener else {
        return Ok(());
    };
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let incoming = connections(listener, permits, cut.clone());
    let server = server().layer(gate);
    match tls {
        None => {
            let served = server.serve_with_incoming_shutdown(routes, incoming, stop.cancelled());
            Box::pin(served).await?;
        }
        Some(tls) => {
            let incoming = accept(tls, incoming);
            let served = server.serve_with_incoming_shutdown(routes, incoming, stop.cancelled());
            Box::pin(served).await?;
        }
    }
    Ok(())
}
