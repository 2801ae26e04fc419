//! Collects the servers of the configuration file and of the clients' files.

use super::client_file;
use super::entry::{Origin, ServerEntry};
use super::error::{ServerProblem, ToolsError};
use super::pattern::normalize;
use super::server::ServerConfig;
use super::server_table::name_in_code;
use super::variables::Variables;
use crate::config::Settings;

/// The usable servers, and what was wrong with the others.
#[derive(Default)]
pub(super) struct ServerList {
    /// The enabled servers, sorted by name.
    pub servers: Vec<ServerConfig>,
    /// The names of all entries, even disabled and skipped ones.
    pub names: Vec<String>,
    pub warnings: Vec<String>,
    /// The secrets that any entry refers to, even a skipped one.
    pub secret_names: Vec<String>,
}

impl ServerList {
    pub fn read(settings: &Settings, variables: &Variables<'_>) -> Result<Self, ToolsError> {
        let mut list = Self::default();
        for (name, entry) in settings.mcp_server_tables.iter().flatten() {
            let added = list.add(name, entry, Origin::ConfigFile, variables);
            added.map_err(|problem| ToolsError::Server {
                name: name.clone(),
                problem,
            })?;
        }
        for path in settings.mcp_servers.iter().flatten() {
            let file = client_file::read(path)?;
            let variables = Variables {
                workspace: client_file::workspace_of(path),
                input_defaults: &file.input_defaults,
                ..variables.clone()
            };
            for (name, entry) in &file.entries {
                if let Err(problem) = list.add(name, entry, Origin::ClientFile, &variables) {
                    list.warnings.push(format!(
                        "MCP server {name:?} in {} is skipped: {problem}",
                        path.display()
                    ));
                }
            }
        }
        list.servers.sort_by_key(|server| normalize(&server.name));
        Ok(list)
    }

    fn add(
        &mut self,
        name: &str,
        entry: &ServerEntry,
        origin: Origin,
        variables: &Variables<'_>,
    ) -> Result<(), ServerProblem> {
        let secrets = variables.secrets.iter().copied().filter(|secret| {
            entry.mentions_secret(secret) || variables.inputs_mention_secret(secret)
        });
        self.secret_names.extend(secrets.map(str::to_owned));
        self.names.push(name_in_code(name));
        let mut warnings = Vec::new();
        let table = entry.table(origin, &mut warnings)?;
        if table.is_disabled() || (origin == Origin::ClientFile && table.is_this_program()) {
            return Ok(());
        }
        let server = table.validate(name, variables, &mut warnings)?;
        let identifier = normalize(&server.name);
        if self
            .servers
            .iter()
            .any(|other| normalize(&other.name) == identifier)
        {
            return Err(ServerProblem::Duplicate { identifier });
        }
        self.servers.push(server);
        self.warnings.extend(
            warnings
                .iter()
                .map(|warning| format!("MCP server {name:?}: {warning}")),
        );
        Ok(())
    }
}
