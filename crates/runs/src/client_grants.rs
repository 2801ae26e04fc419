//! Applies the access of stdio clients, which share this node but have their own mounts, hosts and packages.

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use cluster::proto::TaskRecord;
use common::config::{ClientAccess, Config, NodeSettings};
use common::error_code::{CallerError, ErrorCode};
use egress::policy::Policy;

use crate::capability;
use crate::packages::Packages;
use crate::workspace::Workspaces;

/// Maximum number of cached grants. An evicted one is built again, with an empty package cache.
const GRANTS_MAX: usize = 8;
/// The file in the data directory that holds the access of the last HTTP server.
const SERVER_ACCESS_FILE: &str = "server-access.json";

/// This node cannot give a client, or its task, the access that the client's settings define.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GrantError {
    /// The settings are those of a later release.
    #[error("this node cannot apply the client's settings: {reason}")]
    Invalid {
        /// The configuration error.
        reason: String,
    },
    /// A task needs settings that only a whole node can have.
    #[error(
        "the task was created with other settings than this node has, for: {}. Create it again, or start the first \
         client of this data directory with the earlier settings. Clients with different settings each need their own \
         --directory-path",
        settings.join("; ")
    )]
    TaskConflict {
        /// The names of the settings.
        settings: Vec<String>,
    },
}

impl CallerError for GrantError {
    fn code(&self) -> ErrorCode {
        ErrorCode::Forbidden
    }
}

/// The parts of a node that enforce one [`ClientAccess`].
pub struct Grant {
    /// The node's configuration as the client sees it.
    pub config: Arc<Config>,
    pub(crate) policy: Arc<Policy>,
    pub(crate) workspaces: Workspaces,
    packages: Packages,
}

/// Creates the package service for a configuration.
type PackagesFactory = Box<dyn Fn(&Config) -> Packages + Send + Sync>;

/// Builds and caches the grants of a node.
pub struct ClientGrants {
    own: Arc<Grant>,
    new_packages: PackagesFactory,
    /// Oldest first.
    cached: Mutex<VecDeque<(Arc<ClientAccess>, Arc<Grant>)>>,
    /// The access of tasks that an HTTP server created, while a stdio client's process runs the node in its place.
    server_access: Option<Arc<ClientAccess>>,
}

impl ClientGrants {
    /// `workspaces` and `packages` are the node's own.
    pub fn new(
        config: Arc<Config>,
        workspaces: Workspaces,
        packages: Packages,
        new_packages: PackagesFactory,
    ) -> Self {
        let policy = Arc::new(Policy::new(&config.net));
        Self {
            own: Arc::new(Grant {
                config,
                policy,
                workspaces,
                packages,
            }),
            new_packages,
            cached: Mutex::default(),
            server_access: None,
        }
    }

    /// Writes an HTTP server's access to its data directory, or reads it in a stdio process. A server's tasks store
    /// no access, because they follow the operator's changes.
    pub fn sync_server_access(&mut self, directory: &Path) -> io::Result<()> {
        let config = &self.own.config;
        let path = directory.join(SERVER_ACCESS_FILE);
        let stored = match std::fs::read(&path) {
            // A damaged file grants nothing.
            Ok(json) => Some(Arc::new(serde_json::from_slice(&json).unwrap_or_default())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        if config.http.is_off() {
            self.server_access = stored;
        } else if stored.as_ref() != Some(&config.client_access) {
            let json = serde_json::to_vec(&*config.client_access)?;
            // A node must start on a full disk, so that an operator can free space.
            if let Err(error) = std::fs::write(&path, json) {
                tracing::warn!(path = %path.display(), %error, "cannot record this server's access for stdio clients");
            }
        }
        Ok(())
    }

    /// Returns the grant for a client's access.
    ///
    /// # Errors
    /// The access cannot be applied.
    pub fn get(&self, access: &Arc<ClientAccess>) -> Result<Arc<Grant>, GrantError> {
        if *access == self.own.config.client_access {
            return Ok(Arc::clone(&self.own));
        }
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, grant)) = cached.iter().find(|(known, _)| known == access) {
            return Ok(Arc::clone(grant));
        }
        let config = self
            .own
            .config
            .for_client(access)
            .map_err(|error| GrantError::Invalid {
                reason: error.to_string(),
            })?;
        // Clients that differ only in their mounts share one package cache.
        let is_similar = |grant: &&Arc<Grant>| {
            grant.config.packages == config.packages && grant.config.net == config.net
        };
        let similar = cached
            .iter()
            .map(|(_, grant)| grant)
            .chain([&self.own])
            .find(is_similar);
        let packages = similar.map_or_else(
            || (self.new_packages)(&config),
            |grant| grant.packages.clone(),
        );
        let grant = Arc::new(Grant {
            policy: Arc::new(Policy::new(&config.net)),
            workspaces: self
                .own
                .workspaces
                .for_client(&config.run.workspace, packages.clone()),
            config: Arc::new(config),
            packages,
        });
        if cached.len() == GRANTS_MAX {
            cached.pop_front();
        }
        cached.push_back((Arc::clone(access), Arc::clone(&grant)));
        Ok(grant)
    }

    /// Returns the access with which a task runs, given the one that it stores.
    ///
    /// A grant withholds the servers and commands that differ. They matter only if the task is known to need them, so
    /// adding a server to a client's settings does not break its schedules.
    pub(crate) fn access_of_task(
        &self,
        task: &TaskRecord,
        stored: Option<Arc<ClientAccess>>,
    ) -> Result<Option<Arc<ClientAccess>>, GrantError> {
        let Some(access) = stored.or_else(|| self.server_access.clone()) else {
            return Ok(None);
        };
        let is_agent = !task.agent.is_empty();
        let own = &access.node_settings;
        let servers = task
            .requires
            .iter()
            .filter_map(|name| name.strip_prefix(capability::SERVER_PREFIX));
        let servers: Vec<_> = servers.map(NodeSettings::server).collect();
        let mut settings = own.conflicts(&self.own.config.client_access.node_settings);
        settings.retain(|name| match name.as_str() {
            NodeSettings::SANDBOX | NodeSettings::NPMRC => true,
            NodeSettings::APPROVALS => own.has(name),
            NodeSettings::SECRETS => access.allows_hosts(),
            NodeSettings::AGENTS => is_agent,
            NodeSettings::PROJECTS => is_agent || own.has(NodeSettings::COMMANDS),
            NodeSettings::COMMANDS => {
                is_agent
                    || task
                        .requires
                        .iter()
                        .any(|name| name == capability::COMMANDS)
            }
            _ => servers.contains(name),
        });
        if settings.is_empty() {
            Ok(Some(access))
        } else {
            Err(GrantError::TaskConflict { settings })
        }
    }
}
