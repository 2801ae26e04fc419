use std::path::PathBuf;
use std::time::Duration;

use super::hosts::HostEntry;
use super::net_error::NetError;
use super::range::{Range, number};
use super::{Error, SecretConfig, Settings, net_tables};

/// What code may reach, with which secrets, and how much of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetConfig {
    /// What is allowed: the file's tables in the order of their names, then the entries of `--allow-net`.
    pub rules: Vec<NetRule>,
    /// What code may use and never see.
    pub secrets: Vec<SecretConfig>,
    /// Certificates, in PEM, that are trusted beside those of the system.
    pub ca_file: Option<PathBuf>,
    /// How much of it.
    pub limits: NetLimits,
}

/// What calls may cost. The defaults suit what people do with services; who downloads large files raises them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetLimits {
    /// Calls of one run that may be open at once.
    pub run_calls_max: usize,
    /// Calls of all runs of this node that may be open at once.
    pub calls_max: usize,
    /// What the calls of a run may send together.
    pub bytes_sent_max: u64,
    /// What they may receive together, after decompression.
    pub bytes_received_max: u64,
    /// How often a request may be led on.
    pub redirects_max: u32,
    /// The headers of an answer.
    pub header_bytes_max: usize,
    /// How long a connection may take to come about.
    pub connect_timeout: Duration,
    /// What a run was told is kept with it up to here; 0: never.
    pub replies_kept_bytes_max: usize,
}

/// What an operator allows. Nothing that no rule allows is allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetRule {
    /// What metrics call it.
    pub name: String,
    /// The hosts.
    pub hosts: Vec<HostEntry>,
    /// The methods, in upper case; all when there is none.
    pub methods: Vec<String>,
    /// What a path must begin with; anything when there is none.
    pub paths: Vec<String>,
    /// The names among the hosts may have addresses that are not public.
    pub private: bool,
    /// What it says of requests that may change something.
    pub effects: super::Effects,
}

impl NetRule {
    /// That of an entry of `--allow-net`.
    pub fn of(entry: HostEntry) -> Self {
        Self {
            name: entry.to_string(),
            hosts: vec![entry],
            methods: Vec::new(),
            paths: Vec::new(),
            private: false,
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
            replies_kept_bytes_max: 16 << 20,
        }
    }
}

impl NetConfig {
    /// Puts the defaults under what was said, and checks it.
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        let secrets = settings.secrets.as_ref().map(net_tables::secrets);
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
        // The Fetch standard stops there, and so does the code's side.
        Range("net-redirects-max", 0, 20, "redirects").check(redirects_max.into())?;
        let header_kb = settings.net_header_kb;
        let header_kb = header_kb.unwrap_or(number(builtin.header_bytes_max) >> 10);
        Range("net-header-kb", 8, 1024, "KiB").check(header_kb)?;
        let connect_secs = settings.net_connect_secs;
        let connect_secs = connect_secs.unwrap_or(builtin.connect_timeout.as_secs());
        Range("net-connect-secs", 1, 300, "seconds").check(connect_secs)?;
        let kept_mb = settings.replies_kept_mb;
        let kept_mb = kept_mb.unwrap_or(number(builtin.replies_kept_bytes_max) >> 20);
        Range("replies-kept-mb", 0, 1024, "MiB").check(kept_mb)?;
        let bytes = |count: u64| usize::try_from(count).expect("checked to be far smaller");
        Ok(Self {
            run_calls_max,
            calls_max,
            bytes_sent_max: sent_mb << 20,
            bytes_received_max: received_mb << 20,
            redirects_max,
            header_bytes_max: bytes(header_kb << 10),
            connect_timeout: Duration::from_secs(connect_secs),
            replies_kept_bytes_max: bytes(kept_mb << 20),
        })
    }
}

fn rules(settings: &Settings) -> Result<Vec<NetRule>, NetError> {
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
#[path = "net_test.rs"]
mod net_test;
