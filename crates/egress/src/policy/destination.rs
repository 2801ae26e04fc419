//! The normalized host and port of a request.

use std::fmt;
use std::net::IpAddr;

use common::config::{HostEntry, Hosts, Network, host_name};
use url::{Host, Url};

/// The destination of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Destination {
    /// Whether the connection uses TLS.
    pub is_secure: bool,
    /// An IP address, or a lowercase name without a trailing dot.
    pub host: Host<String>,
    /// The port.
    pub port: u16,
    /// Whether this is a TCP connection rather than an HTTP request. Only `tcp://` entries allow one.
    pub is_tcp: bool,
}

impl Destination {
    /// Returns the destination of an `http`, `https`, `ws` or `wss` URL, or `None` for another scheme or an invalid
    /// host.
    pub fn of(url: &Url) -> Option<Self> {
        let is_secure = match url.scheme() {
            "https" | "wss" => true,
            "http" | "ws" => false,
            _ => return None,
        };
        let host = match url.host()? {
            Host::Domain(name) => host_name(name)?,
            Host::Ipv4(address) => Host::Ipv4(address),
            Host::Ipv6(address) => Host::Ipv6(address),
        };
        Some(Self {
            is_secure,
            host,
            port: url.port_or_known_default()?,
            is_tcp: false,
        })
    }

    /// Returns the destination of a TCP connection, or `None` for an invalid host or port.
    pub fn tcp(host: &str, port: u16) -> Option<Self> {
        const NAME_BYTES_MAX: usize = 253;
        let host = match host.parse() {
            Ok(address) => Host::Ipv6(address),
            Err(_) => host_name(host)?,
        };
        let is_too_long = matches!(&host, Host::Domain(name) if name.len() > NAME_BYTES_MAX);
        (port > 0 && !is_too_long).then_some(Self {
            // This selects the proxy for HTTPS, which is the one that tunnels.
            is_secure: true,
            host,
            port,
            is_tcp: true,
        })
    }

    /// The IP address, if the URL has one instead of a name.
    pub fn address(&self) -> Option<IpAddr> {
        match self.host {
            Host::Ipv4(address) => Some(address.into()),
            Host::Ipv6(address) => Some(address.into()),
            Host::Domain(_) => None,
        }
    }

    /// The host list entry that allows exactly this host.
    pub fn entry(&self, port: Option<u16>) -> HostEntry {
        let hosts = match &self.host {
            Host::Domain(name) => Hosts::Name(name.clone()),
            Host::Ipv4(address) => Hosts::Network(Network::of((*address).into())),
            Host::Ipv6(address) => Hosts::Network(Network::of((*address).into())),
        };
        HostEntry {
            hosts,
            port,
            is_tcp: self.is_tcp,
        }
    }

    /// The port, unless it is the scheme's default.
    pub(super) fn non_default_port(&self) -> Option<u16> {
        let usual = if self.is_secure { 443 } else { 80 };
        (self.is_tcp || self.port != usual).then_some(self.port)
    }
}

/// Formats the host, with the port unless that is the scheme's default.
impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.host)?;
        match self.non_default_port() {
            Some(port) => write!(f, ":{port}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_host_spellings() {
        let same = [
            ("https://API.Example.com/x?y", "api.example.com"),
            ("https://api.example.com./", "api.example.com"),
            ("https://user:word@api.example.com:443", "api.example.com"),
            ("https://%61pi.example.com", "api.example.com"),
            ("https://bücher.example", "xn--bcher-kva.example"),
            ("https://ｅxample.com", "example.com"),
            ("http://example.com:443", "example.com:443"),
            ("ws://example.com", "example.com"),
            ("wss://example.com:8443", "example.com:8443"),
            ("http://127.1", "127.0.0.1"),
            ("http://0177.0.0.1", "127.0.0.1"),
            ("http://0x7f000001", "127.0.0.1"),
            ("http://2130706433:8080", "127.0.0.1:8080"),
            ("http://127.0.0.1.", "127.0.0.1"),
            ("http://[0:0::1]", "[::1]"),
            ("http://[::ffff:127.0.0.1]:81", "[::ffff:7f00:1]:81"),
        ];
        for (url, host) in same {
            let url = Url::parse(url).expect(url);
            let to = Destination::of(&url).expect(host);
            assert_eq!(to.to_string(), host, "{url}");
        }
    }

    #[test]
    fn rejects_other_schemes_and_invalid_hosts() {
        for url in [
            "file:///etc/passwd",
            "data:,x",
            "ftp://example.com",
            "about:blank",
            "https://a..b/",
            "https://example.com../",
            "https://./",
        ] {
            let to = Url::parse(url).ok().and_then(|url| Destination::of(&url));
            assert_eq!(to, None, "{url}");
        }
    }
}
