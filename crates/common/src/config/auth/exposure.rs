//! Who can use a node that does not require authentication, and the settings that such a node refuses to start with.

use std::net::IpAddr;

use crate::config::Config;

/// A node would offer more than a sandbox to clients that it cannot tell from strangers.
#[derive(Debug, thiserror::Error)]
pub enum ExposureError {
    /// The node listens beyond loopback, and gives code access to something of the operator's.
    #[error(
        "this server has {grant} that code may use and listens on {address} without authentication: set --auth keys \
         to require an API key, or --allow-anonymous to accept the risk"
    )]
    Grant {
        /// What code could use.
        grant: &'static str,
        /// The listening address.
        address: IpAddr,
    },
    /// The container's port is published to other machines.
    #[error(
        "the port is published at {address:?}, which is not a loopback address, without authentication: add the overlay \
         for keys to COMPOSE_FILE (docker-compose.single-auth.yml, or docker-compose.auth.yml for a cluster), or set \
         MCP_V8_PUBLISH=127.0.0.1:8080, or set MCP_V8_ALLOW_ANONYMOUS=true to accept the risk"
    )]
    Published {
        /// The value of `--published-at`.
        address: String,
    },
}

impl Config {
    /// Whether a stranger might be served without credentials, although the operator has not accepted that. A container
    /// engine can relay a stranger's connection from the same address as a local one.
    pub fn is_exposed(&self) -> bool {
        let is_local = self.http.is_off()
            || self.http.bind_host.to_canonical().is_loopback()
            || self.access.is_published_on_loopback();
        !is_local && !self.access.is_on() && !self.access.allow_anonymous
    }

    pub(in crate::config) fn check_exposure(&self) -> Result<(), ExposureError> {
        if !self.is_exposed() {
            return Ok(());
        }
        if let Some(address) = self.access.published_at.clone() {
            return Err(ExposureError::Published { address });
        }
        let (secrets, workspace) = (&self.net.secrets, &self.run.workspace);
        let grants = [
            (
                "database logins",
                secrets.iter().any(|secret| secret.is_login),
            ),
            ("secrets", !secrets.is_empty()),
            ("MCP servers", !self.tools.servers.is_empty()),
            ("shell commands", self.commands.is_some()),
            ("projects", workspace.projects_directory().is_some()),
            ("mounts", !workspace.mounts.is_empty()),
        ];
        match grants.into_iter().find(|(_, is_granted)| *is_granted) {
            Some((grant, _)) => Err(ExposureError::Grant {
                grant,
                address: self.http.bind_host,
            }),
            None => Ok(()),
        }
    }
}
