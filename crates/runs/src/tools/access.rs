//! The tools that one caller or run may use: resolves their names, lists them and searches them.

use std::sync::Arc;
use std::time::Duration;

use base::erased::{self, spawn_blocking};
use common::caller::{Owner, Role};
use common::config::{ServerConfig, ToolPattern, ToolsConfig};
use egress::{Failure, FailureCode};
use futures::future::join_all;
use mcp_client::index::{self, Checks, IndexedTool, ToolIndex, names};
use mcp_client::{McpServers, ToolCaller};
use tracing::Instrument as _;

use super::{SEARCH_LIMIT_MAX, ToolMatch, ToolMatches, Tools, outcome};

/// Maximum number of matches that a search names without their signatures.
const OTHER_NAMES_MAX: usize = 200;
use crate::client_tools::{CallTarget, ClientChannel, ClientTools};

/// How long a list of all tools waits for a server. It is shorter than a run's default timeout.
const LIST_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of servers that an error message lists.
const LISTED_SERVERS_MAX: usize = 20;

/// A view of the node's tools, narrowed by the servers' rules and by `allow_tools`.
#[derive(Clone)]
pub(super) struct ToolAccess {
    tools: Tools,
    pub caller: ToolCaller,
    /// Set if the request declares tools. The allowlists do not apply to those, because their calls reach only the caller.
    pub client: Option<Arc<ClientChannel>>,
    /// A tool must match a pattern in every list.
    allowlists: Vec<Vec<ToolPattern>>,
}

/// A name that refers to a configured server and that the caller may use. The tool may not exist.
#[derive(Clone, Copy)]
pub(super) struct ToolName<'a> {
    /// The configured name.
    pub server: &'a str,
    /// The name as the code wrote it.
    pub tool: &'a str,
}

/// A tool that the request has declared.
pub(super) struct DeclaredTool {
    pub target: CallTarget,
    pub needs_approval: bool,
    pub checks: Checks,
}

/// The tools of several servers.
#[derive(Default)]
pub struct Listing {
    pub tools: Vec<Arc<IndexedTool>>,
    /// Why servers are missing.
    pub warnings: Vec<String>,
}

/// Parses `allow_tools` lists. A malformed entry allows nothing.
pub fn parse_allowlists(lists: Vec<Vec<String>>) -> Vec<Vec<ToolPattern>> {
    let parse = |list: Vec<String>| {
        list.iter()
            .filter_map(|entry| ToolPattern::parse(entry))
            .collect()
    };
    lists.into_iter().map(parse).collect()
}

/// The servers that admit a caller and that every allowlist mentions.
pub fn usable_servers<'a>(
    config: &'a ToolsConfig,
    owner: &'a Owner,
    role: Role,
    allowlists: &'a [Vec<ToolPattern>],
) -> impl Iterator<Item = &'a Arc<ServerConfig>> {
    config.servers.iter().filter(move |server| {
        server.allows(owner, role)
            && allowlists.iter().all(|list| {
                list.iter()
                    .any(|pattern| pattern.matches_server(&server.name))
            })
    })
}

impl ToolAccess {
    pub fn new(tools: Tools, caller: ToolCaller, allowlists: Vec<Vec<String>>) -> Self {
        Self {
            tools,
            caller,
            client: None,
            allowlists: parse_allowlists(allowlists),
        }
    }

    pub fn servers(&self) -> &McpServers {
        &self.tools.servers
    }

    pub fn config(&self) -> &ToolsConfig {
        self.tools.servers.config()
    }

    fn client_tools(&self) -> Option<Arc<ClientTools>> {
        self.client.as_ref()?.tools()
    }

    /// Finds a tool of the client. Its name has no dot, so it never matches a server's tool.
    pub fn declared(&self, name: &str) -> Option<DeclaredTool> {
        let tools = self.client_tools()?;
        let tool = tools.get(name)?;
        let needs_approval = tools.needs_approval(name, self.config());
        // A person must not be asked about arguments that do not match the tool's signature.
        let checks = if tools.has_own_validator(&tool.name) && !needs_approval {
            Checks::Spelling
        } else {
            Checks::Schema
        };
        Some(DeclaredTool {
            target: CallTarget {
                tool: tool.name.clone(),
                is_safe: tool.safe && !needs_approval,
            },
            needs_approval,
            checks,
        })
    }

    fn is_listed(&self, matches: impl Fn(&ToolPattern) -> bool) -> bool {
        self.allowlists.iter().all(|list| list.iter().any(&matches))
    }

    /// The servers of which the caller may use at least some tools.
    pub fn server_names(&self) -> impl Iterator<Item = &str> {
        let caller = &self.caller;
        usable_servers(self.config(), &caller.owner, caller.role, &self.allowlists)
            .map(|server| server.name.as_str())
    }

    /// Checks a name against the configuration and the allowlists, without contacting a server.
    pub fn resolve<'a>(&'a self, name: &'a str) -> Result<ToolName<'a>, Failure> {
        let (server, tool) = name.split_once('.').unwrap_or((name, ""));
        let mut servers = self.config().servers.iter();
        let Some(config) = servers.find(|it| names::is_same(&it.name, server)) else {
            return Err(self.unknown_server(server));
        };
        let server = config.name.as_str();
        let denied = |message| Err(Failure::new(FailureCode::ToolDenied, message));
        if !config.allows(&self.caller.owner, self.caller.role) {
            return denied(format!(
                "the MCP server {server:?} is not available to this caller; an operator can change its `roles` or `owners`"
            ));
        }
        if !self.is_listed(|it| it.matches(server, tool)) {
            return denied(format!(
                "{name} is not allowed: `allow_tools` of the request and of its session must include it. With \
                 `allow_net`, only the tools in `allow_tools` are allowed. A stdio client's task can use only the servers \
                 that this node configures as that client did"
            ));
        }
        Ok(ToolName { server, tool })
    }

    fn unknown_server(&self, server: &str) -> Failure {
        let known: Vec<_> = self.server_names().take(LISTED_SERVERS_MAX).collect();
        let advice = match names::nearest(server, self.server_names(), |it| it) {
            Some(nearest) => format!("did you mean tools{}?", names::accessor(nearest)),
            None if known.is_empty() => "this run may use none".to_owned(),
            None => format!("the servers are {}", known.join(", ")),
        };
        let message = format!("there is no MCP server {server:?}; {advice}");
        Failure::new(FailureCode::ToolNotFound, message)
    }

    /// Finds a tool without waiting, which is possible only once its server has listed its tools.
    pub fn known_tool(&self, name: ToolName<'_>) -> Option<Arc<IndexedTool>> {
        let index = self.tools.indexes.latest(&self.caller.owner, name.server)?;
        index.get(name.tool).cloned()
    }

    /// Whether a call of a server's tool may be repeated.
    pub fn is_safe(&self, tool: &IndexedTool) -> bool {
        let config = self.config();
        let is_mistaken =
            tool.is_ambiguous() && config.safe_list_lacks_spelling(tool.server(), tool.name());
        !is_mistaken && config.is_safe(tool.server(), tool.name(), tool.has_read_only_hint())
    }

    fn allows(&self, tool: &IndexedTool) -> bool {
        if tool.is_ambiguous() {
            self.is_listed(|pattern| pattern.matches_exactly(tool.server(), tool.name()))
        } else {
            self.is_listed(|pattern| pattern.matches(tool.server(), tool.name()))
        }
    }

    async fn index(&self, server: &str) -> Result<Arc<ToolIndex>, mcp_client::Error> {
        let catalog = Box::pin(self.servers().catalog(&self.caller, server)).await?;
        Ok(self.tools.indexes.of(&self.caller.owner, server, &catalog))
    }

    fn allowed_tools(&self, index: &ToolIndex) -> Vec<Arc<IndexedTool>> {
        index
            .tools()
            .iter()
            .filter(|tool| self.allows(tool))
            .cloned()
            .collect()
    }

    /// Finds a tool, and starts its server if necessary.
    pub async fn find(&self, name: &str) -> Result<Arc<IndexedTool>, Failure> {
        if let Some(declared) = self.client_tools()
            && let Some(tool) = declared.index().get(name)
        {
            return Ok(Arc::clone(tool));
        }
        if !name.contains('.') {
            return Err(unknown_tool(name, name, self.list(None).await.tools).await);
        }
        let resolved = self.resolve(name)?;
        let index = self
            .index(resolved.server)
            .await
            .map_err(outcome::failure)?;
        match index.get(resolved.tool) {
            Some(tool) if self.allows(tool) => Ok(Arc::clone(tool)),
            Some(_) => Err(Failure::new(
                FailureCode::ToolDenied,
                format!(
                    "{name} is not allowed: `allow_tools` must spell it exactly, because the server has another tool \
                     whose name differs only in hyphens and underscores"
                ),
            )),
            None => Err(unknown_tool(name, resolved.tool, self.allowed_tools(&index)).await),
        }
    }

    /// Lists the allowed tools of one server or of all, and starts the servers that are not running.
    pub async fn list(&self, only: Option<&str>) -> Listing {
        let list_server = |server: &str| {
            let (access, name, server) = (self.clone(), server.to_owned(), server.to_owned());
            // A slow server keeps starting after the timeout, until its own start timeout ends this task.
            let task = erased::spawn(async move { access.index(&name).await }.in_current_span());
            async move {
                match tokio::time::timeout(LIST_TIMEOUT, task).await {
                    Ok(Ok(index)) => index.map_err(|error| error.to_string()),
                    _ => Err(format!(
                        "MCP server {server:?} has not listed its tools yet; try again shortly"
                    )),
                }
            }
        };
        let mut pending = Vec::new();
        for server in self.server_names() {
            if only.is_none_or(|only| only == server) {
                pending.push(list_server(server));
            }
        }
        let mut listing = Listing::default();
        if only.is_none()
            && let Some(declared) = self.client_tools()
        {
            listing.tools.extend_from_slice(declared.index().tools());
        }
        for listed in join_all(pending).await {
            match listed {
                Ok(index) => listing.tools.extend(self.allowed_tools(&index)),
                Err(warning) => listing.warnings.push(warning),
            }
        }
        listing
    }

    /// Returns the signatures of the best matches.
    pub async fn search(&self, query: &str, limit: usize) -> ToolMatches {
        let Listing { tools, warnings } = self.list(None).await;
        let query = query.to_owned();
        // The first search splits every description into words.
        let ranked = spawn_blocking(move || {
            let ranked = index::search(&tools, &query);
            let (best, others) = ranked.split_at(limit.min(SEARCH_LIMIT_MAX).min(ranked.len()));
            let matches = best.iter().map(|tool| ToolMatch {
                name: tool.full_name(),
                signature: tool.signature(),
            });
            let others = others.iter().take(OTHER_NAMES_MAX);
            ToolMatches {
                tools: matches.collect(),
                total: ranked.len(),
                warnings: Vec::new(),
                listing: IndexedTool::listing(best),
                other_names: others.map(|tool| tool.full_name()).collect(),
            }
        });
        ToolMatches {
            warnings,
            ..ranked.await.unwrap_or_default()
        }
    }
}

/// Reports that `name` does not exist, and suggests the candidate that is nearest to `tool` in spelling or else in words.
async fn unknown_tool(name: &str, tool: &str, candidates: Vec<Arc<IndexedTool>>) -> Failure {
    let tool = tool.to_owned();
    let has_client_tools = candidates
        .iter()
        .any(|candidate| candidate.server().is_empty());
    let nearest = spawn_blocking(move || {
        let by_spelling = names::nearest(&tool, candidates.iter().map(Arc::as_ref), |it| it.name());
        let nearest = by_spelling.or_else(|| index::search(&candidates, &tool).first().copied());
        nearest.map(IndexedTool::expression)
    });
    let advice = match nearest.await.unwrap_or_default() {
        Some(nearest) => format!("did you mean {nearest}?"),
        None if has_client_tools => "ALL_TOOLS lists the tools of this run".to_owned(),
        None => {
            "call tools as tools.SERVER.TOOL(), and find them with searchTools(query)".to_owned()
        }
    };
    Failure::new(
        FailureCode::ToolNotFound,
        format!("there is no tool {name:?}; {advice}"),
    )
}
