//! The validated configuration of one MCP server.

use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::error::ServerProblem;
use super::oauth::OAuthSettings;
use super::pattern::{ToolPattern, glob_matches};
use super::spelling::resembles_tool;
use super::variables::Template;
use crate::caller::{Owner, Role};
use crate::util::wildcard;

const QUOTED_NAME_BYTES_MAX: usize = 128;

/// An MCP server whose tools code may call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerConfig {
    /// The name in code and in patterns. It consists of ASCII letters, digits, `_` and `-`.
    pub name: String,
    /// How to reach the server.
    pub transport: ServerTransport,
    /// Which callers share a process or connection.
    pub sharing: ServerSharing,
    /// The roles that may use the server, or `None` for all.
    pub roles: Option<Vec<Role>>,
    /// The owners that may use the server, or `None` for all.
    pub owners: Option<Vec<Owner>>,
    /// Globs for the tools to offer, or `None` for all.
    pub include_tools: Option<Vec<String>>,
    /// Globs for the tools to hide. They override `include_tools`.
    pub exclude_tools: Vec<String>,
    /// Overrides the default time limit for starting the server.
    pub start_timeout: Option<Duration>,
    /// Overrides the default time limit for a call.
    pub call_timeout: Option<Duration>,
    /// Maximum concurrent calls of each process or connection.
    pub concurrency: Option<NonZeroU16>,
}

/// How to reach an MCP server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerTransport {
    /// A child process that speaks MCP on its standard input and output.
    Stdio(StdioServer),
    /// Streamable HTTP, or HTTP+SSE.
    Http(HttpServer),
}

/// The command line of a stdio server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StdioServer {
    /// The program: a path, or a name to look up in `PATH`.
    pub command: String,
    /// The arguments.
    pub args: Vec<Template>,
    /// Environment variables. A later entry overrides an earlier one.
    pub env: Vec<(String, Template)>,
    /// The working directory, or `None` for the node's.
    pub cwd: Option<PathBuf>,
    /// Whether the working directory is the private directory instead.
    pub is_cwd_private: bool,
    /// The directories that the server gets as MCP roots.
    pub roots: Vec<Template>,
}

impl StdioServer {
    /// These settings with `${privateDirectory}` filled in.
    #[must_use]
    pub fn with_private_directory(mut self, path: &Path) -> Self {
        let values = self.env.iter_mut().map(|(_, value)| value);
        for template in self.args.iter_mut().chain(values).chain(&mut self.roots) {
            template.set_private_directory(&path.to_string_lossy());
        }
        if self.is_cwd_private {
            self.cwd = Some(path.to_owned());
        }
        self
    }
}

/// The address of an HTTP server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpServer {
    /// The MCP endpoint. It may contain credentials.
    pub url: Template,
    /// Headers for every request.
    pub headers: Vec<(String, Template)>,
    /// Whether HTTP+SSE is tried before streamable HTTP.
    pub prefers_sse: bool,
    /// `None` if OAuth is disabled, or `headers` has the credentials.
    pub oauth: Option<Arc<OAuthSettings>>,
}

/// Which callers share a server's process or connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerSharing {
    /// All callers on a node share one.
    Shared,
    /// Each owner has its own.
    PerOwner,
    /// Each session has its own.
    PerSession,
}

impl ServerSharing {
    /// The name in status reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Shared => "shared",
            Self::PerOwner => "owner",
            Self::PerSession => "session",
        }
    }
}

impl ServerTransport {
    /// The name in status reports.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Stdio(_) => "stdio",
            Self::Http(http) if http.prefers_sse => "sse",
            Self::Http(_) => "http",
        }
    }
}

impl ServerConfig {
    /// Whether a caller passes both `roles` and `owners`. A role includes the roles below it.
    pub fn allows(&self, owner: &Owner, role: Role) -> bool {
        let roles = self.roles.as_ref();
        let owners = self.owners.as_ref();
        roles.is_none_or(|roles| roles.iter().any(|needed| role >= *needed))
            && owners.is_none_or(|owners| owners.contains(&owner.account()))
    }

    /// Whether a tool passes the include and exclude lists.
    pub fn offers(&self, tool: &str) -> bool {
        let any_matches = |globs: &[String]| globs.iter().any(|glob| glob_matches(glob, tool));
        self.include_tools.as_deref().is_none_or(any_matches) && !any_matches(&self.exclude_tools)
    }

    /// Checks `approve` and the exclude list against the names of all tools that the server lists. A pattern may match
    /// none, because a server can add tools later.
    ///
    /// # Errors
    /// Such a pattern resembles a tool that code could call freely.
    pub fn check_restrictions(
        &self,
        approve: &[ToolPattern],
        tools: &[String],
    ) -> Result<(), ServerProblem> {
        let approved = approve
            .iter()
            .filter(|pattern| pattern.matches_server(&self.name));
        let approved = approved.map(|pattern| ("approve", pattern.tool_glob()));
        let excluded = self
            .exclude_tools
            .iter()
            .map(|glob| ("exclude-tools", glob.as_str()));
        let is_free = |tool: &str| {
            self.offers(tool)
                && !approve
                    .iter()
                    .any(|pattern| pattern.matches(&self.name, tool))
        };
        for (key, glob) in approved.chain(excluded) {
            if !tools.iter().any(|tool| glob_matches(glob, tool))
                && let Some(tool) = tools
                    .iter()
                    .find(|tool| is_free(tool) && resembles_tool(glob, &self.name, tool))
            {
                return Err(ServerProblem::MisspelledTool {
                    key,
                    pattern: glob.to_owned(),
                    tool: crate::util::shorten::ellipsize_bytes(tool, QUOTED_NAME_BYTES_MAX),
                });
            }
        }
        Ok(())
    }

    /// A warning for each pattern of `approve` that is for this server alone, and guards none of the tools that it lists.
    pub fn approval_warnings(&self, approve: &[ToolPattern], tools: &[String]) -> Vec<String> {
        let is_unused = |pattern: &&ToolPattern| {
            pattern.names_server(&self.name)
                && !tools.iter().any(|tool| pattern.matches(&self.name, tool))
        };
        let warning = |pattern: &ToolPattern| {
            format!(
                "`approve` in [tools] has the pattern \"{pattern}\", which matches none of the server's tools, so no \
                 call waits for it: correct it, unless the server will add such a tool"
            )
        };
        approve.iter().filter(is_unused).map(warning).collect()
    }

    /// Whether a tool passes the include list as it is spelled.
    pub fn includes_exactly(&self, tool: &str) -> bool {
        let globs = self.include_tools.as_deref();
        globs.is_none_or(|globs| globs.iter().any(|glob| wildcard::matches(glob, tool)))
    }

    /// The OAuth settings, if the server may use OAuth.
    pub fn oauth(&self) -> Option<&Arc<OAuthSettings>> {
        match &self.transport {
            ServerTransport::Stdio(_) => None,
            ServerTransport::Http(http) => http.oauth.as_ref(),
        }
    }

    /// The names of the secrets that the server receives.
    pub fn secret_names(&self) -> Vec<&str> {
        self.templates().flat_map(Template::secret_names).collect()
    }

    /// Whether any setting uses `${privateDirectory}`.
    pub fn uses_private_directory(&self) -> bool {
        matches!(&self.transport, ServerTransport::Stdio(stdio) if stdio.is_cwd_private)
            || self.templates().any(Template::uses_private_directory)
    }

    fn templates(&self) -> impl Iterator<Item = &Template> {
        let (unnamed, named, roots) = match &self.transport {
            ServerTransport::Stdio(stdio) => (&stdio.args[..], &stdio.env, &stdio.roots[..]),
            ServerTransport::Http(http) => {
                (std::slice::from_ref(&http.url), &http.headers, &[][..])
            }
        };
        unnamed
            .iter()
            .chain(named.iter().map(|(_, value)| value))
            .chain(roots)
    }
}
