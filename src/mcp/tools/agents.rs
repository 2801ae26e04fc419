//! The agent tools, with which a client hands coding work to the server's own agents.

use std::time::Duration;

use agents::{Agent, AgentList, AgentMessage, AgentStatus, Agents, Budget, NewAgent};
use common::caller::Caller;
use rmcp::model::CallToolResult;
use serde_json::json;

use super::arguments::Arguments;
use super::definitions::{Definition, WAIT_MS_MAX, cursor_schema, input, integer_schema, tool};
use super::{ToolError, reply, run_options};
use crate::mcp::client_view;
use crate::mcp::revocation::unless_revoked;

const LIST_DEFAULT: u64 = 20;
const LIST_MAX: u64 = 100;

/// Returns the agent tools in a fixed order.
pub(super) fn definitions() -> Vec<Definition> {
    let text = || json!({ "type": "string" });
    let wait_ms = || json!({ "type": "integer", "maximum": WAIT_MS_MAX });
    let budget =
        || json!({ "type": "object", "description": "Limits per message: {turns, tokens, usd}" });
    let images =
        || json!({ "type": "array", "items": { "type": "object" }, "description": "[{base64}]" });
    vec![
        tool::<Agent>(
            "agent_start",
            "Start a coding agent",
            "Starts a coding agent on a copy of `project`, on a fork of `session`, or without files. It works in the \
             background and does not change the project.",
            input(
                json!({
                    "prompt": text(), "project": text(), "session": text(), "model": text(), "title": text(),
                    "images": images(), "budget": budget(), "idempotency_key": text(), "wait_ms": wait_ms(),
                }),
                &["prompt"],
            ),
        ),
        tool::<Agent>(
            "agent_send",
            "Send a message to an agent",
            "Gives an agent further instructions, or answers its question. An agent that has stopped continues.",
            input(
                json!({
                    "agent_id": text(), "text": text(), "images": images(), "budget": budget(),
                    "interrupt": { "type": "boolean", "description": "Stop its running command" },
                    "idempotency_key": text(), "wait_ms": wait_ms(),
                }),
                &["agent_id", "text"],
            ),
        ),
        tool::<Agent>(
            "agent_get",
            "Get an agent",
            "Returns an agent's status and its answer, question, error or latest output.",
            input(
                json!({ "agent_id": text(), "wait_ms": wait_ms() }),
                &["agent_id"],
            ),
        ),
        tool::<AgentList>(
            "agent_list",
            "List agents",
            "Lists agents, newest first.",
            input(
                json!({
                    "status": { "type": "string", "enum": ["running", "idle", "waiting", "failed", "cancelled"] },
                    "limit": integer_schema(LIST_DEFAULT, LIST_MAX),
                    "cursor": cursor_schema(),
                }),
                &[],
            ),
        ),
        tool::<Agent>(
            "agent_cancel",
            "Cancel an agent",
            "Stops an agent. Its conversation and files remain.",
            input(json!({ "agent_id": text() }), &["agent_id"]),
        ),
    ]
}

/// Whether `name` is an agent tool.
pub(super) fn is_agent_tool(name: &str) -> bool {
    name.starts_with("agent_")
}

/// Calls one of the tools in [`definitions`].
pub(super) async fn call(
    agents: &Agents,
    name: &str,
    arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let agent = match name {
        "agent_start" => Box::pin(start(agents, arguments)).await?,
        "agent_send" => Box::pin(send(agents, arguments)).await?,
        "agent_get" => Box::pin(get(agents, arguments)).await?,
        "agent_cancel" => Box::pin(cancel(agents, arguments)).await?,
        "agent_list" => return Box::pin(list(agents, arguments)).await,
        _ => unreachable!("every listed tool has a handler"),
    };
    let mut lines = vec![describe(&agent)];
    if name == "agent_start" {
        let warnings = agent.warnings.iter();
        lines.extend(warnings.map(|warning| format!("[warning: {}]", warning.message)));
    }
    Ok(reply::with_notes(
        lines.join("\n"),
        &agent,
        [next_step(&agent)],
    ))
}

async fn start(agents: &Agents, mut arguments: Arguments) -> Result<Agent, ToolError> {
    let new = NewAgent {
        prompt: arguments.long_text("prompt").await?,
        images: arguments.bulk("images").await?,
        project: arguments.text("project")?,
        session: arguments.text("session")?,
        template: arguments.text("template")?,
        model: arguments.text("model")?,
        title: arguments.text("title")?,
        budget: arguments.collection::<Option<Budget>>("budget")?,
        idempotency_key: arguments.text("idempotency_key")?,
        ..run_options::all(&mut arguments)?.into()
    };
    let wait = finish_with_wait(&mut arguments)?;
    let created = agents.create(&arguments.caller, new).await?;
    Ok(wait_for(agents, &arguments.caller, created.agent, wait).await)
}

async fn send(agents: &Agents, mut arguments: Arguments) -> Result<Agent, ToolError> {
    let id = arguments.required_text("agent_id")?;
    let message = AgentMessage {
        text: arguments.long_text("text").await?,
        images: arguments.bulk("images").await?,
        interrupt: arguments.flag("interrupt")?,
        budget: arguments.collection::<Option<Budget>>("budget")?,
        idempotency_key: arguments.text("idempotency_key")?,
    };
    let wait = finish_with_wait(&mut arguments)?;
    let agent = agents.send(&arguments.caller, &id, message).await?;
    Ok(wait_for(agents, &arguments.caller, agent, wait).await)
}

async fn get(agents: &Agents, mut arguments: Arguments) -> Result<Agent, ToolError> {
    let id = arguments.required_text("agent_id")?;
    let wait = finish_with_wait(&mut arguments)?;
    Ok(agents.get(&arguments.caller, &id, wait).await?)
}

async fn cancel(agents: &Agents, mut arguments: Arguments) -> Result<Agent, ToolError> {
    let id = arguments.required_text("agent_id")?;
    arguments.finish()?;
    Ok(agents.cancel(&arguments.caller, &id).await?)
}

async fn list(agents: &Agents, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let status = arguments.collection::<Option<AgentStatus>>("status")?;
    let limit = arguments.number_up_to("limit", LIST_MAX)?;
    let cursor = arguments.text("cursor")?;
    arguments.finish()?;
    let limit = usize::try_from(limit.unwrap_or(LIST_DEFAULT)).unwrap_or(usize::MAX);
    let page = agents
        .list(&arguments.caller, status, cursor.as_deref(), limit)
        .await?;
    let row = |agent: &Agent| {
        format!(
            "{} {} {}",
            agent.agent_id,
            agent.status.as_str(),
            agent.title
        )
    };
    let mut lines: Vec<_> = page.agents.iter().map(row).collect();
    if lines.is_empty() {
        lines.push("no agents".to_owned());
    }
    lines.extend(
        page.next_cursor
            .iter()
            .map(|next| format!("[more: cursor {next}]")),
    );
    Ok(reply::of_body(lines.join("\n"), &page))
}

fn finish_with_wait(arguments: &mut Arguments) -> Result<Duration, ToolError> {
    let wait_ms = arguments.number_up_to("wait_ms", WAIT_MS_MAX)?;
    arguments.finish()?;
    Ok(Duration::from_millis(wait_ms.unwrap_or(0)))
}

/// The write has succeeded, so a failure to wait must not make the client repeat it.
async fn wait_for(agents: &Agents, caller: &Caller, agent: Agent, wait: Duration) -> Agent {
    if wait.is_zero() {
        return agent;
    }
    let later = unless_revoked(Box::pin(agents.get(caller, &agent.agent_id, wait))).await;
    later.ok().and_then(Result::ok).unwrap_or(agent)
}

fn next_step(agent: &Agent) -> String {
    let id = &agent.agent_id;
    let resources = format!("The resources agent://{id}/diff, /report and /log show its work.");
    match agent.status {
        AgentStatus::Running if client_view::offers("agent_get") => {
            "Call agent_get with `wait_ms` to wait for it.".to_owned()
        }
        AgentStatus::Running => resources,
        _ if client_view::offers("agent_send") => format!("agent_send continues it. {resources}"),
        _ => resources,
    }
}

fn describe(agent: &Agent) -> String {
    let id = &agent.agent_id;
    let waiting = agent.waiting.as_ref().map(|wait| wait.message.as_str());
    let detail = agent
        .answer
        .as_deref()
        .or(agent.error.as_deref())
        .or(waiting)
        .or(agent.output.as_ref().map(|output| output.text.trim_end()));
    let next = next_step(agent);
    format!(
        "{}[agent {id} is {}; turns: {}, tokens: {}. {next}]",
        detail.map_or_else(String::new, |text| format!("{text}\n")),
        agent.status.as_str(),
        agent.turns,
        agent.usage.total_tokens(),
    )
}
