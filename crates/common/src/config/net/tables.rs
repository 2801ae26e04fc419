//! The `[net.NAME]` and `[secrets.NAME]` tables of the configuration file.

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::error::NetError;
use super::hosts::{HostEntry, Hosts};
use crate::config::{
    Effects, Idempotency, NetRule, OnUnknown, SecretConfig, SecretLocation, SecretSource,
    SecretText,
};

const NAME_BYTES_MAX: usize = 64;
/// Maximum length of a label in a host name.
const LOGIN_NAME_BYTES_MAX: usize = 63;
/// The methods of HTTP, WebDAV and caches, which an approval rule may list.
const KNOWN_METHODS: &str = "GET HEAD POST PUT PATCH DELETE OPTIONS TRACE CONNECT QUERY WEBSOCKET ACL COPY LINK LOCK \
    MERGE MKCALENDAR MKCOL MOVE PROPFIND PROPPATCH REPORT SEARCH UNLINK UNLOCK BAN PURGE";

/// A `[net.NAME]` table, which defines a network rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NetTable {
    /// The allowed hosts, in the syntax of `--allow-net`. Required.
    hosts: Vec<String>,
    /// The ports for the entries of `hosts` that specify none. Default: all.
    ports: Vec<u16>,
    /// The allowed HTTP methods. `WEBSOCKET` allows opening a WebSocket. Default: all.
    methods: Vec<String>,
    /// The allowed path prefixes, matched by whole segments, without wildcards. Default: all.
    paths: Vec<String>,
    /// Whether the names in `hosts` may resolve to addresses that are not public.
    private: bool,
    /// Whether the requests have no side effects, so that they may be repeated.
    safe: bool,
    /// The host's support for idempotency keys.
    #[schemars(with = "Option<super::effects::IdempotencyTable>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    idempotency: Option<Idempotency>,
    /// What happens to the repeat of a request whose outcome is unknown: `ask`, `again` or `reject`. Outside a task, `ask`
    /// rejects it. Default: `again` for PUT and DELETE, otherwise `ask`.
    #[schemars(with = "Option<String>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    unknown: Option<OnUnknown>,
    /// Whether each request waits for approval.
    approve: bool,
}

/// A `[secrets.NAME]` table, which defines a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct SecretTable {
    /// The environment variable that holds the value.
    from_env: Option<String>,
    /// The file that holds the value.
    from_file: Option<PathBuf>,
    /// The value itself. Set exactly one of `from-env`, `from-file` and `value`.
    value: Option<SecretText>,
    /// The hosts that may receive the value. A network rule must also allow them. A login or an HMAC key has none.
    hosts: Vec<String>,
    /// Where the value may appear in addition to headers: `query`, `path` or `body`.
    #[serde(rename = "in")]
    #[schemars(with = "Vec<String>")]
    places: Vec<SecretLocation>,
    /// Signs with the value instead of sending it. With `aws4`, the node signs requests to AWS. With `hmac`, any code
    /// can compute HMACs, such as webhook signatures.
    #[schemars(with = "Option<String>")]
    sign: Option<Signature>,
    /// With `sign = "aws4"`, the name of the secret that holds the access key id.
    key_id: Option<String>,
    /// Whether the value is a `postgres`, `mysql`, `redis` or `rediss` URL, with which the node logs in for the code.
    /// A `tcp://` entry must allow its host.
    login: bool,
    /// Whether an MCP server's settings refer to the secret, which then needs no `hosts`.
    #[serde(skip)]
    pub(in crate::config) is_for_mcp_server: bool,
}

/// A signing scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Signature {
    Aws4,
    Hmac,
}

impl NetTable {
    pub(in crate::config) fn rule(&self, name: &str) -> Result<NetRule, NetError> {
        let table = || format!("[net.{name}]");
        check_name(name, |byte| byte == b'-' || byte == b'.').ok_or_else(|| {
            NetError::RuleName {
                name: name.to_owned(),
            }
        })?;
        let entries = hosts(&table(), &self.hosts)?;
        if self.private && entries.iter().any(|entry| entry.hosts == Hosts::Public) {
            return Err(NetError::PrivateAndPublic { table: table() });
        }
        if let Some(entry) = entries.iter().find(|entry| entry.is_tcp)
            && let Some(key) = first_set([
                ("methods", !self.methods.is_empty()),
                ("paths", !self.paths.is_empty()),
                ("idempotency", self.idempotency.is_some()),
                ("approve", self.approve),
            ])
        {
            return Err(NetError::HttpKeyWithTcp {
                table: table(),
                key,
                entry: entry.to_string(),
            });
        }
        if self.ports.contains(&0) {
            return Err(NetError::Port { table: table() });
        }
        for path in &self.paths {
            if !path.starts_with('/') || path.contains(['?', '#']) {
                return Err(NetError::Path {
                    table: table(),
                    path: path.clone(),
                });
            }
            if is_pattern(path) {
                return Err(NetError::PathPattern {
                    table: table(),
                    path: path.clone(),
                });
            }
        }
        let is_method = |method: &&String| {
            let fits = |byte: u8| byte.is_ascii_alphabetic() || byte == b'-';
            !method.is_empty() && method.bytes().all(fits)
        };
        if let Some(method) = self.methods.iter().find(|method| !is_method(method)) {
            return Err(NetError::Method {
                table: table(),
                method: method.clone(),
            });
        }
        let is_known = |method: &str| {
            KNOWN_METHODS
                .split(' ')
                .any(|known| known.eq_ignore_ascii_case(method))
        };
        if self.approve
            && let Some(method) = self.methods.iter().find(|method| !is_known(method))
        {
            return Err(NetError::UnknownMethod {
                table: table(),
                method: method.clone(),
            });
        }
        let with_ports = entries.into_iter().flat_map(|entry| self.with_ports(entry));
        Ok(NetRule {
            name: name.to_owned(),
            hosts: with_ports.collect(),
            methods: self.methods.iter().map(|it| it.to_uppercase()).collect(),
            paths: self.paths.clone(),
            private: self.private,
            approve: self.approve,
            effects: Effects {
                safe: self.safe,
                idempotency: self.idempotency.clone(),
                unknown: self.unknown,
            },
        })
    }

    /// Expands an entry to one entry per port in `ports`, unless the entry has its own port.
    fn with_ports(&self, entry: HostEntry) -> Vec<HostEntry> {
        if entry.port.is_some() || self.ports.is_empty() {
            return vec![entry];
        }
        let ports = self.ports.iter().map(|port| HostEntry {
            port: Some(*port),
            ..entry.clone()
        });
        ports.collect()
    }
}

impl SecretTable {
    fn secret(&self, name: &str) -> Result<SecretConfig, NetError> {
        let table = || format!("[secrets.{name}]");
        check_name(name, |_| false)
            .filter(|name| !name.as_bytes()[0].is_ascii_digit())
            .ok_or_else(|| NetError::SecretName {
                name: name.to_owned(),
            })?;
        let source = match (&self.from_env, &self.from_file, &self.value) {
            (Some(variable), None, None) => SecretSource::Env(variable.clone()),
            (None, Some(path), None) => SecretSource::File(path.clone()),
            (None, None, Some(value)) => SecretSource::Value(value.clone()),
            _ => return Err(NetError::SecretSource { table: table() }),
        };
        // The error about a missing variable or file would quote the password.
        let url_key = match &source {
            SecretSource::Env(name) if name.contains("://") => Some("from-env"),
            SecretSource::File(path) if path.to_string_lossy().contains("://") => Some("from-file"),
            _ => None,
        };
        if let Some(key) = url_key {
            return Err(NetError::SecretAsSource {
                table: table(),
                key,
            });
        }
        if self.login
            && let Some(key) = first_set([
                ("hosts", !self.hosts.is_empty()),
                ("in", !self.places.is_empty()),
                ("sign", self.sign.is_some()),
                ("key-id", self.key_id.is_some()),
            ])
        {
            return Err(NetError::HttpKeyWithLogin {
                table: table(),
                key,
            });
        }
        let is_hmac_key = self.sign == Some(Signature::Hmac);
        if is_hmac_key
            && !(self.hosts.is_empty() && self.places.is_empty() && self.key_id.is_none())
        {
            return Err(NetError::HttpKeyWithHmac { table: table() });
        }
        let hosts =
            if self.login || is_hmac_key || (self.is_for_mcp_server && self.hosts.is_empty()) {
                Vec::new()
            } else if self.hosts.is_empty() {
                return Err(NetError::SecretWithoutHosts { table: table() });
            } else {
                hosts(&table(), &self.hosts)?
            };
        if hosts.iter().any(|entry| entry.is_tcp) {
            return Err(NetError::SecretForTcp { table: table() });
        }
        if hosts.iter().any(|entry| entry.hosts == Hosts::Public) {
            return Err(NetError::SecretForAll { table: table() });
        }
        let aws4_key_id = match (self.sign, &self.key_id) {
            (Some(Signature::Aws4), Some(key_id)) => Some(key_id.clone()),
            (None | Some(Signature::Hmac), None) => None,
            _ => return Err(NetError::SignNeeds { table: table() }),
        };
        Ok(SecretConfig {
            name: name.to_owned(),
            source,
            hosts,
            places: self.places.clone(),
            aws4_key_id,
            is_hmac_key,
            is_login: self.login,
        })
    }
}

/// Validates all secret tables and converts them.
pub(in crate::config) fn secrets(
    tables: &BTreeMap<String, SecretTable>,
) -> Result<Vec<SecretConfig>, NetError> {
    for (name, table) in tables {
        let key_id = table.key_id.as_ref();
        if key_id.is_some_and(|it| !tables.contains_key(it)) {
            // The error omits the value, which may be the access key id itself.
            return Err(NetError::KeyId {
                table: format!("[secrets.{name}]"),
            });
        }
        let is_namesake = |(other_name, other): (&String, &SecretTable)| {
            other.login && other_name != name && other_name.eq_ignore_ascii_case(name)
        };
        if table.login && (name.len() > LOGIN_NAME_BYTES_MAX || tables.iter().any(is_namesake)) {
            return Err(NetError::LoginName {
                table: format!("[secrets.{name}]"),
            });
        }
    }
    let secrets = tables.iter().map(|(name, table)| table.secret(name));
    secrets.collect()
}

/// Whether a path has the wildcards or parameters of globs, routers or regular expressions, or is a list of paths.
fn is_pattern(path: &str) -> bool {
    path.contains(['*', '{', '<', '[', '|', '\\'])
        || ["/:", "/(", ".+", "/..", ",/", ", /"]
            .iter()
            .any(|part| path.contains(part))
        || path.ends_with(['$', ' '])
        // OData has literal segments such as `$batch`.
        || path.split('/').any(|part| part.starts_with('$') && part.to_lowercase().ends_with("id"))
}

/// The first key that a table sets.
fn first_set(keys: [(&'static str, bool); 4]) -> Option<&'static str> {
    keys.into_iter()
        .find_map(|(key, is_set)| is_set.then_some(key))
}

fn hosts(table: &str, texts: &[String]) -> Result<Vec<HostEntry>, NetError> {
    if texts.is_empty() {
        return Err(NetError::NoHosts {
            table: table.to_owned(),
        });
    }
    HostEntry::list(texts).map_err(|source| NetError::Host {
        place: format!("`hosts` of {table}"),
        source,
    })
}

fn check_name(name: &str, also: impl Fn(u8) -> bool) -> Option<&str> {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || also(byte);
    let is_good = (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(fits);
    is_good.then_some(name)
}
