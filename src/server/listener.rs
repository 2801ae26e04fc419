//! Accepts TCP connections and serves HTTP/1.1 on them, with optional TLS and graceful shutdown.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::ConnectInfo;
use axum::http::Request;
use axum::response::Response;
use base::jobs::Jobs;
use base::tls::HttpCertificate;
use common::byte_budget::ByteBudget;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use service::access::OPEN_REQUESTS_MAX;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::{Service, ServiceExt as _};

use super::handshake;
use super::paced_stream::PacedStream;
use super::standby::Standby;
use super::timeouts::{READ_TIMEOUTS, ReadTimeouts};
use crate::api::ReplyReader;

/// Maximum open connections per listener. Further connections wait in the kernel's backlog.
/// It exceeds the open requests of all owners, so that an owner's excess request is refused and blocks nobody.
const CONNECTIONS_MAX: usize = 2 * OPEN_REQUESTS_MAX;
/// The size of a connection's buffer in each direction, and so of a request's head. An idle connection keeps it.
const BUFFER_BYTES_MAX: usize = 128 << 10;
/// Delay after a failed `accept`, for example when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A client's connection, after the TLS handshake if there is one.
pub(super) type ClientStream = Either<PacedStream, Box<TlsStream<PacedStream>>>;

/// What handlers know about the other end of a connection.
pub(super) struct Client {
    peer: SocketAddr,
    reader: ReplyReader,
}

/// What the connections of one listener share.
pub(super) struct Port {
    certificate: Option<HttpCertificate>,
    router: Router,
    in_flight: ByteBudget,
    pub closing: CancellationToken,
    pub connections: TaskTracker,
    pub permits: Arc<Semaphore>,
}

impl Port {
    /// Each connection will be served in a task tracked by `connections`, until `closing` is cancelled. Idle connections
    /// then close immediately, and busy ones close after their current response.
    pub fn new(
        certificate: Option<HttpCertificate>,
        router: Router,
        in_flight: ByteBudget,
        closing: CancellationToken,
        connections: TaskTracker,
    ) -> Arc<Self> {
        Arc::new(Self {
            certificate,
            router,
            in_flight,
            closing,
            connections,
            permits: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
        })
    }

    /// Starts accepting connections.
    pub fn serve(
        self: Arc<Self>,
        listener: TcpListener,
        standby: Standby,
        jobs: &Jobs,
    ) -> io::Result<()> {
        standby.watch(&self, listener.as_fd().try_clone_to_owned()?.into(), jobs);
        let connections = self.connections.clone();
        let accepting = connections.track_future(self.accept_loop(listener, standby));
        jobs.spawn("HTTP listener", accepting);
        Ok(())
    }

    async fn accept_loop(self: Arc<Self>, listener: TcpListener, standby: Standby) {
        loop {
            let permit = Arc::clone(&self.permits)
                .acquire_owned()
                .await
                .expect("the semaphore is never closed");
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = self.closing.cancelled() => return,
            };
            match accepted {
                Ok((stream, peer)) if standby.is_needed() => {
                    standby.take(&self, stream.into_std(), peer, permit);
                }
                Ok((stream, peer)) => {
                    let served = Arc::clone(&self).connection(stream, peer, permit);
                    self.connections.spawn(served);
                }
                Err(error) => {
                    tracing::warn!(%error, "can't accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn connection(
        self: Arc<Self>,
        stream: TcpStream,
        peer: SocketAddr,
        _permit: OwnedSemaphorePermit,
    ) {
        if let Some((stream, client)) = self.open(stream, peer).await {
            self.answer(stream, client, KeepAlive::Yes).await;
        }
    }

    /// Prepares an accepted connection. Returns `None` if it has ended in its handshake.
    pub async fn open(
        &self,
        stream: TcpStream,
        peer: SocketAddr,
    ) -> Option<(ClientStream, Client)> {
        // Responses are small and written whole, so Nagle's algorithm would only add latency.
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "can't set TCP_NODELAY");
        }
        let reader = ReplyReader::new(self.in_flight.clone());
        let stream = PacedStream::new(stream, reader.clone());
        let client = Client { peer, reader };
        let Some(certificate) = &self.certificate else {
            return Some((Either::Left(stream), client));
        };
        // The handshake runs in the connection's task and under its permit, so a slow client delays no other.
        let accepting = Box::pin(handshake::accept(stream, certificate));
        let stream = self.closing.run_until_cancelled(accepting).await??;
        Some((Either::Right(stream), client))
    }

    /// Answers the requests of a connection.
    pub async fn answer(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        client: Client,
        keep_alive: KeepAlive,
    ) {
        let router = with_client(self.router.clone(), client);
        let closing = self.closing.clone();
        serve_http(stream, router, closing, READ_TIMEOUTS, keep_alive).await;
    }
}

/// Whether a connection can carry more than one request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeepAlive {
    Yes,
    No,
}

/// Makes the client available to handlers.
fn with_client(
    router: Router,
    Client { peer, reader }: Client,
) -> impl Service<Request<Incoming>, Response = Response, Error = Infallible, Future: Send + 'static>
+ Clone
+ Send
+ 'static {
    router.map_request(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(ConnectInfo(peer));
        request.extensions_mut().insert(reader.clone());
        request
    })
}

async fn serve_http(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    router: impl Service<
        Request<Incoming>,
        Response = Response,
        Error = Infallible,
        Future: Send + 'static,
    > + Clone
    + Send
    + 'static,
    closing: CancellationToken,
    silence: ReadTimeouts,
    keep_alive: KeepAlive,
) {
    let (stream, timer) = silence.watch(stream);
    let served = http1::Builder::new()
        .timer(timer)
        .max_buf_size(BUFFER_BYTES_MAX)
        .keep_alive(keep_alive == KeepAlive::Yes)
        .header_read_timeout(silence.idle_max)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(router))
        .with_upgrades();
    let mut served = std::pin::pin!(served);
    let ended = tokio::select! {
        ended = served.as_mut() => ended,
        () = closing.cancelled() => {
            served.as_mut().graceful_shutdown();
            served.await
        }
    };
    if let Err(error) = ended {
        // The client disconnected or did not send valid HTTP.
        tracing::debug!(%error, "a connection ended early");
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use axum::routing::get;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::sync::Notify;

    use super::*;

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n";

    /// A server whose only route responds when `answer` is notified.
    struct Server {
        address: std::net::SocketAddr,
        asked: Arc<Notify>,
        answer: Arc<Notify>,
        closing: CancellationToken,
        connections: TaskTracker,
        _jobs: Jobs,
    }

    fn unneeded_standby() -> Standby {
        Standby::new(&tokio::runtime::Handle::current(), &Default::default())
    }

    async fn server() -> Server {
        let (asked, answer) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let (on_asked, on_answer) = (Arc::clone(&asked), Arc::clone(&answer));
        let route = get(async move || {
            on_asked.notify_one();
            on_answer.notified().await;
            "done"
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (closing, connections) = (CancellationToken::new(), TaskTracker::new());
        let router = Router::new().route("/", route);
        let port = Port::new(
            None,
            router,
            ByteBudget::default(),
            closing.clone(),
            connections.clone(),
        );
        let jobs = Jobs::default();
        port.serve(listener, unneeded_standby(), &jobs).unwrap();
        connections.close();
        Server {
            address,
            asked,
            answer,
            closing,
            connections,
            _jobs: jobs,
        }
    }

    async fn read_remaining(mut stream: TcpStream) -> io::Result<String> {
        let mut text = String::new();
        stream.read_to_string(&mut text).await?;
        Ok(text)
    }

    /// Shutdown lets an in-flight request finish before it closes the connection.
    #[tokio::test]
    async fn shutdown_waits_for_in_flight_response() {
        let server = server().await;
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.write_all(REQUEST).await.unwrap();
        server.asked.notified().await;
        server.closing.cancel();
        server.answer.notify_one();
        let reply = read_remaining(stream).await.unwrap();
        assert!(
            reply.starts_with("HTTP/1.1 200") && reply.ends_with("done"),
            "{reply}"
        );
        server.connections.wait().await;
    }

    /// An idle connection, which a client may keep open for hours, does not delay shutdown.
    #[tokio::test]
    async fn closing_ends_idle_connections() {
        let server = server().await;
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        server.answer.notify_one();
        stream.write_all(REQUEST).await.unwrap();
        let mut head = [0; 12];
        stream.read_exact(&mut head).await.unwrap();
        assert_eq!(&head, b"HTTP/1.1 200");
        server.closing.cancel();
        server.connections.wait().await;
        assert!(read_remaining(stream).await.unwrap().ends_with("done"));
    }

    /// The idle timeout, which load balancers need to be long, is independent of the timeout for a request head.
    #[tokio::test]
    async fn idle_timeout_is_longer_than_head_timeout() {
        let silence = ReadTimeouts {
            idle_max: Duration::from_millis(1500),
            head_max: Duration::from_millis(300),
        };
        let open = || {
            let (client, server) = tokio::io::duplex(1 << 10);
            let router = Router::new().route("/", get(async || "done"));
            let closing = CancellationToken::new();
            tokio::spawn(serve_http(server, router, closing, silence, KeepAlive::Yes));
            client
        };
        let (mut idle, mut slow) = (open(), open());
        let started = Instant::now();
        slow.write_all(&REQUEST[..5]).await.unwrap();
        let mut rest = Vec::new();
        slow.read_to_end(&mut rest).await.unwrap();
        let took = started.elapsed();
        assert!(rest.is_empty() && took >= silence.head_max, "{took:?}");
        // The idle connection has been silent just as long, but still serves two requests.
        for _ in 0..2 {
            idle.write_all(REQUEST).await.unwrap();
            let mut reply = Vec::new();
            while !reply.ends_with(b"done") {
                reply.push(idle.read_u8().await.unwrap());
            }
        }
    }

    /// Cancelling an execution when its client disconnects depends on the handler being dropped.
    #[tokio::test]
    async fn disconnect_drops_handler() {
        struct Dropped(Arc<Notify>);
        impl Drop for Dropped {
            fn drop(&mut self) {
                self.0.notify_one();
            }
        }
        let (request, dropped) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let (on_asked, on_dropped) = (Arc::clone(&request), Arc::clone(&dropped));
        let route = get(async move || {
            let _guard = Dropped(on_dropped);
            on_asked.notify_one();
            std::future::pending::<()>().await;
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let closing = CancellationToken::new();
        let router = Router::new().route("/", route);
        let port = Port::new(
            None,
            router,
            ByteBudget::default(),
            closing,
            TaskTracker::new(),
        );
        let jobs = Jobs::default();
        port.serve(listener, unneeded_standby(), &jobs).unwrap();
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(REQUEST).await.unwrap();
        request.notified().await;
        drop(stream);
        dropped.notified().await;
    }
}
