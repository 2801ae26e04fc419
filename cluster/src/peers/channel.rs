//! A gRPC channel to one peer, which adds the token, the sender and the recipient to every request.

use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use base::credentials::Credentials;
use base::unix_socket;
use futures::future::Either;
use http::uri::Authority;
use http::{HeaderValue, Request};
use hyper_util::rt::TokioIo;
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint};
use tower::Service;

use super::gate::{CLUSTER, FROM, TO, TOKEN, WANTS_WATERMARK, WATERMARK, read};
use super::handshake::Connector;
use super::identity::Identity;
use super::limits::{
    CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, FRAME_BYTES_MAX, STREAM_WINDOW_BYTES,
    TLS_HANDSHAKE_TIMEOUT,
};
use super::refusal::Refusal;
use super::route::Route;
use super::urgency::URGENT_HEADER_BYTES_MAX;
use super::watermarks::LogWatermarks;

/// The kind of traffic on a connection. Each kind has its own connection, to avoid head-of-line blocking.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Appends to the log.
    Replication,
    /// Small and urgent: heartbeats, votes, leader transfer, probes and liveness reports.
    Heartbeat,
    /// Commands on their way to the leader.
    Writes,
    /// State snapshots and blobs.
    Snapshot,
    /// Connections to the ports of sessions.
    Ports,
    /// Forwarded user requests and all other calls.
    Forward,
}

impl Purpose {
    /// Whether Raft's thread serves the connection, on both nodes. It then carries only the Raft and peer services.
    pub(super) fn is_urgent(self) -> bool {
        matches!(self, Self::Replication | Self::Heartbeat | Self::Writes)
    }

    /// The keep-alive ping interval and timeout.
    ///
    /// Pings quickly detect a connection that died silently (a partition, a frozen host), which takes TCP minutes. The
    /// timeout must allow for a reply that is queued behind bulk data on a slow link.
    fn ping(self) -> (Duration, Duration) {
        let (period_s, timeout_s) = match self {
            Self::Heartbeat => (1, 2),
            Self::Replication | Self::Writes | Self::Forward => (1, 5),
            Self::Ports => (5, 15),
            Self::Snapshot => (10, 30),
        };
        (
            Duration::from_secs(period_s),
            Duration::from_secs(timeout_s),
        )
    }
}

/// A node address is unusable.
#[derive(Debug, thiserror::Error)]
pub enum AddressError {
    /// The address is not `host:port`.
    #[error("invalid node address {address:?}: expected host:port")]
    Malformed {
        /// The rejected address.
        address: String,
    },
    /// The host can't be checked against a certificate.
    #[error("cannot use TLS with {address:?}: the host is not a valid name for a certificate")]
    Tls {
        /// The rejected address.
        address: String,
    },
}

/// The transport for tonic clients. Cheap to clone. Connects on first use, and reconnects after a disconnect.
#[derive(Clone)]
pub struct PeerChannel {
    channel: Channel,
    token: Option<HeaderValue>,
    identity: Option<Identity>,
    to: Option<Recipient>,
}

/// The member that requests are addressed to.
#[derive(Clone)]
struct Recipient {
    node: u64,
    header: HeaderValue,
    seen: LogWatermarks,
}

impl PeerChannel {
    /// Connects to whichever node listens at `address`, as an operator or an external client does.
    ///
    /// # Errors
    /// The address is not `host:port`, or its host is not a valid TLS name.
    pub fn connect(address: &str, credentials: &Credentials) -> Result<Self, AddressError> {
        let channel = open(&Route::to(address), credentials, Purpose::Forward)?;
        Ok(Self::new(channel, credentials))
    }

    /// Connects to a local node through its Unix socket, which needs no credentials.
    ///
    /// # Errors
    /// The path is not valid UTF-8.
    pub fn connect_unix(socket: &Path) -> Result<Self, AddressError> {
        let malformed = || AddressError::Malformed {
            address: socket.display().to_string(),
        };
        let path = socket.to_str().ok_or_else(malformed)?.to_owned();
        // The connector of tonic cannot reach a long path. This one ignores the endpoint's URI.
        let connector = tower::service_fn(move |_: http::Uri| {
            let path = path.clone();
            async move {
                unix_socket::connect(Path::new(&path))
                    .await
                    .map(TokioIo::new)
            }
        });
        let channel = Endpoint::from_static("http://localhost")
            .connect_timeout(CONNECT_TIMEOUT)
            .connect_with_connector_lazy(connector);
        Ok(Self::new(channel, &Credentials::default()))
    }

    pub(super) fn new(channel: Channel, credentials: &Credentials) -> Self {
        Self {
            channel,
            token: credentials.secret().map(|secret| secret.token()),
            identity: None,
            to: None,
        }
    }

    /// Adds the sender's cluster and node id to requests, once the sender is a member.
    pub(super) fn from(mut self, identity: &Identity) -> Self {
        self.identity = Some(identity.clone());
        self
    }

    /// Adds the recipient's node id and log watermark to requests.
    pub(super) fn to(mut self, node: u64, seen: &LogWatermarks) -> Self {
        self.to = Some(Recipient {
            node,
            header: HeaderValue::from(node),
            seen: seen.clone(),
        });
        self
    }
}

/// Creates a channel that connects on first use.
pub(super) fn open(
    route: &Route,
    credentials: &Credentials,
    purpose: Purpose,
) -> Result<Channel, AddressError> {
    let address = route.address.as_str();
    let malformed = || AddressError::Malformed {
        address: address.to_owned(),
    };
    let authority: Authority = address.parse().map_err(|_| malformed())?;
    // A URI authority may also have user information before an '@', which is meaningless here.
    if authority.port_u16().is_none() || authority.host().is_empty() || address.contains('@') {
        return Err(malformed());
    }
    let (ping_period, ping_timeout) = purpose.ping();
    let mut endpoint = Endpoint::from_shared(format!("http://{route}"))
        .map_err(|_| malformed())?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(ping_period)
        .keep_alive_timeout(ping_timeout)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX);
    if purpose.is_urgent() {
        endpoint = endpoint.http2_max_header_list_size(URGENT_HEADER_BYTES_MAX);
    }
    let Some(tls) = credentials.tls() else {
        return Ok(endpoint.connect_lazy());
    };
    let connector = Connector::to(tls, &route.to_string(), authority.host());
    let connector = connector.ok_or_else(|| AddressError::Tls {
        address: address.to_owned(),
    })?;
    // Our connector does the handshake instead of tonic, so that each connection uses the current certificates.
    Ok(endpoint
        .connect_timeout(CONNECT_TIMEOUT + TLS_HANDSHAKE_TIMEOUT)
        .connect_with_connector_lazy(connector))
}

type Answer = <Channel as Service<Request<Body>>>::Future;

impl Service<Request<Body>> for PeerChannel {
    type Response = http::Response<Body>;
    type Error = tonic::transport::Error;
    type Future = Either<Answer, Pin<Box<dyn Future<Output = <Answer as Future>::Output> + Send>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.channel.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let headers = request.headers_mut();
        if let Some(token) = &self.token {
            headers.insert(TOKEN, token.clone());
        }
        if let Some(status) = self.identity.as_ref().and_then(Identity::member_identity) {
            headers.insert(CLUSTER, status.cluster_header.clone());
            headers.insert(FROM, status.node_header.clone());
        }
        let Some(to) = &self.to else {
            return Either::Left(self.channel.call(request));
        };
        headers.insert(TO, to.header.clone());
        headers.insert(WATERMARK, HeaderValue::from(to.seen.of(to.node)));
        if !to.seen.needs_check() {
            return Either::Left(self.channel.call(request));
        }
        headers.insert(WANTS_WATERMARK, HeaderValue::from_static("1"));
        let (to, answer) = (to.clone(), self.channel.call(request));
        Either::Right(Box::pin(async move {
            let answer = answer.await?;
            let had = read(answer.headers(), WATERMARK).ok().flatten();
            let older = had.and_then(|had| to.seen.check_own_log(to.node, had));
            // A node whose directory is an old copy must not act on the reply.
            Ok(match older {
                Some(_) => tonic::Status::from(&Refusal::OldCopy).into_http(),
                None => answer,
            })
        }))
    }
}
