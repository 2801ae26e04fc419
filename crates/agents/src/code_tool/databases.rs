//! The databases and other TCP servers that code may reach, and the sentences that tell a model about them.

use std::sync::Arc;

use common::config::{HostEntry, NetConfig, NetRule, SecretConfig};
use egress::policy::{Destination, Policy};
use egress::secrets::Login;

use super::features::{LIST_BYTES_MAX, bounded_list};

/// What code or commands may reach over TCP.
#[derive(Clone, Debug, Default)]
pub struct TcpAccess {
    /// The variable of each login, and what it leads to, such as `PostgreSQL, database shop`.
    logins: Vec<(String, String)>,
    /// The other `tcp://` entries, without their scheme.
    hosts: Vec<String>,
}

impl TcpAccess {
    /// Finds what `rules` allow, within all of a caller's allow lists.
    pub fn new(rules: &[NetRule], secrets: &[SecretConfig], allow_lists: &[Vec<String>]) -> Self {
        let entries = rules.iter().flat_map(|rule| &rule.hosts);
        let mut entries: Vec<_> = entries.filter(|entry| entry.is_tcp).collect();
        if entries.is_empty() {
            return Self::default();
        }
        let policy = Arc::new(Policy::new(&NetConfig {
            rules: rules.to_vec(),
            ..NetConfig::default()
        }));
        let Ok(policy) = allow_lists
            .iter()
            .try_fold(policy, |policy, list| policy.narrowed(list))
        else {
            return Self::default();
        };
        let mut access = Self::default();
        for Login { name, url, .. } in secrets.iter().filter_map(Login::read) {
            let to = &url.destination;
            if policy.permit_tcp(to).is_ok() {
                // Without the password, the real address is of no use.
                entries.retain(|entry| **entry != to.entry(Some(to.port)));
                let database = Some(&url.database).filter(|database| !database.is_empty());
                let database = database.map(|database| format!(", database {database}"));
                access.logins.push((
                    name,
                    url.kind.name().to_owned() + &database.unwrap_or_default(),
                ));
            }
        }
        let has_tcp_entry = |list: &Vec<String>| list.iter().any(|entry| is_tcp_entry(entry));
        entries.retain(|entry| {
            match Destination::tcp(&entry.hosts.to_string(), entry.port.unwrap_or_default()) {
                Some(to) if to.entry(entry.port) == **entry => policy.permit_tcp(&to).is_ok(),
                _ => allow_lists.iter().all(has_tcp_entry),
            }
        });
        let texts = entries
            .iter()
            .map(|entry| entry.to_string().replace("tcp://", ""));
        access.hosts = texts.collect();
        access
    }

    /// Whether no connection is allowed.
    pub fn is_empty(&self) -> bool {
        self.logins.is_empty() && self.hosts.is_empty()
    }

    /// Describes the access of shell commands on a line of its own, or returns an empty string.
    pub fn describe_for_commands(&self) -> String {
        self.describe(|name| format!("${name}"), "a client such as psql")
    }

    /// Describes the access on a line of its own, or returns an empty string. `expression` reads a variable, and
    /// `clients` names what to connect with.
    pub(super) fn describe(&self, expression: fn(&str) -> String, clients: &str) -> String {
        let mut text = String::new();
        if !self.logins.is_empty() {
            let logins = self
                .logins
                .iter()
                .map(|(name, what)| format!("{} ({what})", expression(name)));
            let list = bounded_list(logins, 2 * LIST_BYTES_MAX);
            text +=
                &format!(" {list}. Pass such a URL unchanged to {clients}; it needs no password.");
        }
        if !self.hosts.is_empty() {
            let list = bounded_list(self.hosts.iter().cloned(), LIST_BYTES_MAX);
            text += &format!(" TCP sockets can reach {list}.");
        }
        if text.is_empty() {
            return text;
        }
        format!("\nDatabases:{text} Resetting or forking a session undoes no write.")
    }
}

/// Whether the text of an allow list's entry is for TCP.
pub(super) fn is_tcp_entry(text: &str) -> bool {
    text.parse().is_ok_and(|entry: HostEntry| entry.is_tcp)
}

#[cfg(test)]
mod tests {
    use common::config::SecretSource;

    use super::*;

    fn describe(allow_lists: &[Vec<String>]) -> String {
        let entries = ["tcp://db:5432", "tcp://mail:25", "api.example.com"];
        let rules = entries.map(|entry| NetRule::of(entry.parse().unwrap()));
        let secrets =
            [("DATABASE_URL", "db"), ("UNREACHABLE", "other")].map(|(name, host)| SecretConfig {
                name: name.to_owned(),
                source: SecretSource::Value(format!("postgres://app:hunter2@{host}/shop").into()),
                hosts: Vec::new(),
                places: Vec::new(),
                aws4_key_id: None,
                is_hmac_key: false,
                is_login: true,
            });
        TcpAccess::new(&rules, &secrets, allow_lists).describe(|name| format!("${name}"), "psql")
    }

    #[test]
    fn names_each_reachable_database_by_its_variable() {
        assert_eq!(
            describe(&[]),
            "\nDatabases: $DATABASE_URL (PostgreSQL, database shop). Pass such a URL unchanged to psql; it needs no \
             password. TCP sockets can reach mail:25. Resetting or forking a session undoes no write."
        );
        let narrowed = describe(&[vec!["tcp://mail:25".to_owned()]]);
        assert!(
            narrowed.contains("mail:25") && !narrowed.contains("DATABASE_URL"),
            "{narrowed}"
        );
        assert_eq!(describe(&[vec!["db:5432".to_owned()]]), "");
    }
}
