//! Settings for the network access of user code.

pub(super) mod effects;
pub(super) mod error;
pub(super) mod host_error;
pub(super) mod hosts;
pub(super) mod network;
pub(super) mod secret;
pub(super) mod tables;

use std::path::PathBuf;
use std::time::Duration;

use self::error::NetError;
use self::hosts::HostEntry;
use super::range::{Range, number};
use super::{Error, SecretConfig, Settings};

/// The rules, secrets and limits for the network access of user code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetConfig {
    /// The allow rules: the file's tables sorted by name, then the entries of `--allow-net`.
    pub rules: Vec<NetRule>,
    /// Secrets that code can use in requests but cannot read.
    pub secrets: Vec<SecretConfig>,
    /// A PEM file of certificates to trust in addition to the system's roots.
    pub ca_file: Option<PathBuf>,
    /// Limits on outbound calls.
    pub limits: NetLimits,
}

/// Limits on outbound calls. The defaults suit typical API use; large downloads need higher values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetLimits {
    /// Maximum concurrent calls of one run.
    pub run_calls_max: usize,
    /// Maximum concurrent calls across all runs on this node.
    pub calls_max: usize,
    /// Maximum total bytes that one run may send.
    pub bytes_sent_max: u64,
    /// Maximum total bytes that one run may receive, after decompression.
    pub bytes_received_max: u64,
    /// Maximum redirects per request.
    pub redirects_max: u32,
    /// Maximum size of a response's headers.
    pub header_bytes_max: usize,
    /// Maximum time to establish a connection.
    pub connect_timeout: Duration,
    /// How long a TCP connection is kept between runs; zero closes it with its run.
    pub tcp_idle: Duration,
    /// Maximum size of the call journal stored with a run; 0 disables the journal.
    pub replies_kept_bytes_max: usize,
}

/// A rule that allows outbound requests. Requests that match no rule are denied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetRule {
    /// The rule's label in metrics.
    pub name: String,
    /// The allowed hosts.
    pub hosts: Vec<HostEntry>,
    /// The allowed methods, in upper case. An empty list allows all.
    pub methods: Vec<String>,
    /// The allowed path prefixes. An empty list allows all.
    pub paths: Vec<String>,
    /// Whether the listed host names may resolve to non-public addresses.
    pub private: bool,
    /// How to treat requests that may have side effects.
    pub effects: super::Effects,
    /// Whether each request needs a person's approval. This overrides `effects` and all other matching rules.
    pub approve: bool,
}

impl NetRule {
    /// The rule for one entry of `--allow-net`.
    pub fn of(entry: HostEntry) -> Self {
        Self {
            name: entry.to_string(),
            hosts: vec![entry],
            methods: Vec::new(),
            paths: Vec::new(),
            private: false,
            approve: false,
            effects: super::Effects::default(),
        }
    }
}

impl Default for NetLimits {
    fn default() -> Self {
        Self {
            run_calls_max: 64,
            calls_max: 4096,
            bytes_sent_max: 256 << 20,
            bytes_received_max: 1 << 30,
            redirects_max: 20,
            header_bytes_max: 64 << 10,
            connect_timeout: Duration::from_secs(10),
            tcp_idle: Duration::from_secs(300),
            replies_kept_bytes_max: 16 << 20,
        }
    }
}

impl NetConfig {
    /// Applies the defaults and validates the settings.
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        let secrets = settings.secrets.as_ref().map(tables::secrets);
        Ok(Self {
            rules: rules(settings)?,
            secrets: secrets.transpose()?.unwrap_or_default(),
            ca_file: settings.net_ca.clone(),
            limits: NetLimits::new(settings)?,
        })
    }
}

impl NetLimits {
    fn new(settings: &Settings) -> Result<Self, Error> {
        let builtin = Self::default();
        let run_calls_max = settings.net_run_calls_max.unwrap_or(builtin.run_calls_max);
        Range("net-run-calls-max", 1, 1024, "calls").check(number(run_calls_max))?;
        let calls_max = settings.net_calls_max.unwrap_or(builtin.calls_max);
        Range("net-calls-max", 1, 65_536, "calls").check(number(calls_max))?;
        let sent_mb = settings.net_sent_mb.unwrap_or(builtin.bytes_sent_max >> 20);
        Range("net-sent-mb", 0, 1 << 20, "MiB").check(sent_mb)?;
        let received_mb = settings.net_received_mb;
        let received_mb = received_mb.unwrap_or(builtin.bytes_received_max >> 20);
        Range("net-received-mb", 1, 1 << 20, "MiB").check(received_mb)?;
        let redirects_max = settings.net_redirects_max.unwrap_or(builtin.redirects_max);
        // The Fetch standard allows at most 20 redirects, and the worker enforces that too.
        Range("net-redirects-max", 0, 20, "redirects").check(redirects_max.into())?;
        let header_kb = settings.net_header_kb;
        let header_kb = header_kb.unwrap_or(number(builtin.header_bytes_max) >> 10);
        Range("net-header-kb", 8, 1024, "KiB").check(header_kb)?;
        let connect_secs = settings.net_connect_secs;
        let connect_secs = connect_secs.unwrap_or(builtin.connect_timeout.as_secs());
        Range("net-connect-secs", 1, 300, "seconds").check(connect_secs)?;
        let idle_secs = settings.tcp_idle_secs;
        let idle_secs = idle_secs.unwrap_or(builtin.tcp_idle.as_secs());
        Range("tcp-idle-secs", 0, 86_400, "seconds").check(idle_secs)?;
        let kept_mb = settings.replies_kept_mb;
        let kept_mb = kept_mb.unwrap_or(number(builtin.replies_kept_bytes_max) >> 20);
        Range("replies-kept-mb", 0, 1024, "MiB").check(kept_mb)?;
        let bytes =
            |count: u64| usize::try_from(count).expect("the range check ensures that it fits");
        Ok(Self {
            run_calls_max,
            calls_max,
            bytes_sent_max: sent_mb << 20,
            bytes_received_max: received_mb << 20,
            redirects_max,
            header_bytes_max: bytes(header_kb << 10),
            connect_timeout: Duration::from_secs(connect_secs),
            tcp_idle: Duration::from_secs(idle_secs),
            replies_kept_bytes_max: bytes(kept_mb << 20),
        })
    }
}

pub(super) fn rules(settings: &Settings) -> Result<Vec<NetRule>, NetError> {
    let tables = settings.net.iter().flatten();
    let tables = tables.map(|(name, table)| table.rule(name));
    let mut rules = tables.collect::<Result<Vec<_>, _>>()?;
    let listed = settings.allow_net.as_deref().unwrap_or_default();
    let listed = HostEntry::list(listed).map_err(|source| NetError::Host {
        place: "--allow-net".to_owned(),
        source,
    })?;
    rules.extend(listed.into_iter().map(NetRule::of));
    Ok(rules)
}

#[cfg(test)]
mod tests;
