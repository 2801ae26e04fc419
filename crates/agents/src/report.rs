//! What an agent has done: its diff and its report.

use std::fmt::Write as _;

use base::erased::boxed;
use common::caller::Caller;

use super::apply::OMITTED_PATHS_MAX;
use super::events::StoredEvent;
use super::{AgentReport, Agents, Error, ReportedCommand, ReportedExchange, record};
use crate::projects::{DiffBase, Project, ProjectList};

impl Agents {
    /// Returns the agent's changes as a unified diff that `git apply` accepts.
    ///
    /// # Errors
    /// Fails if the agent does not exist for this caller, or if its workspace cannot be read.
    #[boxed]
    pub async fn diff(&self, caller: &Caller, id: &str, since: DiffBase) -> Result<Vec<u8>, Error> {
        let record = self.visible_record(caller, id).await?;
        let workspace = self.workspace_of(&record).await?;
        let applied = match since {
            DiffBase::Start => {
                self.apply_history(&record)
                    .await?
                    .unwrap_or_default()
                    .applied
            }
            DiffBase::Apply => Box::pin(self.applied_changes(&record, &workspace)).await?,
        };
        Ok(Box::pin(self.0.projects.diff(&workspace, applied, since)).await?)
    }

    /// Lists the projects.
    ///
    /// # Errors
    /// Fails if the projects directory cannot be read.
    #[boxed]
    pub async fn projects(&self, caller: &Caller) -> Result<ProjectList, Error> {
        let project = |name: String| Project {
            can_apply: self.require_protected().is_ok()
                && self.0.config.agents.may_apply(caller, &name),
            name,
        };
        let mut names = self.0.projects.names().await?;
        names.retain(|name| self.may_read_project(caller, name));
        let projects = names.into_iter().map(project).collect();
        Ok(ProjectList { projects })
    }

    /// Reports what the agent was asked and what it has done so far.
    ///
    /// # Errors
    /// Fails like [`Self::diff`].
    #[boxed]
    pub async fn report(&self, caller: &Caller, id: &str) -> Result<AgentReport, Error> {
        let record = self.visible_record(caller, id).await?;
        let workspace = self.workspace_of(&record).await?;
        let history = self.apply_history(&record).await?.unwrap_or_default();
        let paths = Box::pin(self.0.projects.changed_paths(&workspace, &history.applied)).await?;
        let mut report = AgentReport {
            agent: record::render(&record)?,
            request: String::new(),
            summary: String::new(),
            exchanges: Vec::new(),
            files_changed: paths.changed,
            files_omitted: paths.omitted.into_iter().take(OMITTED_PATHS_MAX).collect(),
            can_undo: history.can_undo(),
            commands: Vec::new(),
            tool_calls: 0,
        };
        let mut calls = Vec::new().into_iter();
        for entry in self.entries(&record, 0, usize::MAX).await? {
            match entry.event {
                StoredEvent::Message { text, .. } => {
                    if report.request.is_empty() {
                        report.request.clone_from(&text);
                    }
                    report.exchanges.push(ReportedExchange {
                        request: text,
                        summary: String::new(),
                    });
                }
                StoredEvent::Turn {
                    reply,
                    messages_read,
                    ..
                } => {
                    if !reply.message.text.is_empty() {
                        if let Some(exchange) = report
                            .exchanges
                            .get_mut((messages_read as usize).saturating_sub(1))
                        {
                            exchange.summary.clone_from(&reply.message.text);
                        }
                        report.summary = reply.message.text;
                    }
                    calls = reply.message.tool_calls.into_iter();
                }
                StoredEvent::ToolResult {
                    turn,
                    result,
                    is_skipped,
                    ..
                } => {
                    report.tool_calls += 1;
                    if let Some(call) = calls.next().filter(|call| call.name == "bash")
                        && !is_skipped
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
        let first_summary = self
            .exchanges
            .first()
            .map_or(&self.summary, |first| &first.summary);
        let mut sections = vec![
            ("Request", self.request.clone()),
            ("Summary", first_summary.clone()),
        ];
        for exchange in self.exchanges.iter().skip(1) {
            sections.push(("Follow-up", exchange.request.clone()));
            sections.push(("Summary", exchange.summary.clone()));
        }
        sections.extend([
            ("Waiting", waiting.unwrap_or_default()),
            ("Error", agent.error.clone().unwrap_or_default()),
            ("Files changed", code_block(self.files_changed.clone())),
            (
                "New files that the project ignores",
                code_block(omitted_summary(&self.files_omitted)),
            ),
            ("Commands", code_block(commands.collect())),
        ]);
        for (heading, body) in sections {
            if !body.is_empty() {
                let _ = write!(text, "\n## {heading}\n\n{}\n", body.trim_end());
            }
        }
        text
    }
}

/// Shortens a list that build output can make very long.
fn omitted_summary(paths: &[String]) -> Vec<String> {
    const SHOWN_MAX: usize = 20;
    let more = (paths.len() > SHOWN_MAX).then(|| "…".to_owned());
    paths.iter().take(SHOWN_MAX).cloned().chain(more).collect()
}

/// An indented code block, which no content can end early.
fn code_block(items: Vec<String>) -> String {
    let lines = items.iter().flat_map(|item| item.lines());
    lines.map(|line| format!("    {line}\n")).collect()
}
