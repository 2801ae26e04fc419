//! Opens outbound connections: DNS resolution, address checks, proxies and TLS.

use std::future::pending;
use std::io;
use std::net::{IpAddr, SocketAddr};

use axum::http::header::{HOST, PROXY_AUTHORIZATION};
use axum::http::{Method, Request, StatusCode};
use common::net::keepalive::Keepalive;
use common::net::proxy::{Proxies, Proxy};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Duration, sleep, timeout};
use url::Host;

use super::certificate_rules::CertificateRules;
use super::connection::{Connection, send_upgrade};
use super::fault;
use super::peer_socket::PeerSocket;
use super::pool::Key;
use super::sockets::Sockets;
use super::tls::Tls;
use super::upload::Upload;
use crate::policy::{Destination, Permit};
use crate::{Failure, FailureCode};

/// How long a connection attempt may be pending before the next address is tried in parallel.
const NEXT_ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// Maximum number of addresses tried per name, so that a long DNS answer cannot prolong the attempts.
const ADDRESSES_MAX: usize = 8;

/// A connected byte stream: plain TCP, TLS or a proxy tunnel.
pub type Transport = Box<dyn ReadWrite>;

/// A bidirectional byte stream.
pub trait ReadWrite: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ReadWrite for T {}

/// Opens connections, only to addresses that the request's permit allows.
pub struct Connector {
    pub sockets: Box<dyn Sockets>,
    pub tls: Tls,
    pub proxies: Proxies,
    pub timeout: Duration,
    pub header_bytes_max: usize,
}

/// A connection to the destination or its proxy, before TLS and HTTP with the destination start.
struct Route {
    wire: Transport,
    /// Set if requests are sent to a forward proxy rather than through a tunnel. Holds the proxy's credentials.
    proxy: Option<Proxy>,
    socket: PeerSocket,
}

impl Connector {
    /// Opens an HTTP connection.
    ///
    /// # Errors
    /// The address is denied; DNS, TCP, the proxy or a handshake fails; or the connect timeout expires.
    pub async fn open(&self, key: &Key) -> Result<Connection, Failure> {
        let to = &key.to;
        self.with_timeout(to, async {
            let route = self.route(to, &key.permit, false).await?;
            let (wire, is_http2) = self
                .wrap_tls(route.wire, to, &key.certificate_rules, true)
                .await?;
            let forward = route.proxy.map(|proxy| proxy.authorization);
            Connection::begin(wire, is_http2, forward, self.header_bytes_max).await
        })
        .await
    }

    /// Opens a raw stream for an HTTP/1.1 upgrade.
    ///
    /// # Errors
    /// The address is denied; DNS, TCP, the proxy or TLS fails; or the connect timeout expires.
    pub async fn open_raw(
        &self,
        to: &Destination,
        permit: &Permit,
        rules: &CertificateRules,
    ) -> Result<Transport, Failure> {
        self.with_timeout(to, async {
            let route = self.route(to, permit, true).await?;
            Ok(self.wrap_tls(route.wire, to, rules, false).await?.0)
        })
        .await
    }

    /// Opens a stream on which the caller speaks TLS or HTTP itself. Also returns the proxy, if the stream ends there.
    ///
    /// # Errors
    /// The address is denied; DNS, TCP or the proxy fails; or the connect timeout expires.
    pub async fn open_tunnel(
        &self,
        to: &Destination,
        permit: &Permit,
        may_forward: bool,
    ) -> Result<(Transport, Option<Proxy>), Failure> {
        let route = self
            .with_timeout(to, self.route(to, permit, !may_forward))
            .await?;
        Ok((route.wire, route.proxy))
    }

    /// Opens a TCP stream. Also returns the destination's address, unless a proxy has resolved its name.
    ///
    /// # Errors
    /// The address is denied; DNS, TCP or the proxy fails; or the connect timeout expires.
    pub async fn open_tcp(
        &self,
        to: &Destination,
        permit: &Permit,
    ) -> Result<(Transport, PeerSocket), Failure> {
        let route = self.with_timeout(to, self.route(to, permit, true)).await?;
        Ok((route.wire, route.socket))
    }

    async fn with_timeout<T>(
        &self,
        to: &Destination,
        opening: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        timeout(self.timeout, opening).await.unwrap_or_else(|_| {
            let message = format!(
                "{} did not accept a connection within {} s; it may be down or blocked by a firewall",
                to.host,
                self.timeout.as_secs_f32()
            );
            Err(Failure::new(FailureCode::ConnectionFailed, message))
        })
    }

    async fn wrap_tls(
        &self,
        wire: Transport,
        to: &Destination,
        rules: &CertificateRules,
        may_be_http2: bool,
    ) -> Result<(Transport, bool), Failure> {
        if !to.is_secure {
            return Ok((wire, false));
        }
        let secure = self.tls.secure(wire, &to.host, rules, may_be_http2).await;
        secure.map_err(|error| fault::of_tls(&error, &to.host))
    }

    /// Connects to the destination, directly or through the proxy. TLS and raw streams use a `CONNECT` tunnel.
    async fn route(
        &self,
        to: &Destination,
        permit: &Permit,
        is_raw: bool,
    ) -> Result<Route, Failure> {
        let proxy = self.proxies.select(to.is_secure, &to.host, to.port);
        let proxy = proxy.map_err(|error| {
            Failure::new(FailureCode::ConnectionFailed, format!("the node's {error}"))
        })?;
        let Some(proxy) = proxy else {
            let found = self.addresses(&to.host).await?;
            let stream = self.dial(found, to.port, &to.host, Some(permit)).await?;
            let peer = stream.peer_addr();
            let peer = peer.map_err(|error| fault::of_connect(&error, &to.host, to.port))?;
            let (stream, socket) = PeerSocket::share(stream, Some(peer.ip()));
            return Ok(Route {
                socket,
                wire: Box::new(stream),
                proxy: None,
            });
        };
        if let Some(address) = to.address() {
            permit.check(address)?;
        }
        permit.check_proxy()?;
        let found = self.addresses(&proxy.host).await?;
        let stream = self.dial(found, proxy.port, &proxy.host, None).await?;
        let (stream, socket) = PeerSocket::share(stream, to.address());
        let mut wire: Transport = Box::new(stream);
        if proxy.is_secure {
            let rules = CertificateRules::default();
            let secure = self.tls.secure(wire, &proxy.host, &rules, false).await;
            (wire, _) = secure.map_err(|error| fault::of_tls(&error, &proxy.host))?;
        }
        let is_tunnel = to.is_secure || is_raw;
        if is_tunnel {
            wire = self.tunnel(wire, to, &proxy).await?;
        }
        Ok(Route {
            wire,
            proxy: Some(proxy).filter(|_| !is_tunnel),
            socket,
        })
    }

    async fn tunnel(
        &self,
        wire: Transport,
        to: &Destination,
        proxy: &Proxy,
    ) -> Result<Transport, Failure> {
        let target = format!("{}:{}", to.host, to.port);
        let mut request = Request::builder()
            .method(Method::CONNECT)
            .uri(&target)
            .header(HOST, &target);
        if let Some(authorization) = &proxy.authorization {
            request = request.header(PROXY_AUTHORIZATION, authorization);
        }
        let request = request.body(Upload::default()).map_err(fault::of_request)?;
        let is_open = |status: StatusCode| status.is_success();
        let (head, wire) = send_upgrade(wire, request, self.header_bytes_max, is_open)
            .await
            .map_err(|error| fault::of_http(&error, self.header_bytes_max))?;
        wire.ok_or_else(|| {
            let hint = match head.status {
                StatusCode::PROXY_AUTHENTICATION_REQUIRED => {
                    "; set the proxy credentials in HTTPS_PROXY: http://NAME:PASSWORD@HOST"
                }
                _ => "",
            };
            let message = format!(
                "the node's proxy {} refused to connect to {target}: it responded with {}{hint}",
                proxy.host, head.status
            );
            Failure::new(FailureCode::ConnectionFailed, message)
        })
    }

    async fn addresses(&self, host: &Host<String>) -> Result<Vec<IpAddr>, Failure> {
        let name = match host {
            Host::Domain(name) => name,
            Host::Ipv4(address) => return Ok(vec![(*address).into()]),
            Host::Ipv6(address) => return Ok(vec![(*address).into()]),
        };
        let found = self.sockets.resolve(name).await;
        found
            .and_then(|found| {
                let none = || io::Error::new(io::ErrorKind::NotFound, "no addresses found");
                (!found.is_empty()).then_some(found).ok_or_else(none)
            })
            .map_err(|error| {
                let message = format!(
                    "DNS lookup of {name} failed: {error}; check the host name and the node's DNS configuration"
                );
                Failure::new(FailureCode::DnsFailed, message)
            })
    }

    /// Connects to the first address that responds, among those that the permit allows.
    async fn dial(
        &self,
        found: Vec<IpAddr>,
        port: u16,
        host: &Host<String>,
        permit: Option<&Permit>,
    ) -> Result<TcpStream, Failure> {
        let mut refused = None;
        let mut allowed = Vec::new();
        for address in found {
            match permit.map_or(Ok(()), |permit| permit.check(address)) {
                Ok(()) => allowed.push(address),
                Err(failure) => refused = Some(failure),
            }
        }
        if let Some(failure) = refused.filter(|_| allowed.is_empty()) {
            return Err(failure);
        }
        let mut left = interleave_families(allowed).into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut error = None;
        loop {
            if let Some(address) = left.next() {
                attempts.push(self.sockets.connect(SocketAddr::new(address, port)));
            }
            let has_more = left.len() > 0;
            let timeout = async {
                match has_more {
                    true => sleep(NEXT_ATTEMPT_DELAY).await,
                    false => pending().await,
                }
            };
            tokio::select! {
                            done = attempts.next() => match done {
                                Some(Ok(stream)) => {
                                    // Disable Nagle's algorithm for small requests. If this fails, the connection is only slower.
                                    let _ = stream.set_nodelay(true);
            let _ = Keepalive::default().apply(&stream);
                                    return Ok(stream);
                                }
                                Some(Err(failed)) => error = Some(failed),
                                None => {
                                    let error = error.unwrap_or_else(|| io::ErrorKind::NotFound.into());
                                    return Err(fault::of_connect(&error, host, port));
                                }
                            },
                            () = timeout => {}
                        }
        }
    }
}

/// Interleaves IPv6 and IPv4 addresses, so that a network without one of the families costs only one attempt.
fn interleave_families(addresses: Vec<IpAddr>) -> Vec<IpAddr> {
    let is_ipv6_first = addresses.first().is_some_and(IpAddr::is_ipv6);
    let (first, second): (Vec<_>, Vec<_>) = addresses
        .into_iter()
        .partition(|address| address.is_ipv6() == is_ipv6_first);
    let (mut first, mut second) = (first.into_iter(), second.into_iter());
    let turns = std::iter::from_fn(|| Some([first.next(), second.next()]));
    turns
        .take_while(|turn| turn.iter().any(Option::is_some))
        .flatten()
        .flatten()
        .take(ADDRESSES_MAX)
        .collect()
}
