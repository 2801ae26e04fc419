//! What code may reach, by the operator's word.
//!
//! A request meets it twice: its URL and method ([`Policy::permit`]), and the address that is connected to
//! ([`Permit::check`]), so that no name leads where no rule does. Nothing in here connects or looks anything up.

mod address;
mod denied;
mod destination;
mod path;
mod permit;
mod rules;

use std::sync::Arc;

use sha2::{Digest as _, Sha256};

pub use self::destination::Destination;
pub use self::permit::Permit;
use self::rules::Rules;
use super::Failure;
pub use crate::config::HostError as PolicyError;
use crate::config::{Effects, HostEntry, NetConfig, NetRule};
use crate::hex;

/// The hosts that a session or a request may list.
const LISTED_MAX: usize = 1000;

/// The rules of a node, or what a session or a request has left of them. Nothing that no rule allows is allowed.
#[derive(Clone, Debug)]
pub struct Policy {
    node: Arc<Rules>,
    /// What sessions and requests do without: each of these has to allow a request too.
    less: Vec<Arc<Rules>>,
    fingerprint: Arc<str>,
}

impl Default for Policy {
    /// Nothing is allowed.
    fn default() -> Self {
        Self::new(&NetConfig::default())
    }
}

impl Policy {
    /// What the operator allows.
    pub fn new(config: &NetConfig) -> Self {
        Self {
            node: Arc::new(Rules::new(&config.rules)),
            less: Vec::new(),
            fingerprint: fingerprint(config).into(),
        }
    }

    /// What is left of it for a session or a request that lists the hosts it needs, as `--allow-net` does. A name in the
    /// list has whatever addresses it may have without it; `public` has public ones.
    ///
    /// # Errors
    /// An entry means no hosts.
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
        narrowed.less.push(Arc::new(rules));
        Ok(Arc::new(narrowed))
    }

    /// Whether a request may be made, as far as its URL tells. The method of a WebSocket is `WEBSOCKET`.
    ///
    /// # Errors
    /// No rule allows it. The message has the flag that would.
    pub fn permit(&self, to: &Destination, method: &str, path: &str) -> Result<Permit, Failure> {
        let (rule, reach) = self.node.find(to, method, path)?;
        let mut reaches = vec![reach];
        for less in &self.less {
            let found = less.find(to, method, path);
            reaches.push(found.map_err(|_| denied::by_less(to))?.1);
        }
        Ok(Permit {
            rule,
            to: to.clone(),
            reaches,
        })
    }

    /// What the operator says of a request that may change something; none for one that does not.
    pub fn effects(&self, to: &Destination, method: &str, path: &str) -> Option<Effects> {
        let effects = (!super::trail::is_safe(method)).then(|| self.node.effects(to, method, path));
        effects.filter(|effects| !effects.safe)
    }

    /// A short hash of what the node's rules mean, and of its secrets' names and hosts: the same on all nodes where these
    /// are.
    pub fn fingerprint(&self) -> String {
        self.fingerprint.to_string()
    }
}

fn fingerprint(config: &NetConfig) -> String {
    let mut lines = rules::meaning(&config.rules);
    for secret in &config.secrets {
        let (mut hosts, mut places) = (secret.hosts.clone(), secret.places.clone());
        hosts.sort();
        hosts.dedup();
        places.sort();
        places.dedup();
        let hosts: Vec<_> = hosts.iter().map(HostEntry::to_string).collect();
        let (name, hosts) = (&secret.name, hosts.join(","));
        let key_id = &secret.aws4_key_id;
        lines.insert(format!("secret {name} {hosts} {places:?} {key_id:?}"));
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
