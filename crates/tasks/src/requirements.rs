//! What a task needs from its node. A *capability* names an optional feature, such as `commands` or `mcp:github`.
//!
//! A task runs only on a node that has the capabilities which it *requires*. Among those nodes, the leader chooses one
//! with the most capabilities that the task *prefers*.

use std::collections::BTreeSet;

use cluster::proto::{CreateTask, TaskRecord, TaskState};
use cluster::state::CAPABILITIES_MAX;
use runs::capability::{CLIENT_ACCESS, COMMANDS, PYTHON, SERVER_PREFIX};
use runs::run::{ExecutionRequest, Language};

use super::{Error, Inner};

/// The capability of a node that has network rules with `approve = true`.
pub(super) const APPROVAL_RULES: &str = "approval-rules";
/// How long a task runs without a step before it reports that the engine is not stored yet.
const ENGINE_WARNING_DELAY_MS: u64 = 2000;
/// Maximum length of a server name that is recognized in source code.
const SERVER_BYTES_MAX: usize = 64;

/// The servers that code names as `tools.SERVER.TOOL(`, `tools["SERVER"].TOOL(` or `tools.mcp__SERVER__TOOL`.
fn servers_named_in(code: &str) -> BTreeSet<&str> {
    fn split_name(text: &str) -> (&str, &str) {
        let is_end = |it: char| !it.is_ascii_alphanumeric() && it != '_' && it != '-';
        text.split_at(text.find(is_end).unwrap_or(text.len()))
    }
    fn server(text: &str) -> Option<&str> {
        let quotes = ['"', '\''];
        let (name, rest) = match text.strip_prefix('.') {
            Some(text) => split_name(text),
            None => {
                let (name, rest) = split_name(text.strip_prefix('[')?.strip_prefix(quotes)?);
                (name, rest.strip_prefix(quotes)?.strip_prefix(']')?)
            }
        };
        if let Some(flat) = name.strip_prefix("mcp__") {
            return Some(flat.split_once("__")?.0);
        }
        let (_, after_tool) = split_name(rest.strip_prefix('.')?);
        after_tool.starts_with('(').then_some(name)
    }
    let names = code.split("tools").skip(1).filter_map(server);
    names
        .filter(|name| (1..=SERVER_BYTES_MAX).contains(&name.len()))
        .collect()
}

impl Inner {
    /// The capabilities that a request requires and those that it prefers.
    ///
    /// Source text cannot show every server that code will call, and a name in it may be something else. A task
    /// therefore requires only the named servers that this node has, and prefers this node's other servers and the
    /// unknown names. Its steps add the servers that it really calls.
    pub(super) fn needs_of(&self, request: &ExecutionRequest) -> (Vec<String>, Vec<String>) {
        let mut requires = Vec::new();
        if self.executions.uses_python(request) {
            requires.push(PYTHON.to_owned());
        }
        if request.language == Language::Bash {
            requires.push(COMMANDS.to_owned());
            return (requires, Vec::new());
        }
        let mut unknown = servers_named_in(&request.code);
        let mut prefers = Vec::new();
        // While a new rule is rolled out, a node without it would send the task's calls unasked.
        if self.executions.runs().has_approval_rules() {
            prefers.push(APPROVAL_RULES.to_owned());
        }
        for capability in self.executions.runs().capabilities() {
            let Some(server) = capability.strip_prefix(SERVER_PREFIX) else {
                continue;
            };
            match unknown.remove(server) | unknown.remove(&server.replace('-', "_")[..]) {
                true => requires.push(capability),
                false => prefers.push(capability),
            }
        }
        prefers.extend(unknown.iter().map(|it| format!("{SERVER_PREFIX}{it}")));
        (requires, prefers)
    }

    /// A capability that the task requires and this node lacks. A cancelled program may clean up on any node.
    pub(super) fn missing_capability<'a>(&self, task: &'a TaskRecord) -> Option<&'a str> {
        if task.requires.is_empty() || task.program.as_ref().is_some_and(|it| it.cancelling) {
            return None;
        }
        let present = self.executions.runs().capabilities();
        let missing = task
            .requires
            .iter()
            .find(|name| *name != CLIENT_ACCESS && !present.contains(name));
        missing.map(String::as_str)
    }

    /// Explains why a task waits for its engine: that is suspended, or a new or upgraded cluster is still storing it.
    pub(super) async fn engine_warning(&self, task: &TaskRecord) -> Result<Option<String>, Error> {
        if matches!(
            task.state(),
            TaskState::Queued | TaskState::Running | TaskState::Waiting
        ) && let Some(reason) = self.suspension_of(task).await
        {
            return Ok(Some(reason));
        }
        if task.state() != TaskState::Running
            || task.program.is_some()
            || super::now_ms() < task.started_ms.saturating_add(ENGINE_WARNING_DELAY_MS)
        {
            return Ok(None);
        }
        let state = self.cluster.state();
        let nodes = state.known_nodes();
        let Some(node) = nodes.iter().find(|node| node.id == task.owner_node) else {
            return Ok(None);
        };
        let engine = state.engine(&node.engine_id).await?;
        let warning = "the cluster has not finished storing its engine, which it does once for each version: until then, \
                       the task cannot be suspended, ask a person, or make a call with side effects";
        let is_storing = engine.is_some_and(|engine| engine.worker_blob.is_empty());
        Ok(is_storing.then(|| warning.to_owned()))
    }

    /// Moves the session of a task with requirements to this node. The leader assigns such a task to a node other than
    /// its session's only if that node cannot run it.
    pub(super) async fn claim_session_for(
        &self,
        task: &TaskRecord,
        request: &ExecutionRequest,
    ) -> Result<(), Error> {
        if let Some(target) = request
            .target
            .as_ref()
            .filter(|_| task.requires.iter().any(|name| name != CLIENT_ACCESS))
        {
            let sessions = self.executions.sessions()?;
            let may_create = !request.is_agent_call;
            if may_create {
                Box::pin(sessions.create_if_from_template(request.template_request())).await?;
            }
            let owner = Box::pin(self.executions.take_over(request, target, may_create)).await?;
            if owner != sessions::SessionOwner::Here {
                let reason = "another node has just claimed the task's session".into();
                return Err(sessions::Error::Unavailable { reason }.into());
            }
        }
        Ok(())
    }
}

/// Adds derived capabilities to the command that creates a task.
pub(super) fn add_needs(command: &mut CreateTask, (requires, prefers): (Vec<String>, Vec<String>)) {
    command.requires.extend(requires);
    command.requires.truncate(CAPABILITIES_MAX);
    command.prefers = prefers;
    command.prefers.truncate(CAPABILITIES_MAX);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_servers_that_code_calls() {
        let code = "await tools.github.search({}); tools['my-db'].query(1); tools.mcp__slack__post({});
            tools.map(it => it); tools.length; tools.size.bytes; tools[name].call(); tools.é.x(); tools";
        assert_eq!(
            Vec::from_iter(servers_named_in(code)),
            ["github", "my-db", "slack"]
        );
    }
}
