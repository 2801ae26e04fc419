//! The addresses at which commands reach the `tcp://` entries of `[commands] allow-net`.
//!
//! Database clients do not use an HTTP proxy. Each host therefore gets a listener in the command's network namespace,
//! and a name gets a loopback address in `/etc/hosts`.

use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};

use common::config::{CommandsConfig, Hosts};
use egress::Egress;
use egress::policy::Policy;
use url::Host;

/// The loopback address of the first name. The others follow it.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 77, 0, 1);

/// One listener, and the server that it stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TcpPort {
    pub address: SocketAddrV4,
    /// The server's name or address, or the made-up name of a login.
    pub host: String,
}

/// The listeners of all commands of a node.
#[derive(Debug, Default)]
pub(super) struct TcpPorts {
    pub ports: Vec<TcpPort>,
}

impl TcpPorts {
    /// `policy` has the rules of commands.
    pub fn new(config: &CommandsConfig, policy: &Policy, egress: &Egress) -> Self {
        let mut all = Self::default();
        for login in egress.secrets().logins() {
            let to = &login.url.destination;
            if policy.has_tcp_entry(to) {
                all.add(Host::Domain(&login.host), to.port);
            }
        }
        for entry in config.allow_net.iter().filter(|entry| entry.is_tcp) {
            let port = entry.port.unwrap_or_default();
            match (&entry.hosts, entry.hosts.to_string().parse()) {
                (Hosts::Name(name), _) => all.add(Host::Domain(name), port),
                (Hosts::Network(_), Ok(IpAddr::V4(address))) => all.add(Host::Ipv4(address), port),
                _ => tracing::warn!(
                    %entry,
                    "commands reach this entry only through a login; for other connections, list a host name or an IPv4 address"
                ),
            }
        }
        all
    }

    fn add(&mut self, host: Host<&str>, port: u16) {
        let name = host.to_string();
        let known = self.ports.iter().find(|known| known.host == name);
        let address = match (host, known) {
            (_, Some(known)) => *known.address.ip(),
            (Host::Ipv4(address), _) => address,
            (Host::Domain("localhost"), _) => Ipv4Addr::LOCALHOST,
            _ => Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + self.ports.len() as u32),
        };
        let address = SocketAddrV4::new(address, port);
        if self.ports.iter().all(|known| known.address != address) {
            self.ports.push(TcpPort {
                address,
                host: name,
            });
        }
    }

    /// The environment variables of the logins that have a listener. A secret's file may have changed since the start.
    pub fn variables(&self, egress: &Egress) -> impl Iterator<Item = (String, String)> {
        let logins = egress.secrets().logins().into_iter();
        logins.filter_map(|mut login| {
            let listener = self.ports.iter().find(|port| port.host == login.host)?;
            login.url.destination.port = listener.address.port();
            Some((login.name.clone(), login.public_url()))
        })
    }

    /// The lines for `/etc/hosts`.
    pub fn hosts_lines(&self) -> String {
        let mut lines = String::new();
        for TcpPort { address, host } in &self.ports {
            let line = format!("{} {host}\n", address.ip());
            if host != "localhost" && host.parse::<IpAddr>().is_err() && !lines.contains(&line) {
                lines.push_str(&line);
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_gets_one_address() {
        let mut all = TcpPorts::default();
        for (name, port) in [
            ("db", 5432),
            ("db", 6379),
            ("other", 5432),
            ("db", 5432),
            ("localhost", 25),
        ] {
            all.add(Host::Domain(name), port);
        }
        all.add(Host::Ipv4(Ipv4Addr::LOCALHOST), 25);
        all.add(Host::Ipv4(Ipv4Addr::new(10, 0, 0, 5)), 3306);
        let addresses: Vec<_> = all
            .ports
            .iter()
            .map(|port| port.address.to_string())
            .collect();
        let expected = [
            "127.77.0.1:5432",
            "127.77.0.1:6379",
            "127.77.0.3:5432",
            "127.0.0.1:25",
            "10.0.0.5:3306",
        ];
        assert_eq!(addresses, expected);
        assert_eq!(all.hosts_lines(), "127.77.0.1 db\n127.77.0.3 other\n");
    }
}
