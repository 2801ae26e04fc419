//! Matches requests against a list of allow rules.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use common::config::{Effects, HostEntry, Hosts, NetRule};
use url::Host;

use super::address::{effective_addresses, special};
use super::path::PathPrefix;
use super::permit::AllowedAddresses;
use super::{Destination, denied};
use crate::Failure;

/// Allow rules, in evaluation order.
#[derive(Debug)]
pub struct Rules(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    name: Arc<str>,
    hosts: Vec<HostEntry>,
    methods: Vec<String>,
    paths: Vec<PathPrefix>,
    private: bool,
    effects: Effects,
}

impl Rules {
    /// Compiles the configured rules.
    pub fn new(rules: &[NetRule]) -> Self {
        let rules = rules.iter().map(|rule| Rule {
            name: rule.name.as_str().into(),
            hosts: rule.hosts.clone(),
            methods: rule.methods.clone(),
            paths: rule.paths.iter().map(|it| PathPrefix::new(it)).collect(),
            private: rule.private,
            effects: rule.effects.clone(),
        });
        Self(rules.collect())
    }

    /// Returns the name of the first rule that allows a request, and the addresses that all matching rules allow.
    ///
    /// # Errors
    /// No rule allows the request.
    pub fn find(
        &self,
        to: &Destination,
        method: &str,
        path: &str,
    ) -> Result<(Arc<str>, AllowedAddresses), Failure> {
        let mut first = None;
        let mut reach = AllowedAddresses::default();
        for rule in self.0.iter().filter(|rule| rule.has(method, path)) {
            for entry in rule.hosts.iter().filter(|it| has_port(it, to)) {
                if reach.add(to, &entry.hosts, rule.private) {
                    first.get_or_insert(&rule.name);
                }
            }
        }
        let allowed = first.filter(|_| match to.address() {
            Some(address) => reach.check(address).is_ok(),
            None => true,
        });
        match allowed {
            Some(name) => Ok((Arc::clone(name), reach)),
            None => Err(self.refuse(to, method)),
        }
    }

    /// Whether any rule has a `tcp://` entry.
    pub fn has_tcp_entries(&self) -> bool {
        let mut entries = self.0.iter().flat_map(|rule| &rule.hosts);
        entries.any(|entry| entry.is_tcp)
    }

    /// Whether a `tcp://` entry covers the host, on any port.
    pub fn has_tcp_host(&self, to: &Destination) -> bool {
        let mut entries = self.0.iter().flat_map(|rule| &rule.hosts);
        entries
            .any(|entry| entry.is_tcp && AllowedAddresses::default().add(to, &entry.hosts, false))
    }

    /// Merges the side-effect settings of all rules that match a request. On a conflict, the first rule wins.
    pub fn effects(&self, to: &Destination, method: &str, path: &str) -> Effects {
        let means = |entry: &HostEntry| {
            has_port(entry, to) && AllowedAddresses::default().add(to, &entry.hosts, false)
        };
        let rules = self
            .0
            .iter()
            .filter(|rule| rule.has(method, path) && rule.hosts.iter().any(means));
        rules.fold(Effects::default(), |merged, Rule { effects, .. }| Effects {
            safe: merged.safe || effects.safe,
            idempotency: merged.idempotency.or_else(|| effects.idempotency.clone()),
            unknown: merged.unknown.or(effects.unknown),
        })
    }

    /// Builds a failure that says which part of the request no rule allows.
    fn refuse(&self, to: &Destination, method: &str) -> Failure {
        let covers = |entry: &HostEntry| {
            let mut reach = AllowedAddresses::default();
            let is_meant = reach.add(to, &entry.hosts, true);
            is_meant && to.address().is_none_or(|it| reach.check(it).is_ok())
        };
        let with_host = |rule: &&Rule| rule.hosts.iter().any(covers);
        let with_port = |rule: &&Rule| {
            let mut hosts = rule.hosts.iter();
            hosts.any(|it| has_port(it, to) && covers(it))
        };
        let others: Vec<_> = self.0.iter().filter(with_port).collect();
        if !others.is_empty() {
            let names = others.iter().map(|rule| format!("[net.{}]", rule.name));
            return denied::request(to, method, &names.collect::<Vec<_>>().join(", "));
        }
        let address = to.address().into_iter().flat_map(effective_addresses);
        let special = address.filter_map(special).next();
        denied::host(to, special, self.0.iter().any(|rule| with_host(&rule)))
    }
}

impl Rule {
    fn has(&self, method: &str, path: &str) -> bool {
        (self.methods.is_empty() || self.methods.iter().any(|it| it == method))
            && (self.paths.is_empty() || self.paths.iter().any(|it| it.covers(path)))
    }
}

/// Whether an entry is for the destination's port, and for its kind: HTTP or TCP.
fn has_port(entry: &HostEntry, to: &Destination) -> bool {
    entry.is_tcp == to.is_tcp && entry.port.is_none_or(|port| port == to.port)
}

impl AllowedAddresses {
    /// Adds the addresses that a host entry allows. Returns whether the entry matches the host.
    pub(super) fn add(&mut self, to: &Destination, hosts: &Hosts, private: bool) -> bool {
        let name = match (&to.host, to.address()) {
            (Host::Domain(name), _) => name,
            (_, address) => return address.is_some_and(|it| self.add_for_address(it, hosts)),
        };
        let is_named = match hosts {
            // A network allows addresses that a name may resolve to, but does not allow the name itself.
            Hosts::Network(network) => {
                self.networks.push(*network);
                return false;
            }
            Hosts::Public => false,
            Hosts::Name(allowed) if allowed == name => true,
            Hosts::Below(above) if is_below(name, above) => true,
            Hosts::Name(_) | Hosts::Below(_) => return false,
        };
        self.is_named |= is_named;
        self.any |= is_named && private;
        match is_named && is_local(name) {
            true => self.loopback = true,
            false => self.public = true,
        }
        true
    }

    fn add_for_address(&mut self, address: IpAddr, hosts: &Hosts) -> bool {
        let mut meanings = effective_addresses(address).into_iter();
        match hosts {
            Hosts::Public if meanings.any(|it| special(it).is_none()) => self.public = true,
            Hosts::Network(it)
                if it.contains(address) || meanings.any(|inner| it.contains(inner)) =>
            {
                self.networks.push(*it);
            }
            _ => return false,
        }
        true
    }
}

fn is_below(name: &str, above: &str) -> bool {
    let rest = name.strip_suffix(above);
    rest.is_some_and(|rest| rest.len() > 1 && rest.ends_with('.'))
}

/// Whether a name is `localhost` or a subdomain of it, which always means the local machine (RFC 6761).
pub(super) fn is_local(name: &str) -> bool {
    name == "localhost" || is_below(name, "localhost")
}

impl Destination {
    /// Whether `hosts` lists this destination explicitly: by name, by address or by network.
    pub(crate) fn is_named_by(&self, hosts: &[HostEntry]) -> bool {
        hosts.iter().filter(|it| has_port(it, self)).any(|entry| {
            let mut reach = AllowedAddresses::default();
            let is_meant = reach.add(self, &entry.hosts, false);
            is_meant
                && self
                    .address()
                    .map_or(reach.is_named, |it| reach.names_effective_address(it))
        })
    }
}

/// Normalizes rules into a set of lines that does not depend on their names, order or grouping.
pub fn normalized_lines(rules: &[NetRule]) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for rule in rules {
        let mut methods = rule.methods.clone();
        methods.sort();
        methods.dedup();
        let paths = rule.paths.iter().map(|path| PathPrefix::new(path));
        let paths: BTreeSet<_> = paths.collect();
        let paths: Vec<_> = paths.iter().map(PathPrefix::as_str).collect();
        for entry in &rule.hosts {
            // Listed addresses are always allowed, so `private` makes no difference to them.
            let private = rule.private && !matches!(entry.hosts, Hosts::Network(_));
            let approve = if rule.approve { " approve" } else { "" };
            lines.insert(format!(
                "{entry} {methods:?} {paths:?} {private} {:?}{approve}",
                rule.effects
            ));
        }
    }
    lines
}
