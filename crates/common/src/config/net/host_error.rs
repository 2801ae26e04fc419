//! Errors in host lists such as `--allow-net`.

use std::net::{IpAddr, Ipv4Addr};

use crate::config::Network;

/// An invalid host entry or host list.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The entry is empty.
    #[error("an entry is empty: separate hosts with single commas")]
    Empty,
    /// The entry is a bare `*`.
    #[error(
        "`*` is not allowed: use `public` for all public addresses, or `*.example.com` for the subdomains of a domain"
    )]
    Star,
    /// A wildcard appears somewhere other than as the whole first label.
    #[error(
        "{text:?} has a misplaced wildcard: `*` must be the whole first label, as in *.example.com"
    )]
    StarWithin {
        /// The entry.
        text: String,
    },
    /// The entry has a scheme or a path.
    #[error(
        "{text:?} is a URL, not a host: write {host:?}, and put path rules in the --config file"
    )]
    Url {
        /// The entry.
        text: String,
        /// The host part of the entry.
        host: String,
    },
    /// The entry is the URL of a database or a mail server.
    #[error("a {scheme}:// URL is not a host: write {entry:?}")]
    ServiceUrl {
        /// The URL's scheme. The rest is omitted, because it may have a password.
        scheme: String,
        /// The entry that allows the URL's host.
        entry: String,
    },
    /// A `tcp://` entry lacks its port, or has more than a host and a port.
    #[error(
        "{text:?} is not a valid entry: write tcp://HOST:PORT, with a port and without a user or a path"
    )]
    Tcp {
        /// The entry, without any credentials.
        text: String,
    },
    /// The port is invalid.
    #[error("{text:?} has an invalid port: use a number from 1 to 65535")]
    Port {
        /// The entry.
        text: String,
    },
    /// The prefix length is invalid.
    #[error(
        "{text:?} is not a valid network: the slash must be followed by a prefix length, as in 10.0.0.0/8"
    )]
    Bits {
        /// The entry.
        text: String,
    },
    /// The address has bits set beyond the prefix length.
    #[error("{text:?} could mean a single address or a network: write {address} or {network}")]
    WithinNetwork {
        /// The entry.
        text: String,
        /// The entry read as a single address.
        address: IpAddr,
        /// The entry read as a network.
        network: Network,
    },
    /// An IPv4 address uses a misleading notation, such as octal or a short form.
    #[error("{text:?} is read as {address}: if you mean that address, write it in that form")]
    OddAddress {
        /// The entry.
        text: String,
        /// The address that URL parsers read.
        address: Ipv4Addr,
    },
    /// The entry has none of the accepted forms.
    #[error(
        "{text:?} is not a valid host: use a name, *.NAME, an address, a network (10.0.0.0/8), `localhost` or \
         `public`, with an optional :PORT"
    )]
    Malformed {
        /// The entry.
        text: String,
    },
    /// The list is too long.
    #[error("the list has {count} hosts, but the maximum is {max}")]
    TooMany {
        /// The number of entries.
        count: usize,
        /// The maximum number of entries.
        max: usize,
    },
}
