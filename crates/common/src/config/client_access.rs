//! The access that one process's settings give to code, in a form that another process can apply.
//!
//! Stdio clients of one data directory share a node, but each has its own flags.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::net::tables::NetTable;
use super::node_settings::{NodeSettings, canonical_path};
use super::{Config, Error, Mount, PackagesConfig, Settings};

/// What the code of one stdio client may reach. Tasks store the serialized form, which holds no credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientAccess {
    /// The mounts, with absolute paths.
    pub mounts: Vec<Mount>,
    allow_net: Vec<String>,
    net: BTreeMap<String, NetTable>,
    allow_packages: Vec<String>,
    npm_registry: Option<String>,
    npm_hosts: Vec<String>,
    /// The settings that only a whole node can have.
    pub node_settings: NodeSettings,
    /// Set in tasks of release 0.7.0 and earlier whose client got this access from the process that ran the node.
    is_inherited: bool,
    /// Tells a node of release 0.7.0 not to give its own access to a client that has none.
    is_declined: bool,
}

impl ClientAccess {
    pub(super) fn new(settings: &Settings, config: &Config) -> Self {
        let mounts = config.run.workspace.mounts.iter().map(|mount| Mount {
            directory: canonical_path(&mount.directory).into(),
            ..mount.clone()
        });
        let mut access = Self {
            mounts: mounts.collect(),
            allow_net: settings.allow_net.clone().unwrap_or_default(),
            net: settings.net.clone().unwrap_or_default(),
            node_settings: NodeSettings::of(config),
            ..Self::default()
        };
        access
            .mounts
            .sort_by(|left, right| left.name.cmp(&right.name));
        access.allow_net.sort();
        if let Some(packages) = &config.packages {
            access.allow_packages.clone_from(&packages.allowed);
            access.allow_packages.sort();
            access.npm_registry = packages.registry.as_ref().map(ToString::to_string);
            access.npm_hosts = settings.npm_hosts.clone().unwrap_or_default();
        }
        access
    }

    /// The form that a client sends to another process's node.
    #[must_use]
    pub fn for_handshake(&self) -> Self {
        Self {
            is_declined: self.is_empty(),
            ..self.clone()
        }
    }

    /// Whether no setting grants access or requires approval.
    pub fn is_empty(&self) -> bool {
        let empty = Self {
            is_declined: self.is_declined,
            ..Self::default()
        };
        *self == empty
    }

    /// Whether `fetch` may reach any host.
    pub fn allows_hosts(&self) -> bool {
        !self.allow_net.is_empty() || !self.net.is_empty()
    }

    /// Whether the mounts or hosts let code cause external effects.
    pub fn may_call_out(&self) -> bool {
        self.allows_hosts() || self.mounts.iter().any(|mount| mount.is_writable)
    }

    /// The part that belongs in an idempotency digest: the same code is another request if `/mnt` is another
    /// directory. Inherited mounts can change between a request and its retry, so they do not count.
    pub fn idempotency_part(&self) -> Vec<u8> {
        if self.is_inherited || self.mounts.is_empty() {
            return Vec::new();
        }
        serde_json::to_vec(&self.mounts).expect("the paths are UTF-8")
    }
}

impl Config {
    /// This node's configuration with a client's mounts, hosts and packages, and without the MCP servers and shell
    /// commands that the client has not configured in the same way.
    ///
    /// # Errors
    /// The client is of a later release, and uses a syntax that this one does not know.
    pub fn for_client(&self, access: &ClientAccess) -> Result<Self, Error> {
        let settings = Settings {
            allow_net: Some(access.allow_net.clone()),
            net: Some(access.net.clone()),
            allow_packages: Some(access.allow_packages.clone()),
            npm_registry: access.npm_registry.clone(),
            npm_hosts: Some(access.npm_hosts.clone()),
            ..Settings::default()
        };
        let is_shared = |name: &str| {
            access
                .node_settings
                .shares(&self.client_access.node_settings, name)
        };
        let mut config = self.clone();
        config.run.workspace.mounts.clone_from(&access.mounts);
        config.net.rules = super::net::rules(&settings)?;
        if access.is_empty() {
            config.net.secrets.clear();
        }
        config.packages = PackagesConfig::for_client(
            &settings,
            self.packages.as_ref(),
            is_shared(NodeSettings::NPMRC),
        )?;
        config
            .tools
            .servers
            .retain(|server| is_shared(&NodeSettings::server(&server.name)));
        config
            .commands
            .take_if(|_| !is_shared(NodeSettings::COMMANDS));
        Ok(config)
    }
}

#[cfg(test)]
#[path = "client_access_test.rs"]
mod tests;
