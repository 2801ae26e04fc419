//! Serves a node's gRPC services on its listeners until the node stops.

use std::io;
use std::time::Duration;

use base::erased;
use base::runtime_thread::move_socket;
use base::tls::Tls;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected as _;

use super::connection::Connection;
use super::gate::Gate;
use super::limits::{
    CONNECTION_WINDOW_BYTES, CONNECTIONS_MAX, FRAME_BYTES_MAX, SERVER_PING_PERIOD,
    SERVER_PING_TIMEOUT, SETTINGS_TIMEOUT, STREAM_WINDOW_BYTES, STREAMS_MAX,
};
use super::listen::{LocalSocket, connections};
use super::urgency::read_urgency;
use super::{Peers, handshake};

/// A connection to the cluster port.
type PortConnection = Connection<Either<TcpStream, Box<TlsStream<TcpStream>>>>;

/// The listeners of a node.
#[derive(Default)]
pub struct Listeners {
    /// The cluster port, which is optional for a single node.
    pub cluster: Option<TcpListener>,
    /// The operator's socket.
    pub local: Option<LocalSocket>,
}

/// The gRPC services of a node.
pub struct Services {
    /// Those of urgent connections, which do no work for users.
    pub urgent: Routes,
    /// Those of all other connections. They include the urgent ones, because an older node marks no connection.
    pub all: Routes,
}

/// The gRPC server failed.
#[derive(Debug, thiserror::Error)]
#[error("the gRPC server failed")]
pub struct ServeError(#[from] tonic::transport::Error);

/// Serves all listeners, behind the gate. Urgent connections stay on the current runtime, and all others are served
/// on that of users.
///
/// After `stop`, no new connections are accepted and requests in flight may finish. Connections that are still open
/// after `grace` are aborted. That is the normal case, because Raft's streams never end by themselves.
///
/// # Errors
/// A listener fails permanently.
pub async fn serve(
    listeners: Listeners,
    services: Services,
    peers: &Peers,
    stop: CancellationToken,
    grace: Duration,
) -> Result<(), ServeError> {
    let (gate, users) = (peers.gate(), &peers.0.runtimes.users);
    let cut = CancellationToken::new();
    let mut servers = Vec::new();
    if let Some(listener) = listeners.cluster {
        // Each connection has a permit, so the channel is never full.
        let (to_users, ordinary) = mpsc::channel(CONNECTIONS_MAX);
        let sorter = Sorter {
            tls: peers.credentials().tls().cloned(),
            users: users.clone(),
            to_users,
            cut: cut.clone(),
        };
        let urgent = sorter.urgent_connections(listener);
        let ordinary = ReceiverStream::new(ordinary).boxed();
        let (here, all) = (Handle::current(), services.all.clone());
        servers.push(spawn(&here, urgent, services.urgent, gate.clone(), &stop));
        servers.push(spawn(users, ordinary, all, gate.clone(), &stop));
    }
    if let Some(listener) = listeners.local {
        let (cut, gate) = (cut.clone(), gate.without_token());
        let wrap = move |(io, permit)| Connection::new(io, cut.clone(), permit);
        let local = connections(listener).map(wrap).boxed();
        servers.push(spawn(users, local, services.all, gate, &stop));
    }
    let ended = servers.into_iter().map(|server| {
        server.map(|ended| match ended {
            // The runtime of users is shutting down, as it does when the process exits after an error.
            Err(error) if error.is_cancelled() => Ok(()),
            ended => ended.expect("a gRPC server does not panic"),
        })
    });
    let all_ended = futures::future::try_join_all(ended).map(|ended| ended.map(drop));
    let mut all_ended = std::pin::pin!(all_ended);
    tokio::select! {
        ended = &mut all_ended => return ended,
        () = stop.cancelled() => {}
    }
    // The servers have also seen `stop`, and are waiting for their connections to close.
    if let Ok(ended) = tokio::time::timeout(grace, &mut all_ended).await {
        return ended;
    }
    cut.cancel();
    all_ended.await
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

/// Starts a server whose connections and requests run on `runtime`.
fn spawn<Io: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    runtime: &Handle,
    incoming: BoxStream<'static, Connection<Io>>,
    routes: Routes,
    gate: Gate,
    stop: &CancellationToken,
) -> AbortOnDropHandle<Result<(), ServeError>> {
    let incoming = incoming.map(Ok::<_, io::Error>).boxed();
    let stopped = stop.clone().cancelled_owned();
    let _entered = runtime.enter();
    AbortOnDropHandle::new(erased::spawn(async move {
        let server = server().layer(gate);
        let served = server.serve_with_incoming_shutdown(routes, incoming, stopped);
        Ok(Box::pin(served).await?)
    }))
}

/// Hands those connections of the cluster port that are not urgent to the runtime of users.
#[derive(Clone)]
struct Sorter {
    tls: Option<Tls>,
    users: Handle,
    to_users: mpsc::Sender<PortConnection>,
    cut: CancellationToken,
}

impl Sorter {
    fn urgent_connections(self, listener: TcpListener) -> BoxStream<'static, PortConnection> {
        connections(listener)
            .map(move |(tcp, permit)| self.clone().sort(tcp, permit).boxed())
            .buffer_unordered(CONNECTIONS_MAX)
            .flat_map(|sorted| {
                stream::iter(sorted.unwrap_or_else(|error| {
                    tracing::debug!(%error, "an incoming connection ended in its handshake");
                    None
                }))
            })
            .boxed()
    }

    /// Returns the connection if it is urgent.
    async fn sort(
        self,
        tcp: TcpStream,
        permit: OwnedSemaphorePermit,
    ) -> io::Result<Option<PortConnection>> {
        let addresses = tcp.connect_info();
        let mut io = match &self.tls {
            None => Either::Left(tcp),
            Some(tls) => Either::Right(Box::new(handshake::accept(tls, tcp).await?)),
        };
        let mut start = Vec::new();
        let urgency = tokio::time::timeout(SETTINGS_TIMEOUT, read_urgency(&mut io, &mut start));
        let is_urgent = urgency.await.unwrap_or(Ok(false))?;
        if !is_urgent {
            let socket = match &mut io {
                Either::Left(tcp) => tcp,
                Either::Right(tls) => tls.get_mut().0,
            };
            move_socket(socket, &self.users)?;
        }
        let connection = Connection::new(io, self.cut, permit).over_tcp(addresses, start.into());
        if is_urgent {
            return Ok(Some(connection));
        }
        // This fails only after the server has stopped.
        drop(self.to_users.try_send(connection));
        Ok(None)
    }
}
