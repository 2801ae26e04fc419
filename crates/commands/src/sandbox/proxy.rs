//! The proxy through which a command reaches the hosts in `[commands] allow-net`.
//!
//! The listening socket is in the command's network namespace, and the node connects from its own. The proxy tunnels
//! `CONNECT` requests and forwards plain HTTP. It inserts no secrets, and does not look inside a tunnel. Each `tcp://`
//! entry has a further listener, whose connections are relayed.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use base::erased;
use bytes::Bytes;
use common::net::proxy::Proxy as ParentProxy;
use egress::policy::{Destination, Policy};
use egress::{Egress, Failure, FailureCode, TaskLease};
use futures::future::{BoxFuture, join_all};
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HOST, HeaderValue, PROXY_AUTHORIZATION};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode, Uri, client, server};
use hyper_util::rt::TokioIo;
use tcp::Target;
use tokio::io::{AsyncRead, AsyncWrite, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;
use url::Url;

use super::tcp_ports::{TcpPort, TcpPorts};
use super::types::BeforeConnect;

/// The proxy's port inside the sandbox. It is above the ephemeral range, and unlikely to be a test server's.
pub(super) const PORT: u16 = 61_080;
/// Maximum open connections of one command. Further connections wait.
const CONNECTIONS_MAX: usize = 128;
const HEAD_BYTES_MAX: usize = 64 << 10;
const DENIALS_MAX: usize = 8;
/// The pause after a failed `accept`, which usually means that the node is out of descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

type Body = Either<Incoming, Full<Bytes>>;
/// Work that continues after the response's head: a tunnel, or the connection that delivers the body.
type Transfer = BoxFuture<'static, ()>;

/// The proxy of one command.
pub(super) struct Proxy {
    egress: Egress,
    /// `[commands] allow-net`, narrowed by the session and the request.
    policy: Arc<Policy>,
    tcp_ports: Arc<TcpPorts>,
    before_connect: Option<BeforeConnect>,
    lease: TaskLease,
    denials: Mutex<Vec<String>>,
    connections: AtomicUsize,
}

impl Proxy {
    pub fn new(
        egress: Egress,
        policy: Arc<Policy>,
        tcp_ports: Arc<TcpPorts>,
        before_connect: Option<BeforeConnect>,
        lease: TaskLease,
    ) -> Self {
        Self {
            egress,
            policy,
            tcp_ports,
            before_connect,
            lease,
            denials: Mutex::default(),
            connections: AtomicUsize::new(0),
        }
    }

    /// Serves connections until the returned handle is dropped, which also closes them. The first listener is for HTTP,
    /// and the others are those of the TCP ports.
    pub fn serve(self, listeners: Vec<OwnedFd>) -> io::Result<(Arc<Self>, AbortOnDropHandle<()>)> {
        let proxy = Arc::new(self);
        let ports = proxy.tcp_ports.ports.iter().cloned().map(Some);
        let mut loops = Vec::new();
        for (listener, port) in listeners
            .into_iter()
            .zip(std::iter::once(None).chain(ports))
        {
            let listener = TcpListener::from_std(listener.into())?;
            loops.push(Arc::clone(&proxy).accept(listener, port));
        }
        let task = erased::spawn(async { drop(join_all(loops).await) });
        Ok((proxy, AbortOnDropHandle::new(task)))
    }

    /// The distinct reasons for which requests have failed.
    pub fn denials(&self) -> Vec<String> {
        self.denials
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Forgets the denials, so that the next command of a kept sandbox reports only its own.
    pub fn clear_denials(&self) {
        self.denials
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clear();
    }

    pub fn has_connections(&self) -> bool {
        self.connections.load(Ordering::SeqCst) > 0
    }

    /// Whether a TCP port has this number, at `address` or else at any.
    pub fn has_tcp_port(&self, number: u16, address: Option<Ipv4Addr>) -> bool {
        let mut listeners = self.tcp_ports.ports.iter().map(|port| port.address);
        listeners.any(|listener| {
            listener.port() == number && address.is_none_or(|address| address == *listener.ip())
        })
    }

    async fn accept(self: Arc<Self>, listener: TcpListener, port: Option<TcpPort>) {
        let mut connections = JoinSet::new();
        loop {
            if connections.len() >= CONNECTIONS_MAX {
                connections.join_next().await;
            }
            match listener.accept().await {
                Ok((stream, _)) => {
                    let proxy = Arc::clone(&self);
                    proxy.connections.fetch_add(1, Ordering::SeqCst);
                    // If this fails, the connection is only slower.
                    let _ = stream.set_nodelay(true);
                    let port = port.clone();
                    connections.spawn(async move {
                        match port {
                            None => Arc::clone(&proxy).handle(stream).await,
                            Some(port) => proxy.handle_tcp(stream, &port).await,
                        }
                        proxy.connections.fetch_sub(1, Ordering::SeqCst);
                    });
                }
                Err(_) => tokio::time::sleep(ACCEPT_RETRY).await,
            }
        }
    }

    /// The command sees a failure as a closed connection, and its reply names the cause.
    async fn handle_tcp(&self, stream: TcpStream, port: &TcpPort) {
        // The duplicate keeps the connection open, so the command cannot end before the cause is recorded.
        let _open = stream.as_fd().try_clone_to_owned();
        match Box::pin(self.relay(stream, port)).await {
            Err(failure) if failure.code != FailureCode::ConnectionLost => {
                self.record_denial(&failure)
            }
            _ => {}
        }
    }

    async fn relay(&self, stream: TcpStream, port: &TcpPort) -> Result<(), Failure> {
        let target = Target::find(&self.egress, &port.host, port.address.port())?;
        let to = &target.destination;
        let denied = |why: &str| {
            let message = format!("commands may not reach {to}: {why}");
            Failure::new(FailureCode::NetworkDenied, message)
        };
        let permit = self.policy.permit_tcp(to).map_err(|_| {
            denied(&format!(
                "tcp://{to} must be in `allow-net` of [commands], and in any `allow_net` of the session or request"
            ))
        })?;
        let node_policy = self.egress.policy(std::iter::empty());
        let node_policy = node_policy.map_err(|error| denied(&error.to_string()))?;
        target
            .check_approval_rules(&self.egress, &node_policy)
            .await?;
        if let Some(before_connect) = &self.before_connect {
            before_connect().await?;
        }
        let connected = target.connect(&self.egress, &permit).await;
        let (server, _) = connected.map_err(|failure| match failure.code {
            FailureCode::NetworkDenied => denied(&format!(
                "its address is not allowed. For a private address, add a table [commands.net.NAME] with \
                 `hosts = [\"tcp://{to}\"]` and `private = true`"
            )),
            _ => failure,
        })?;
        let server = Box::new(self.lease.guard(server));
        target.serve_command(&self.egress, stream, server).await
    }

    async fn handle(self: Arc<Self>, stream: TcpStream) {
        // HTTP/1 handles one request at a time, so a new transfer replaces a finished one.
        let current = Arc::new(Mutex::new(None));
        let service = service_fn(|request| {
            let (proxy, current) = (Arc::clone(&self), Arc::clone(&current));
            Box::pin(async move {
                let start = move |transfer: Transfer| {
                    let task = AbortOnDropHandle::new(erased::spawn(transfer));
                    *current.lock().unwrap_or_else(PoisonError::into_inner) = Some(task);
                };
                let is_repeatable = request.method().is_idempotent();
                match proxy.respond(request, start).await {
                    Ok(response) => Ok(response),
                    // `curl --retry` would take a 502 as permission to send the request again. So its connection
                    // breaks, as it would without a proxy.
                    Err(failure)
                        if failure.code == FailureCode::OutcomeUnknown && !is_repeatable =>
                    {
                        proxy.record_denial(&failure);
                        Err(io::Error::other(failure.message))
                    }
                    Err(failure) => Ok(proxy.refuse(&failure)),
                }
            })
        });
        let mut builder = server::conn::http1::Builder::new();
        builder.max_buf_size(HEAD_BYTES_MAX);
        let connection = builder.serve_connection(TokioIo::new(stream), service);
        if connection.with_upgrades().await.is_ok() {
            let transfer = current
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .take();
            if let Some(transfer) = transfer {
                drop(transfer.await);
            }
        }
    }

    async fn respond(
        &self,
        mut request: Request<Incoming>,
        start: impl FnOnce(Transfer) + Send,
    ) -> Result<Response<Body>, Failure> {
        let to = destination(request.method(), request.uri()).ok_or_else(|| {
            let message = "the proxy accepts only CONNECT HOST:PORT and absolute http:// URLs";
            Failure::new(FailureCode::InvalidRequest, message)
        })?;
        let may_forward = is_forwardable(request.method());
        let (upstream, parent) = Box::pin(self.connect(&to, may_forward)).await?;
        let mut upstream = self.lease.guard(upstream);
        if request.method() == Method::CONNECT {
            let upgrade = hyper::upgrade::on(&mut request);
            start(Box::pin(async move {
                if let Ok(client) = upgrade.await {
                    // The command sees an error as a closed connection.
                    let _ = copy_bidirectional(&mut TokioIo::new(client), &mut upstream).await;
                }
            }));
            return Ok(Response::new(Either::Right(Full::default())));
        }
        let lost = |error: hyper::Error| {
            let message = format!("the connection to {to} failed: {error}");
            Failure::new(FailureCode::ConnectionLost, message)
        };
        let handshake = client::conn::http1::handshake(TokioIo::new(upstream)).await;
        let (mut sender, connection) = handshake.map_err(lost)?;
        start(Box::pin(async move { drop(connection.await) }));
        to_origin_form(&mut request, &to);
        if let Some(parent) = parent {
            to_absolute_form(&mut request, &to, parent.authorization)?;
        }
        let response = sender.send_request(request).await.map_err(|error| {
            let message =
                format!("a request to {to} got no response, and may have taken effect: {error}");
            Failure::new(FailureCode::OutcomeUnknown, message)
        })?;
        Ok(response.map(Either::Left))
    }

    async fn connect(
        &self,
        to: &Destination,
        may_forward: bool,
    ) -> Result<
        (
            impl AsyncRead + AsyncWrite + Send + Unpin + use<>,
            Option<ParentProxy>,
        ),
        Failure,
    > {
        let denied = |why: &str| {
            let message = format!("commands may not reach {to}: {why}");
            Failure::new(FailureCode::NetworkDenied, message)
        };
        let permit = self.policy.permit(to, Method::CONNECT.as_str(), "/").map_err(|_| {
            denied("it must be in --commands-allow-net, in `allow-net` of [commands] or in [commands.net.NAME], and in any `allow_net` of the session or request")
        })?;
        let node_policy = self.egress.policy(std::iter::empty());
        let Some(node_policy) = node_policy
            .ok()
            .filter(|policy| !policy.has_approval_rule(to))
        else {
            return Err(denied(
                "requests to this host need approval, so use `fetch` in a task",
            ));
        };
        self.egress
            .net()
            .check_tunnel_alias(&node_policy, to)
            .await?;
        if let Some(before_connect) = &self.before_connect {
            before_connect().await?;
        }
        let opened = self
            .egress
            .net()
            .open_tunnel(to, &permit, may_forward)
            .await;
        // The messages of denied addresses name the settings of `fetch`.
        opened.map_err(|failure| match failure.code {
            FailureCode::NetworkDenied => denied(&format!(
                "its address is not allowed. For a private address, add a table [commands.net.NAME] with \
                 `hosts = [\"{to}\"]` and `private = true`. If the node uses a proxy itself, `allow-net` of [commands] \
                 must name the host"
            )),
            _ => failure,
        })
    }

    fn record_denial(&self, failure: &Failure) {
        let mut denials = self.denials.lock().unwrap_or_else(PoisonError::into_inner);
        if denials.len() < DENIALS_MAX && !denials.contains(&failure.message) {
            denials.push(failure.message.clone());
        }
    }

    fn refuse(&self, failure: &Failure) -> Response<Body> {
        self.record_denial(failure);
        let body = Full::from(format!("{}\n", failure.message));
        let mut response = Response::new(Either::Right(body));
        *response.status_mut() = match failure.code {
            FailureCode::NetworkDenied => StatusCode::FORBIDDEN,
            FailureCode::InvalidRequest => StatusCode::BAD_REQUEST,
            FailureCode::CallsLimit => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::BAD_GATEWAY,
        };
        response
    }
}

fn destination(method: &Method, uri: &Uri) -> Option<Destination> {
    let scheme = match (method == Method::CONNECT, uri.scheme_str()) {
        (true, None) if uri.port().is_some() => "https",
        (false, Some("http")) => "http",
        _ => return None,
    };
    let authority = uri.authority().filter(|it| it.as_str().len() <= 512)?;
    Destination::of(&Url::parse(&format!("{scheme}://{authority}")).ok()?)
}

/// Rewrites a proxy request for the server. `Host` is replaced, so that it names the host that was checked.
fn to_origin_form(request: &mut Request<Incoming>, to: &Destination) {
    let path = request.uri().path_and_query().cloned();
    *request.uri_mut() = path.map(Uri::from).unwrap_or_default();
    let headers = request.headers_mut();
    headers.remove(PROXY_AUTHORIZATION);
    headers.remove("proxy-connection");
    headers.remove(HOST);
    headers.extend(
        HeaderValue::try_from(to.to_string())
            .ok()
            .map(|host| (HOST, host)),
    );
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
}

/// Whether the node's own proxy gets the request itself, because proxies usually tunnel only to port 443. Other methods
/// need a tunnel: the response to `TRACE` would show the node's proxy credentials to the command.
fn is_forwardable(method: &Method) -> bool {
    matches!(
        method.as_str(),
        "GET" | "HEAD" | "POST" | "PUT" | "PATCH" | "DELETE" | "OPTIONS"
    )
}

/// Rewrites a request in origin form for the node's own proxy.
fn to_absolute_form<B>(
    request: &mut Request<B>,
    to: &Destination,
    authorization: Option<HeaderValue>,
) -> Result<(), Failure> {
    let target = Uri::try_from(format!("http://{to}{}", request.uri()));
    *request.uri_mut() = target.map_err(|error| {
        Failure::new(
            FailureCode::InvalidRequest,
            format!("the URL for {to} is invalid: {error}"),
        )
    })?;
    if let Some(authorization) = authorization {
        request
            .headers_mut()
            .insert(PROXY_AUTHORIZATION, authorization);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_plain_requests_to_the_parent_proxy() {
        let to = destination(&Method::GET, &Uri::from_static("http://a.test@b.test:81/")).unwrap();
        let mut request = Request::get("/x?y").body(()).unwrap();
        assert!(
            to_absolute_form(
                &mut request,
                &to,
                Some(HeaderValue::from_static("Basic eA=="))
            )
            .is_ok()
        );
        assert_eq!(request.uri().to_string(), "http://b.test:81/x?y");
        assert_eq!(request.headers()[PROXY_AUTHORIZATION], "Basic eA==");
        assert!(is_forwardable(&Method::POST));
        for method in ["CONNECT", "TRACE", "trace"] {
            assert!(!is_forwardable(&method.parse().unwrap()), "{method}");
        }
    }

    #[test]
    fn accepts_only_proxy_requests() {
        for (method, target, expected) in [
            (Method::CONNECT, "Example.com:443", Some("example.com")),
            (Method::CONNECT, "[::1]:22", Some("[::1]:22")),
            (Method::CONNECT, "example.com", None),
            (Method::GET, "http://a.test@b.test:81/x", Some("b.test:81")),
            (Method::GET, "http://0x7f000002/", Some("127.0.0.2")),
            (Method::GET, "https://example.com/", None),
            (Method::GET, "/index.html", None),
        ] {
            let to = destination(&method, &target.parse().unwrap());
            assert_eq!(to.map(|to| to.to_string()).as_deref(), expected, "{target}");
        }
    }
}
