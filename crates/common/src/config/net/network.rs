//! IP networks in CIDR notation.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;

/// An IP network, or a single address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Network(IpNet);

impl Network {
    /// The network of all addresses that share their first `bits` bits with `first`.
    ///
    /// # Panics
    /// The address has fewer bits.
    pub const fn new(first: IpAddr, bits: u8) -> Self {
        Self(IpNet::new_assert(first, bits))
    }

    /// The network that contains only `address`.
    pub fn of(address: IpAddr) -> Self {
        Self(address.to_canonical().into())
    }

    /// Parses the prefix length that follows an address. Returns `None` if it is not a number or is too long for the
    /// address. IPv4-mapped networks are normalized: `::ffff:10.0.0.0/104` becomes `10.0.0.0/8`.
    pub(in crate::config) fn parse(first: IpAddr, bits: &str) -> Option<Self> {
        let bits: u8 = bits.parse().ok().filter(|_| !bits.starts_with('+'))?;
        let network = match first.to_canonical() {
            inner if inner != first && bits >= 96 => IpNet::new(inner, bits - 96),
            _ => IpNet::new(first, bits),
        };
        network.ok().map(Self)
    }

    /// The same network with the host bits of its address cleared.
    #[must_use]
    pub fn without_host_bits(self) -> Self {
        Self(self.0.trunc())
    }

    /// Whether the network contains `address`. An IPv4-mapped address is not converted to IPv4 first.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }

    /// Whether this network is a subset of `other`.
    pub fn is_within(&self, other: &Self) -> bool {
        other.0.contains(&self.0)
    }

    /// The address, if the network contains exactly one.
    pub fn address(&self) -> Option<IpAddr> {
        Some(self.0.addr()).filter(|first| *self == Self::of(*first))
    }

    pub(in crate::config) fn is_ipv6(&self) -> bool {
        self.0.addr().is_ipv6()
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address() {
            Some(address) => write!(f, "{address}"),
            None => write!(f, "{}", self.0),
        }
    }
}
