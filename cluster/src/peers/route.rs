//! Where to connect to reach a node, and the resolution of host names.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// Timeout for resolving a host name.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of addresses that are used for one host name.
const ADDRESSES_MAX: usize = 256;

/// A node's address, optionally bound to one IP address. TLS always verifies the host in `address`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    /// The `host:port` of the node's cluster port.
    pub address: String,
    /// The IP address to connect to, instead of resolving the host.
    pub ip: Option<IpAddr>,
}

impl Route {
    /// A route that resolves the host for each connection.
    pub fn to(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            ip: None,
        }
    }

    /// A route to one IP address of the host.
    pub fn through(address: &str, ip: IpAddr) -> Self {
        Self {
            address: address.to_owned(),
            ip: Some(ip.to_canonical()),
        }
    }

    /// Returns one route for each IP address of the host, or the plain route unless the host has several.
    pub async fn resolve(address: &str) -> Vec<Self> {
        let plain = Self::to(address);
        let sockets = plain.sockets().await;
        if sockets.len() < 2 {
            return vec![plain];
        }
        sockets
            .into_iter()
            .map(|socket| Self::through(address, socket.ip()))
            .collect()
    }

    /// The socket addresses that this route leads to; empty if its host cannot be resolved in time.
    pub async fn sockets(&self) -> BTreeSet<SocketAddr> {
        let lookup = tokio::net::lookup_host(self.to_string());
        match tokio::time::timeout(RESOLVE_TIMEOUT, lookup).await {
            Ok(Ok(found)) => found.take(ADDRESSES_MAX).collect(),
            Ok(Err(_)) | Err(_) => BTreeSet::new(),
        }
    }
}

/// Displays the `host:port` to connect to.
impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let port = self
            .address
            .rsplit_once(':')
            .and_then(|(_, port)| port.parse::<u16>().ok());
        match self.ip.zip(port) {
            Some((ip, port)) => write!(f, "{}", SocketAddr::new(ip, port)),
            None => f.write_str(&self.address),
        }
    }
}

/// Returns an address of this machine's host name at which other machines can reach the wildcard `listener`.
/// Container runtimes map the host name to the container's IP address.
pub(crate) async fn host_ip(listener: SocketAddr) -> Option<IpAddr> {
    let address = format!("{}:0", rustix::system::uname().nodename().to_str().ok()?);
    let mut addresses = tokio::net::lookup_host(address).await.ok()?;
    addresses
        .find(|found| !found.ip().is_loopback() && (found.is_ipv4() || listener.is_ipv6()))
        .map(|found| found.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ip_replaces_only_the_host() {
        let target = |ip: &str| Route::through("n1:7000", ip.parse().unwrap()).to_string();
        assert_eq!(Route::to("n1:7000").to_string(), "n1:7000");
        assert_eq!(target("::1"), "[::1]:7000");
        assert_eq!(target("::ffff:127.0.0.2"), "127.0.0.2:7000");
    }
}
