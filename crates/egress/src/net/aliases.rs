//! Refuses a request that would avoid an approval rule by using the address of a listed name, or a name of a listed
//! address. Two names are never compared, because unrelated sites share the addresses of a CDN.

use std::net::IpAddr;

use common::config::{Hosts, Network};
use tokio::time::timeout;
use url::Host;

use super::{Net, OutgoingRequest};
use crate::policy::{Destination, Policy, covers};
use crate::{Failure, FailureCode};

impl Net {
    /// Checks a command's tunnel or a TCP connection against the approval rules of `policy`.
    ///
    /// # Errors
    /// The destination is an alias of a host that needs approval, or DNS does not respond.
    pub async fn check_tunnel_alias(
        &self,
        policy: &Policy,
        to: &Destination,
    ) -> Result<(), Failure> {
        self.check_alias(
            to,
            policy.guarded_from_tunnel(to.port),
            FailureCode::NetworkDenied,
        )
        .await
    }

    pub(super) async fn check_request_alias(
        &self,
        policy: &Policy,
        outgoing: &OutgoingRequest,
        method: &str,
    ) -> Result<(), Failure> {
        let to = &outgoing.to;
        let guarded =
            policy.guarded_from_request(to, method, outgoing.url.path(), &outgoing.headers);
        self.check_alias(to, guarded, FailureCode::ApprovalRequired)
            .await
    }

    async fn check_alias(
        &self,
        to: &Destination,
        guarded: Vec<Hosts>,
        code: FailureCode,
    ) -> Result<(), Failure> {
        for hosts in guarded {
            let is_alias = match (&hosts, &to.host) {
                _ if covers(&hosts, to) => true,
                (Hosts::Name(name), Host::Ipv4(_) | Host::Ipv6(_)) => {
                    let addresses = self.addresses_of(name).await?;
                    addresses
                        .into_iter()
                        .any(|address| covers(&Hosts::Network(Network::of(address)), to))
                }
                (Hosts::Network(network), Host::Domain(name)) => {
                    let addresses = self.addresses_of(name).await?;
                    addresses
                        .into_iter()
                        .any(|address| network.contains(address.to_canonical()))
                }
                _ => false,
            };
            if is_alias {
                let listed = common::config::HostEntry {
                    hosts,
                    port: None,
                    is_tcp: false,
                };
                let message = format!(
                    "nothing was sent: {to} leads to {listed}, which needs approval; use that host with `fetch` in a task"
                );
                return Err(Failure::new(code, message));
            }
        }
        Ok(())
    }

    /// A name that does not resolve has no addresses. That is normal on a node that uses a proxy.
    async fn addresses_of(&self, name: &str) -> Result<Vec<IpAddr>, Failure> {
        let connector = &self.0.connector;
        let resolved = timeout(connector.timeout, connector.sockets.resolve(name)).await;
        resolved.map(Result::unwrap_or_default).map_err(|_| {
            let message = format!(
                "the DNS lookup of {name} for the approval rules timed out; check the node's DNS"
            );
            Failure::new(FailureCode::DnsFailed, message)
        })
    }
}
