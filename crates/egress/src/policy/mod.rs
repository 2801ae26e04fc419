//! The network policy: which destinations the operator allows scripts to reach.
//!
//! A request is checked twice: by URL and method ([`Policy::permit`]), and by the resolved address ([`Permit::check`]),
//! so that DNS cannot lead to an address that no rule allows. This module performs no I/O.

mod address;
mod approval;
mod denied;
mod destination;
mod path;
mod permit;
mod rules;

use std::sync::Arc;

use axum::http::HeaderMap;
pub use common::config::HostError as PolicyError;
use common::config::{Effects, HostEntry, Hosts, NetConfig, NetRule};
use common::util::hex;
use sha2::{Digest as _, Sha256};

use self::approval::ApprovalRules;
pub(crate) use self::approval::covers;
pub use self::destination::Destination;
pub use self::permit::Permit;
use self::rules::Rules;
use super::Failure;

/// The pseudo-method that identifies a TCP connection in call records.
pub const TCP: &str = "TCP";
/// Maximum number of hosts that a session or a request may list.
const LISTED_MAX: usize = 1000;

/// A node's network rules, optionally narrowed by a session or a request. Anything that no rule allows is denied.
#[derive(Clone, Debug)]
pub struct Policy {
    node: Arc<Rules>,
    approvals: Arc<ApprovalRules>,
    /// The restrictions of sessions and requests. Each of them must also allow a request.
    restrictions: Vec<Arc<Rules>>,
    fingerprint: Arc<str>,
}

impl Default for Policy {
    /// Denies everything.
    fn default() -> Self {
        Self::new(&NetConfig::default())
    }
}

impl Policy {
    /// Creates the node's policy from its configuration.
    pub fn new(config: &NetConfig) -> Self {
        Self {
            node: Arc::new(Rules::new(&config.rules)),
            approvals: Arc::new(ApprovalRules::new(&config.rules)),
            restrictions: Vec::new(),
            fingerprint: fingerprint(config).into(),
        }
    }

    /// Narrows the policy to the hosts that a session or a request lists, in the syntax of `--allow-net`. A listed name
    /// keeps all addresses that the current policy allows for it; `public` allows only public addresses.
    ///
    /// # Errors
    /// The list is too long or has an invalid entry.
    pub fn narrowed(&self, hosts: &[String]) -> Result<Arc<Self>, PolicyError> {
        if hosts.len() > LISTED_MAX {
            return Err(PolicyError::TooMany {
                count: hosts.len(),
                max: LISTED_MAX,
            });
        }
        let entries = HostEntry::list(hosts)?.into_iter();
        let rules = entries.map(|entry| NetRule {
            private: true,
            ..NetRule::of(entry)
        });
        let mut narrowed = self.clone();
        let rules = Rules::new(&rules.collect::<Vec<_>>());
        narrowed.restrictions.push(Arc::new(rules));
        Ok(Arc::new(narrowed))
    }

    /// Checks a request's destination, method and path. The method of a WebSocket is `WEBSOCKET`.
    ///
    /// # Errors
    /// No rule allows the request. The message names the setting that would.
    pub fn permit(&self, to: &Destination, method: &str, path: &str) -> Result<Permit, Failure> {
        let (rule, reach) = self.node.find(to, method, path)?;
        let mut reaches = vec![reach];
        for restrictions in &self.restrictions {
            let found = restrictions.find(to, method, path);
            reaches.push(found.map_err(|_| denied::by_restriction(to))?.1);
        }
        Ok(Permit {
            rule,
            to: to.clone(),
            reaches,
        })
    }

    /// Returns the operator's retry settings for a request that may have side effects, or `None` for a safe request.
    pub fn effects(&self, to: &Destination, method: &str, path: &str) -> Option<Effects> {
        let effects =
            (!super::call_log::is_safe(method)).then(|| self.node.effects(to, method, path));
        effects.filter(|effects| !effects.safe)
    }

    /// Checks a TCP connection.
    ///
    /// # Errors
    /// No `tcp://` entry allows it. The message names the entry that would.
    pub fn permit_tcp(&self, to: &Destination) -> Result<Permit, Failure> {
        self.permit(to, TCP, "/")
    }

    /// The operator's settings for writes to a TCP connection, or `None` if they are safe to repeat.
    pub fn tcp_effects(&self, to: &Destination) -> Option<Effects> {
        self.effects(to, TCP, "/")
    }

    /// Whether the node's rules have any `tcp://` entry.
    pub fn has_tcp_entries(&self) -> bool {
        self.node.has_tcp_entries()
    }

    /// Whether the node's rules allow TCP connections to the host on any port, whatever the restrictions.
    pub fn has_tcp_host(&self, to: &Destination) -> bool {
        self.node.has_tcp_host(to)
    }

    /// Whether the node's rules allow a TCP connection, whatever the restrictions.
    pub fn has_tcp_entry(&self, to: &Destination) -> bool {
        self.node.find(to, TCP, "/").is_ok()
    }

    /// Whether any rule has `approve = true`.
    pub fn has_approval_rules(&self) -> bool {
        !self.approvals.is_empty()
    }

    /// Whether a rule with `approve = true` lists the host, whatever its ports, methods and paths.
    pub fn has_approval_rule(&self, to: &Destination) -> bool {
        self.approvals.list_host(to)
    }

    /// Whether a person must approve a request before it is sent.
    pub fn needs_approval(
        &self,
        to: &Destination,
        method: &str,
        path: &str,
        headers: &HeaderMap,
    ) -> bool {
        self.has_approval_rules() && self.approvals.match_request(to, method, path, headers)
    }

    /// The hosts that a tunnel to `port` must not reach, because they have approval rules.
    pub(crate) fn guarded_from_tunnel(&self, port: u16) -> Vec<Hosts> {
        self.approvals.hosts_on(port)
    }

    /// The hosts that a request must not reach, because it needs approval there but not under its own URL.
    pub(crate) fn guarded_from_request(
        &self,
        to: &Destination,
        method: &str,
        path: &str,
        headers: &HeaderMap,
    ) -> Vec<Hosts> {
        if self.needs_approval(to, method, path, headers) {
            return Vec::new();
        }
        self.approvals.hosts_for(to.port, method, path, headers)
    }

    /// A short hash of the node's normalized rules and of its secrets' names and hosts. It is equal on all nodes with
    /// equivalent settings.
    pub fn fingerprint(&self) -> String {
        self.fingerprint.to_string()
    }
}

fn fingerprint(config: &NetConfig) -> String {
    let mut lines = rules::normalized_lines(&config.rules);
    for secret in &config.secrets {
        let (mut hosts, mut places) = (secret.hosts.clone(), secret.places.clone());
        hosts.sort();
        hosts.dedup();
        places.sort();
        places.dedup();
        let hosts: Vec<_> = hosts.iter().map(HostEntry::to_string).collect();
        let (name, hosts) = (&secret.name, hosts.join(","));
        let key_id = &secret.aws4_key_id;
        let login = if secret.is_login { " login" } else { "" };
        let hmac = if secret.is_hmac_key { " hmac" } else { "" };
        lines.insert(format!(
            "secret {name} {hosts} {places:?} {key_id:?}{login}{hmac}"
        ));
    }
    let mut hash = Sha256::new();
    for line in lines {
        hash.update(line);
        hash.update("\n");
    }
    hex::encode(&hash.finalize()[..6])
}

#[cfg(test)]
mod tests;
