//! Calls from code to the tools of other MCP servers and of its client. `DESIGN.md` follows one call.

mod access;
mod call;
mod directories;
#[doc(hidden)]
pub mod fuzzing;
mod indexes;
mod outcome;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base::erased::boxed;
use cluster::proto::ErasureTarget;
use common::caller::{Caller, Owner};
use mcp_client::{McpServers, ToolCaller};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sessions::{Scope, SessionId, SessionLock};
use worker_protocol::Operation;

use self::access::ToolAccess;
pub use self::access::{parse_allowlists, usable_servers};
use self::call::ToolCalls;
use self::indexes::Indexes;
use crate::client_tools::{ClientChannel, RunClient};
use crate::run::{Error, FeatureProvider, RunFeatures, RunPart, RunScope, ToolAvailability};

/// Default number of matches that a search returns.
pub const SEARCH_LIMIT_DEFAULT: usize = 8;
/// Maximum number of matches that a search returns.
pub const SEARCH_LIMIT_MAX: usize = 50;
const SESSION_KEY_PREFIX: &str = "session ";
const TASK_KEY_PREFIX: &str = "task ";

/// The tools of this node's MCP servers. Cheap to clone.
#[derive(Clone)]
pub struct Tools {
    servers: McpServers,
    indexes: Arc<Indexes>,
    /// Numbers the runs that belong to no session or task.
    runs: Arc<AtomicU64>,
}

/// The tools that match a query.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ToolMatches {
    /// The best matches, best first.
    pub tools: Vec<ToolMatch>,
    /// The number of all matches.
    pub total: usize,
    /// Why some servers could not be searched.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The signatures of `tools` as one text, which declares a repeated type only once.
    #[serde(skip)]
    pub listing: String,
    /// The names of the next best matches after `tools`.
    #[serde(skip)]
    pub other_names: Vec<String>,
}

/// A tool that matches a query.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ToolMatch {
    /// The name, as `server.tool`.
    pub name: String,
    /// The TypeScript signature, with the description as a comment.
    pub signature: String,
}

impl Tools {
    /// Creates the service. Runs get the tools through [`crate::run::RunsParts`].
    pub fn new(servers: McpServers) -> Self {
        Self {
            servers,
            indexes: Arc::default(),
            // A run must not get the private directory of a run from before a restart.
            runs: Arc::new(AtomicU64::new(common::util::clock::now_ms() * 1000)),
        }
    }

    /// Searches the tools that the caller may use. Servers that cannot list their tools are reported as warnings.
    #[boxed]
    pub async fn search(&self, caller: &Caller, query: &str, limit: usize) -> ToolMatches {
        let caller = ToolCaller {
            owner: caller.owner.clone(),
            role: caller.role,
            session: None,
        };
        let access = ToolAccess::new(self.clone(), caller, Vec::new());
        access.search(query, limit).await
    }

    /// Stops the servers that only the erased owner, sessions or tasks use, and deletes their private directories.
    pub async fn erase(&self, target: &ErasureTarget) -> std::io::Result<()> {
        let ids = target
            .session_ids
            .iter()
            .filter_map(|id| id[..].try_into().ok());
        let sessions: Vec<_> = ids.map(|id| key_of_session(&SessionId(id))).collect();
        let is_erased_key = |key: &str| match key.strip_prefix(TASK_KEY_PREFIX) {
            Some(task) => target.covers_task(task),
            None => sessions.iter().any(|session| session == key),
        };
        let is_erased = |owner: &Owner, key: Option<&str>| {
            target.covers_owner(owner.record()) || key.is_some_and(is_erased_key)
        };
        self.servers.erase(&is_erased).await?;
        self.indexes.remove_unused();
        Ok(())
    }

    /// Identifies the runs that share a server with `per = "session"`. A session's name could be reused; its id cannot.
    fn session_key(&self, run: &RunScope<'_>) -> String {
        let session_id = match run.lock.map(SessionLock::scope) {
            Some(Scope::Session(id)) => Some(id),
            _ => run
                .request
                .program
                .as_ref()
                .and_then(|program| program.session_id),
        };
        match (session_id, &run.request.task) {
            (Some(id), _) => key_of_session(&id),
            (_, Some(task)) => format!("{TASK_KEY_PREFIX}{}", task.id),
            _ => format!("run {}", self.runs.fetch_add(1, Ordering::Relaxed)),
        }
    }
}

fn key_of_session(id: &SessionId) -> String {
    format!("{SESSION_KEY_PREFIX}{id}")
}

impl FeatureProvider for Tools {
    fn provide(
        &self,
        run: &RunScope<'_>,
        features: &mut RunFeatures,
    ) -> Result<Option<Arc<dyn RunPart>>, Error> {
        let request = run.request;
        if self.servers.config().servers.is_empty() && request.client_tools.is_none() {
            if !self.servers.config().warnings.is_empty() {
                features.tools = ToolAvailability::ServersSkipped;
            }
            return Ok(None);
        }
        let caller = ToolCaller {
            owner: run.request.owner.clone(),
            role: run.request.role(),
            session: Some(self.session_key(run)),
        };
        let mut lists = run.allowlists().tool_lists();
        if let Some(grant) = run.grant {
            lists.push(
                grant
                    .config
                    .tools
                    .servers
                    .iter()
                    .map(|server| server.name.clone())
                    .collect(),
            );
        }
        let mut access = ToolAccess::new(self.clone(), caller, lists);
        let approve = self.servers.config().approve.iter();
        let mut settings = json!({
            "servers": access.server_names().collect::<Vec<_>>(),
            "exact_numbers": true,
            "approve": approve.map(ToString::to_string).collect::<Vec<_>>(),
        });
        if let Some(declared) = &request.client_tools {
            settings["client"] = json!(declared.names());
            access.client = Some(Arc::new(ClientChannel::new(
                Arc::clone(declared),
                request.principal.clone(),
                request.owner.clone(),
                request.task.is_none(),
            )));
        }
        let channel = access.client.clone();
        let calls = Arc::new(ToolCalls::new(access));
        let client = channel.map(|channel| {
            let validator = Arc::<ToolCalls>::clone(&calls);
            Arc::new(RunClient { channel, validator }) as Arc<dyn RunPart>
        });
        features.tools = ToolAvailability::Offered;
        features.announce("tools", settings);
        features.add_operation(Operation::Tool, calls);
        Ok(client)
    }

    fn may_call_out(&self) -> bool {
        !self.servers.config().servers.is_empty()
    }

    fn pins(&self, session: &SessionId) -> bool {
        self.servers.has_session_server(&key_of_session(session))
    }

    fn capabilities(&self) -> Vec<String> {
        let servers = self.servers.config().servers.iter();
        servers.map(|it| format!("mcp:{}", it.name)).collect()
    }
}
