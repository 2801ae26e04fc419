//! Finds the addresses from which a container sees its host connect to a published port.

use std::net::IpAddr;
use std::path::Path;
use std::{env, fs};

/// The files that Docker and Podman create. For other engines, the image sets the variable `container`.
const MARKERS: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

/// The default gateways of a container. Anywhere else a gateway is a router, and in a pod it relays outside clients.
pub fn host_addresses() -> Vec<IpAddr> {
    let is_container = env::var_os("container").is_some()
        || MARKERS.iter().any(|marker| Path::new(marker).exists());
    if !is_container || env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
        return Vec::new();
    }
    let read = |table| fs::read_to_string(table).unwrap_or_default();
    gateways(&read("/proc/net/route"), &read("/proc/net/ipv6_route"))
}

fn gateways(ipv4_table: &str, ipv6_table: &str) -> Vec<IpAddr> {
    // A container that sees Docker's bridge shares its host's network.
    if rows(ipv4_table).any(|row| row.first() == Some(&"docker0")) {
        return Vec::new();
    }
    let ipv4 = rows(ipv4_table).filter_map(|row| match row[..] {
        [_, "00000000", gateway, _, _, _, _, "00000000", ..] => Some(IpAddr::from(
            u32::from_str_radix(gateway, 16).ok()?.to_ne_bytes(),
        )),
        _ => None,
    });
    let ipv6 = rows(ipv6_table).filter_map(|row| match row[..] {
        [_, "00", _, _, gateway, ..] => Some(IpAddr::from(
            u128::from_str_radix(gateway, 16).ok()?.to_be_bytes(),
        )),
        _ => None,
    });
    ipv4.chain(ipv6)
        .filter(|gateway| !gateway.is_unspecified())
        .collect()
}

fn rows(table: &str) -> impl Iterator<Item = Vec<&str>> {
    table.lines().map(|line| line.split_whitespace().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const IPV4: &str = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n\
        eth0 00000000 010011AC 0003 0 0 0 00000000 0 0 0\n\
        eth0 0000000A 090011AC 0003 0 0 0 000000FF 0 0 0\n\
        eth0 000011AC 00000000 0001 0 0 0 0000FFFF 0 0 0\n";

    #[test]
    fn only_default_routes_name_the_host() {
        let any = "0".repeat(32);
        let ipv6 = format!(
            "{any} 00 {any} 00 fd000000000000000000000000000001 400 1 0 3 eth0\n{any} 00 {any} 00 {any} 0 1 0 0 lo\n"
        );
        let found: Vec<_> = gateways(IPV4, &ipv6)
            .iter()
            .map(IpAddr::to_string)
            .collect();
        assert_eq!(found, ["172.17.0.1", "fd00::1"]);
    }

    #[test]
    fn the_router_of_the_hosts_network_is_not_the_host() {
        let table = format!("{IPV4}docker0 000012AC 00000000 0001 0 0 0 0000FFFF 0 0 0\n");
        assert!(gateways(&table, "").is_empty());
    }
}
