//! Decides which requests a node serves without credentials: those of programs on its own machine.
//!
//! The peer's address alone does not show that. A browser is a local peer, and sends a page's requests here if the page
//! points its domain at this machine (DNS rebinding), which the `Host` header exposes. A reverse proxy can be a local
//! peer too, which its headers expose.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;

use axum::extract::{ConnectInfo, Request};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Uri, header};
use cluster::peers::is_forwarded;
use common::config::Config;

use super::container;
use super::guard::{Guard, authority};

/// Marks a request that another node has admitted and passed on. Its peer and host mean nothing on this node.
#[derive(Clone, Copy)]
pub struct AdmittedByPeer;

/// Why a request needs credentials, although the node does not require them of everyone.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Stranger {
    /// The request is addressed to a name or an address that is not the node's.
    #[error("the host {0} is not allowed without one")]
    Host(String),
    /// The connection is from another machine or container.
    #[error("the request comes from another machine or container ({0})")]
    Peer(IpAddr),
    /// The request has forwarding headers.
    #[error("the request comes through a proxy")]
    Forwarded,
    /// A page of another origin has embedded the URL, for example as a script or an image.
    #[error("the request comes from a web page")]
    Page,
}

impl Stranger {
    /// What an operator can do instead of creating a key.
    pub fn alternative(&self) -> &'static str {
        match self {
            Self::Host(_) => "add the host to --allowed-hosts",
            Self::Page => "add the page's origin to --allowed-origins",
            Self::Peer(_) | Self::Forwarded => "admit everyone with --allow-anonymous",
        }
    }
}

/// The peers that need no credentials.
#[derive(Clone, Debug)]
enum Peers {
    /// Loopback, and these gateways, from which a container sees its host connect.
    Local(Arc<[IpAddr]>),
    /// All that connect without a proxy, because the port is published only on loopback.
    Direct,
    /// All, by the operator's choice.
    Any,
}

/// The hosts and peers that need no credentials.
#[derive(Clone, Debug)]
pub struct Locality {
    hosts: Arc<[String]>,
    is_bound_to_loopback: bool,
    peers: Peers,
    origins: Guard,
}

impl Locality {
    /// Reads the configuration and, in a container, the routing table.
    pub fn new(config: &Config) -> Self {
        let hosts = config.http.allowed_hosts.iter();
        let peers = if config.access.allow_anonymous {
            Peers::Any
        } else if config.access.is_published_on_loopback() {
            Peers::Direct
        } else {
            Peers::Local(container::host_addresses().into())
        };
        Self {
            hosts: hosts
                .map(|name| name.trim_end_matches('/').to_ascii_lowercase())
                .collect(),
            is_bound_to_loopback: config.http.bind_host.to_canonical().is_loopback(),
            peers,
            origins: Guard::new(&config.http),
        }
    }

    /// Checks a request that has no valid credentials.
    pub fn check(&self, request: &Request) -> Result<(), Stranger> {
        if request.extensions().get::<AdmittedByPeer>().is_some() {
            return Ok(());
        }
        // A request without a peer comes from this process.
        if let Peers::Local(gateways) = &self.peers
            && let Some(ConnectInfo(peer)) = request.extensions().get::<ConnectInfo<SocketAddr>>()
        {
            let peer = peer.ip().to_canonical();
            if !peer.is_loopback() && !gateways.contains(&peer) {
                return Err(Stranger::Peer(peer));
            }
        }
        if !matches!(self.peers, Peers::Any) && is_forwarded(request.headers()) {
            return Err(Stranger::Forwarded);
        }
        if is_embedded_by_page(request.headers()) && !self.lists_page(request.headers()) {
            return Err(Stranger::Page);
        }
        // An engine relays some other machines from the gateway. They address the host, and not the container.
        self.check_host(request, |address| {
            !matches!(self.peers, Peers::Local(_)) || is_own(address)
        })
    }

    /// Checks a request for something that every machine may read, but no web page. Rebinding needs a domain name.
    pub fn check_public(&self, request: &Request) -> Result<(), Stranger> {
        self.check_host(request, |_| true)
    }

    fn check_host(
        &self,
        request: &Request,
        is_allowed: impl FnOnce(IpAddr) -> bool,
    ) -> Result<(), Stranger> {
        let host = authority(request).ok_or_else(|| Stranger::Host(String::new()))?;
        let name = host.host().trim_matches(['[', ']']);
        let is_known = self.lists(&host, name)
            || self.wildcard_covers(request.headers())
            || match name.parse::<IpAddr>().map(|address| address.to_canonical()) {
                Ok(address) if address.is_loopback() => true,
                Ok(address) => !self.is_bound_to_loopback && is_allowed(address),
                Err(_) => name.eq_ignore_ascii_case("localhost"),
            };
        match is_known {
            true => Ok(()),
            false => Err(Stranger::Host(host.to_string())),
        }
    }

    fn lists(&self, host: &Authority, name: &str) -> bool {
        self.hosts.iter().any(|known| {
            known.trim_matches(['[', ']']).eq_ignore_ascii_case(name)
                || known.eq_ignore_ascii_case(host.as_str())
        })
    }

    /// `*` also matches the name of a page that points its domain here. Every write of a page has an `Origin`.
    fn wildcard_covers(&self, headers: &HeaderMap) -> bool {
        self.hosts.iter().any(|known| known == "*")
            && (matches!(self.peers, Peers::Any)
                || !headers.contains_key(header::ORIGIN)
                || self.lists_page(headers))
    }

    /// Whether the request is from a page of an allowed origin. An embedding names its page only in `Referer`.
    fn lists_page(&self, headers: &HeaderMap) -> bool {
        let page = headers.get(header::ORIGIN);
        let page = page.or_else(|| headers.get(header::REFERER));
        let origin = page.and_then(|page| {
            let url = Uri::try_from(page.as_bytes()).ok()?;
            Some(format!("{}://{}", url.scheme_str()?, url.authority()?))
        });
        self.origins.lists(origin.as_deref().unwrap_or("null"))
    }
}

/// A browser sends such a request without an `Origin`. Following a link gives the page nothing, so that is allowed.
fn is_embedded_by_page(headers: &HeaderMap) -> bool {
    let is = |name: &str, expected: &str| headers.get(name).is_some_and(|value| value == expected);
    let is_foreign = is("sec-fetch-site", "cross-site") || is("sec-fetch-site", "same-site");
    is_foreign && !is("sec-fetch-dest", "document")
}

/// Whether an interface has this address. The kernel binds a socket to no other, and the call does not block.
fn is_own(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use common::config::HttpConfig;

    use super::*;

    const GATEWAY: &str = "198.51.100.1";
    const OTHER: &str = "198.51.100.7";

    fn locality(peers: Peers) -> Locality {
        Locality {
            hosts: ["api.example".to_owned(), "other.example:81".to_owned()].into(),
            is_bound_to_loopback: false,
            peers,
            origins: Guard::new(&HttpConfig::default()),
        }
    }

    fn in_container() -> Locality {
        locality(Peers::Local([GATEWAY.parse().expect("an address")].into()))
    }

    fn request(peer: &str, host: &str) -> Request {
        let peer = SocketAddr::new(peer.parse().expect("an address"), 1);
        let request = Request::builder().header("host", host);
        let request = request.extension(ConnectInfo(peer));
        request.body(Body::empty()).expect("a request")
    }

    #[test]
    fn local_peers_may_use_loopback_and_listed_names() {
        let locality = in_container();
        for peer in ["127.0.0.1", "::1", "::ffff:127.0.0.1", GATEWAY] {
            for host in [
                "LOCALHOST:8080",
                "127.0.0.2",
                "[::1]:80",
                "0.0.0.0:1",
                "API.example:9",
                "other.example:81",
            ] {
                assert_eq!(
                    locality.check(&request(peer, host)),
                    Ok(()),
                    "{peer} {host}"
                );
            }
            for host in [
                "localhost.page.example",
                "other.example:82",
                "other.example",
                GATEWAY,
                "[2001:db8::1]",
            ] {
                let refusal = Stranger::Host(host.to_owned());
                assert_eq!(locality.check(&request(peer, host)), Err(refusal), "{peer}");
            }
        }
    }

    #[test]
    fn the_settings_admit_other_peers_but_no_other_names() {
        let mut forwarded = request(GATEWAY, "localhost");
        let client = OTHER.parse().expect("a header");
        forwarded.headers_mut().insert("x-forwarded-for", client);
        for (locality, admits_peer, admits_proxy) in [
            (in_container(), false, false),
            (locality(Peers::Direct), true, false),
            (locality(Peers::Any), true, true),
        ] {
            for host in ["localhost", "api.example", GATEWAY] {
                assert_eq!(locality.check(&request(OTHER, host)).is_ok(), admits_peer);
            }
            assert_eq!(locality.check(&forwarded).is_ok(), admits_proxy);
            assert!(locality.check(&request(GATEWAY, "page.example")).is_err());
        }
    }
}
