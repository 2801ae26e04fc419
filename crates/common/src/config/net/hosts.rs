//! Parses the host entries of `--allow-net`, network rules, secrets, and the allow lists of sessions and requests.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use url::Host;

use crate::config::{HostError, Network};

const TCP_SCHEME: &str = "tcp://";

/// One entry of a host list. Its `Display` output parses back to the same entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostEntry {
    /// The hosts that match.
    pub hosts: Hosts,
    /// The port that matches, or `None` for any port.
    pub port: Option<u16>,
    /// Whether the entry allows TCP connections instead of HTTP requests. Such an entry has a port.
    pub is_tcp: bool,
}

/// The hosts that an entry matches.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Hosts {
    /// Any host with a public address.
    Public,
    /// One host name, in lower-case ASCII and without a trailing dot.
    Name(String),
    /// All subdomains of this name, excluding the name itself.
    Below(String),
    /// A single address or a network.
    Network(Network),
}

impl HostEntry {
    /// Parses a list of entries.
    ///
    /// # Errors
    /// An entry is empty or malformed. The error describes the first such entry.
    pub fn list(texts: &[String]) -> Result<Vec<Self>, HostError> {
        texts.iter().map(|text| text.parse()).collect()
    }
}

impl FromStr for HostEntry {
    type Err = HostError;

    fn from_str(text: &str) -> Result<Self, HostError> {
        let text = text.trim();
        if text.is_empty() {
            return Err(HostError::Empty);
        }
        if let Some((scheme, rest)) = text.split_at_checked(TCP_SCHEME.len())
            && scheme.eq_ignore_ascii_case(TCP_SCHEME)
        {
            return tcp_entry(rest);
        }
        let (host, port) = split_host_port(text)?;
        let port = port.map(|port| parse_port(text, port)).transpose()?;
        Ok(Self {
            hosts: hosts(text, host)?,
            port,
            is_tcp: false,
        })
    }
}

/// Parses what follows `tcp://`.
fn tcp_entry(authority: &str) -> Result<HostEntry, HostError> {
    // The errors omit credentials, because messages reach logs.
    let without_credentials = authority.rsplit('@').next().unwrap_or_default();
    let omission = if without_credentials == authority {
        ""
    } else {
        "…@"
    };
    let text = format!("{TCP_SCHEME}{omission}{without_credentials}");
    match split_host_port(authority) {
        Ok((host, Some(port))) if without_credentials == authority => Ok(HostEntry {
            port: Some(parse_port(&text, port)?),
            hosts: hosts(&text, host)?,
            is_tcp: true,
        }),
        _ => Err(HostError::Tcp { text }),
    }
}

/// The error for the URL of a database or a mail server, which names the entry that allows it.
fn service_url_error(text: &str) -> Option<HostError> {
    let (scheme, rest) = text.split_once("://")?;
    let default_port = match scheme {
        "postgres" | "postgresql" => 5432,
        "mysql" | "mariadb" => 3306,
        "redis" | "rediss" | "valkey" => 6379,
        "mongodb" => 27017,
        "smtp" => 587,
        "smtps" => 465,
        _ => return None,
    };
    let authority = rest.rsplit('@').next()?.split(['/', '?', '#']).next()?;
    let entry = match split_host_port(authority).ok()? {
        (_, Some(_)) => format!("{TCP_SCHEME}{authority}"),
        (_, None) => format!("{TCP_SCHEME}{authority}:{default_port}"),
    };
    Some(HostError::ServiceUrl {
        scheme: scheme.to_owned(),
        entry,
    })
}

/// Splits an entry into its host and optional port.
fn split_host_port(text: &str) -> Result<(&str, Option<&str>), HostError> {
    if text.contains("://") {
        return Err(service_url_error(text).unwrap_or_else(|| url_error(text)));
    }
    if let Some(rest) = text.strip_prefix('[') {
        return match rest.split_once(']') {
            Some((host, "")) => Ok((host, None)),
            Some((host, rest)) if rest.starts_with(':') => Ok((host, Some(&rest[1..]))),
            _ => Err(malformed(text)),
        };
    }
    let address = text.split('/').next().unwrap_or_default();
    if address.parse::<Ipv6Addr>().is_ok() {
        return Ok((text, None));
    }
    match text.rsplit_once(':') {
        Some((host, port)) if !port.contains('/') => Ok((host, Some(port))),
        _ => Ok((text, None)),
    }
}

fn parse_port(text: &str, port: &str) -> Result<u16, HostError> {
    let is_number = port.bytes().all(|byte| byte.is_ascii_digit());
    let port = port.parse().ok().filter(|port| is_number && *port > 0);
    port.ok_or_else(|| HostError::Port {
        text: text.to_owned(),
    })
}

fn hosts(text: &str, host: &str) -> Result<Hosts, HostError> {
    if host == "*" {
        return Err(HostError::Star);
    }
    if host.eq_ignore_ascii_case("public") {
        return Ok(Hosts::Public);
    }
    if let Some((address, bits)) = host.split_once('/') {
        let address = address.parse().map_err(|_| url_error(text))?;
        return network(text, address, bits).map(Hosts::Network);
    }
    if let Ok(address) = host.parse() {
        return Ok(Hosts::Network(Network::of(address)));
    }
    let (above, is_below) = match host.strip_prefix("*.") {
        Some(above) => (above, true),
        None => (host, false),
    };
    if above.contains('*') {
        return Err(HostError::StarWithin {
            text: text.to_owned(),
        });
    }
    match name(above) {
        Some(Host::Domain(name)) if is_below => Ok(Hosts::Below(name)),
        Some(Host::Domain(name)) => Ok(Hosts::Name(name)),
        Some(Host::Ipv4(address)) if !is_below => Err(HostError::OddAddress {
            text: text.to_owned(),
            address,
        }),
        _ => Err(malformed(text)),
    }
}

fn network(text: &str, address: IpAddr, bits: &str) -> Result<Network, HostError> {
    let written = Network::parse(address, bits).ok_or_else(|| HostError::Bits {
        text: text.to_owned(),
    })?;
    let network = written.without_host_bits();
    if network == written {
        return Ok(network);
    }
    Err(HostError::WithinNetwork {
        text: text.to_owned(),
        address,
        network,
    })
}

/// Parses a host as a URL parser does, and removes a trailing dot so that equal names compare equal.
pub fn name(text: &str) -> Option<Host<String>> {
    match Host::parse(text).ok()? {
        Host::Domain(name) => {
            let name = name.strip_suffix('.').unwrap_or(&name);
            let is_whole = name.split('.').all(|part| !part.is_empty());
            is_whole.then(|| Host::Domain(name.to_owned()))
        }
        address => Some(address),
    }
}

fn url_error(text: &str) -> HostError {
    let rest = text.split_once("://").map_or(text, |(_, rest)| rest);
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = host.rsplit('@').next().unwrap_or_default();
    match host {
        "" => malformed(text),
        host => HostError::Url {
            text: text.to_owned(),
            host: host.to_owned(),
        },
    }
}

fn malformed(text: &str) -> HostError {
    HostError::Malformed {
        text: text.to_owned(),
    }
}

impl fmt::Display for HostEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_tcp {
            f.write_str(TCP_SCHEME)?;
        }
        match (&self.hosts, self.port) {
            (Hosts::Network(network), Some(port)) if network.is_ipv6() => {
                write!(f, "[{network}]:{port}")
            }
            (hosts, Some(port)) => write!(f, "{hosts}:{port}"),
            (hosts, None) => write!(f, "{hosts}"),
        }
    }
}

impl fmt::Display for Hosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Public => f.write_str("public"),
            Self::Name(name) => f.write_str(name),
            Self::Below(name) => write!(f, "*.{name}"),
            Self::Network(network) => write!(f, "{network}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<HostEntry, HostError> {
        text.parse()
    }

    #[test]
    fn canonical_form_round_trips() {
        let same = [
            ("api.example.com", "api.example.com"),
            (" API.Example.COM. ", "api.example.com"),
            ("bücher.example", "xn--bcher-kva.example"),
            ("api.example.com:8443", "api.example.com:8443"),
            ("*.example.com", "*.example.com"),
            ("*.Example.com.:443", "*.example.com:443"),
            ("localhost", "localhost"),
            ("my_service", "my_service"),
            ("Public", "public"),
            ("public:443", "public:443"),
            ("127.0.0.1:8080", "127.0.0.1:8080"),
            ("10.0.0.0/8", "10.0.0.0/8"),
            ("10.0.0.0/8:443", "10.0.0.0/8:443"),
            ("10.1.2.3/32", "10.1.2.3"),
            ("0.0.0.0/0", "0.0.0.0/0"),
            ("::1", "::1"),
            ("[::1]", "::1"),
            ("[::1]:8080", "[::1]:8080"),
            ("fd00::/8", "fd00::/8"),
            ("[fd00::/8]:443", "[fd00::/8]:443"),
            ("::ffff:10.0.0.1", "10.0.0.1"),
            ("TCP://DB.example.com.:5432", "tcp://db.example.com:5432"),
            ("tcp://*.example.com:6379", "tcp://*.example.com:6379"),
            ("tcp://10.0.0.0/8:3306", "tcp://10.0.0.0/8:3306"),
            ("tcp://[::1]:5432", "tcp://[::1]:5432"),
            ("::ffff:10.0.0.0/104", "10.0.0.0/8"),
        ];
        for (text, canonical) in same {
            let entry = read(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(entry.to_string(), canonical);
            assert_eq!(read(canonical), Ok(entry), "{canonical}");
        }
    }

    #[test]
    fn invalid_entries_suggest_remedy() {
        let wrong = [
            ("", "single commas"),
            ("*", "`public`"),
            ("*:443", "`public`"),
            ("https://api.example.com/v1", "write \"api.example.com\""),
            (
                "https://user@api.example.com:8443",
                "write \"api.example.com:8443\"",
            ),
            ("api.example.com/v1", "write \"api.example.com\""),
            ("api.*.com", "*.example.com"),
            ("*example.com", "*.example.com"),
            (".example.com", "not a valid host"),
            ("a..b", "not a valid host"),
            ("two words", "not a valid host"),
            ("*.10.0.0.1", "not a valid host"),
            ("[::1", "not a valid host"),
            ("[::1]8080", "not a valid host"),
            ("host:", "invalid port"),
            ("host:0", "invalid port"),
            ("host:+80", "invalid port"),
            ("host:65536", "invalid port"),
            ("host:80-90", "invalid port"),
            ("10.0.0.0/33", "not a valid network"),
            ("10.0.0.0/", "not a valid network"),
            ("10.0.0.0/255.0.0.0", "not a valid network"),
            ("10.1.2.3/8", "10.1.2.3 or 10.0.0.0/8"),
            ("fd00::1/8", "fd00::1 or fd00::/8"),
            ("tcp://db.example.com", "tcp://HOST:PORT"),
            ("tcp://db:5432/shop", "tcp://HOST:PORT"),
            ("tcp://app:word@db:5432", "\"tcp://…@db:5432\" is"),
            ("tcp://tcp://db:5432", "tcp://HOST:PORT"),
            ("tcp://db:0", "invalid port"),
            ("tcp://:5432", "not a valid host"),
            ("postgres://app:word@db/shop", "write \"tcp://db:5432\""),
            ("redis://:word@cache:6380", "write \"tcp://cache:6380\""),
            ("127.1", "read as 127.0.0.1"),
            ("010.0.0.1", "read as 8.0.0.1"),
            ("0x7f000001:80", "read as 127.0.0.1"),
        ];
        for (text, expected) in wrong {
            let error = read(text).expect_err(text).to_string();
            assert!(error.contains(expected), "{text}: {error}");
            assert!(!error.contains("word@"), "{text}: {error}");
        }
    }

    #[test]
    fn network_contains_only_its_addresses() {
        let has = |network: &str, address: &str| {
            let Hosts::Network(network) = read(network).unwrap().hosts else {
                panic!("{network} should parse as a network");
            };
            network.contains(address.parse().unwrap())
        };
        assert!(has("10.0.0.0/8", "10.255.255.255"));
        assert!(!has("10.0.0.0/8", "11.0.0.0"));
        assert!(has("192.168.1.0/31", "192.168.1.1"));
        assert!(!has("192.168.1.0/31", "192.168.1.2"));
        assert!(has("10.1.2.3", "10.1.2.3"));
        assert!(!has("10.1.2.3", "10.1.2.2"));
        assert!(has("0.0.0.0/0", "255.255.255.255"));
        assert!(!has("0.0.0.0/0", "::1"));
        assert!(has("fd00::/8", "fdff::1"));
        assert!(!has("fd00::/8", "fe80::1"));
        assert!(has("::/0", "ffff::"));
    }
}
