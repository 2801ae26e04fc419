//! What an agent has done: its diff and its report, and applying the diff to its project.

use std::fmt::Write as _;

use cluster::proto::AgentRecord;
use common::caller::Caller;

use super::events::StoredEvent;
use super::record::{self, AgentSettings, decode};
use super::{AgentReport, Agents, AppliedChanges, Error, ReportedCommand};
use crate::projects::{Project, ProjectList};
use crate::sessions::HeapId;

/// Maximum number of earlier states that `apply` looks for in a project.
const EARLIER_STATES_MAX: usize = 8;

impl Agents {
    /// Returns the agent's changes as a unified diff that `git apply` accepts.
    ///
    /// # Errors
    /// Fails if the agent does not exist for this caller, or if its workspace cannot be read.
    pub async fn diff(&self, caller: &Caller, id: &str) -> Result<Vec<u8>, Error> {
        let record = self.visible_record(caller, id).await?;
        let (base, head) = self.heaps(&record).await?;
        Ok(Box::pin(self.0.projects.diff(base, head)).await?)
    }

    /// Lists the projects.
    ///
    /// # Errors
    /// Fails if the projects directory cannot be read.
    pub async fn projects(&self, caller: &Caller) -> Result<ProjectList, Error> {
        let project = |name: String| Project {
            can_apply: self.require_protected().is_ok()
                && self.0.config.agents.may_apply(caller, &name),
            name,
        };
        let names = self.0.projects.names().await?;
        let projects = names.into_iter().map(project).collect();
        Ok(ProjectList { projects })
    }

    /// The workspace's starting heap and its current heap.
    async fn heaps(&self, record: &AgentRecord) -> Result<(Option<HeapId>, Option<HeapId>), Error> {
        let session = self.state().session(&record.session_id).await?;
        let session = session.ok_or_else(|| Error::NotFound {
            id: record.id.clone(),
        })?;
        let [base, head] = [&record.base_heap, &session.heap_id].map(|it| HeapId::from_bytes(it));
        Ok((base, head))
    }

    /// Writes the agent's changes to its project, all or nothing.
    ///
    /// # Errors
    /// Fails if the agent is working or has no project, the caller may not change the project, or the affected files
    /// have changed since they were copied.
    pub async fn apply(&self, caller: &Caller, id: &str) -> Result<AppliedChanges, Error> {
        let record = self.visible_record(caller, id).await?;
        let project = decode::<AgentSettings>(&record.settings)?.project;
        let project = project.ok_or(Error::NoProject)?;
        self.require_protected()?;
        if !self.0.config.agents.may_apply(caller, &project) {
            return Err(Error::MayNotApply { project });
        }
        if !record.task.is_empty() {
            return Err(Error::Running);
        }
        let (base, head) = self.heaps(&record).await?;
        // Changes can be applied whenever the agent has stopped, so the states that messages found are the candidates.
        let entries = self
            .entries(&record, 0, usize::MAX)
            .await?
            .into_iter()
            .rev();
        let messages = entries.filter(|it| matches!(it.event, StoredEvent::Message { .. }));
        let mut earlier: Vec<_> = messages.filter_map(|it| it.heap).collect();
        earlier.dedup();
        earlier.truncate(EARLIER_STATES_MAX);
        let applied = self.0.projects.apply(&project, (base, head), &earlier);
        Ok(AppliedChanges {
            files_changed: Box::pin(applied).await?,
            project,
        })
    }

    /// Reports what the agent was asked and what it has done so far.
    ///
    /// # Errors
    /// Fails like [`Self::diff`].
    pub async fn report(&self, caller: &Caller, id: &str) -> Result<AgentReport, Error> {
        let record = self.visible_record(caller, id).await?;
        let (base, head) = self.heaps(&record).await?;
        let mut report = AgentReport {
            agent: record::render(&record)?,
            request: String::new(),
            summary: String::new(),
            files_changed: Box::pin(self.0.projects.changed_paths(base, head)).await?,
            commands: Vec::new(),
            tool_calls: 0,
        };
        let mut calls = Vec::new().into_iter();
        for entry in self.entries(&record, 0, usize::MAX).await? {
            match entry.event {
                StoredEvent::Message { text, .. } if report.request.is_empty() => {
                    report.request = text;
                }
                StoredEvent::Turn { reply, .. } => {
                    if !reply.message.text.is_empty() {
                        report.summary = reply.message.text;
                    }
                    calls = reply.message.tool_calls.into_iter();
                }
                StoredEvent::ToolResult { turn, result, .. } => {
                    report.tool_calls += 1;
                    if let Some(call) = calls.next().filter(|call| call.name == "bash")
                        && let Some(command) = call.input["command"].as_str()
                    {
                        report.commands.push(ReportedCommand {
                            turn,
                            command: command.to_owned(),
                            succeeded: !result.is_error,
                        });
                    }
                }
                _ => {}
            }
        }
        Ok(report)
    }
}

impl AgentReport {
    /// Renders the report for a person.
    pub fn to_markdown(&self) -> String {
        let agent = &self.agent;
        let mut text = format!(
            "# {}\n\n- Agent: {}\n- Status: {}\n- Model: {}\n",
            agent.title,
            agent.agent_id,
            agent.status.as_str(),
            agent.model
        );
        if let Some(project) = &agent.project {
            let _ = writeln!(text, "- Project: {project}");
        }
        let _ = writeln!(
            text,
            "- Turns: {}\n- Tool calls: {}\n- Tokens: {} in ({} from the cache), {} out",
            agent.turns,
            self.tool_calls,
            agent.usage.prompt_tokens(),
            agent.usage.cache_read_tokens,
            agent.usage.output_tokens
        );
        if let Some(usd) = agent.cost_usd {
            let _ = writeln!(text, "- Cost: ${usd:.4}");
        }
        let commands = self.commands.iter().map(|it| match it.succeeded {
            true => format!("$ {}", it.command),
            false => format!("$ {}  # failed", it.command),
        });
        let waiting = agent.waiting.as_ref().map(|it| it.message.clone());
        for (heading, body) in [
            ("Request", self.request.clone()),
            ("Summary", self.summary.clone()),
            ("Waiting", waiting.unwrap_or_default()),
            ("Error", agent.error.clone().unwrap_or_default()),
            ("Files changed", code_block(self.files_changed.clone())),
            ("Commands", code_block(commands.collect())),
        ] {
            if !body.is_empty() {
                let _ = write!(text, "\n## {heading}\n\n{}\n", body.trim_end());
            }
        }
        text
    }
}

/// An indented code block, which no content can end early.
fn code_block(items: Vec<String>) -> String {
    let lines = items.iter().flat_map(|item| item.lines());
    lines.map(|line| format!("    {line}\n")).collect()
}
