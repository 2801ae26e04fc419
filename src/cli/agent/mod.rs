//! `mcp-v8 agent`: runs and manages coding agents through the HTTP API.

mod args;
mod branch;
mod changes;
mod follow;
mod text;

use std::io::{self, IsTerminal as _, Write as _};
use std::path::PathBuf;

use agents::{
    Agent, AgentFork, AgentImage, AgentList, AgentLog, AgentMessage, AgentReport, AgentStatus,
    AppliedChanges, NewAgent, RefreshedWorkspace,
};
use axum::http::Method;
use runs::workspace::Base64;
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};

pub use self::args::AgentArgs;
use self::args::AgentCommand;
pub use self::text::printable;
use self::text::{Style, Transcript};
use super::http_client::{self, Refused, Reply};
use super::server::Server;
use super::session::{parse, percent_encode};
use super::{Exit, lists};
use crate::cli::terminal;

/// The server's maximum page size.
const PAGE: usize = 1000;

/// Runs an `agent` subcommand.
pub async fn agent(args: AgentArgs) -> anyhow::Result<Exit> {
    let client = AgentClient {
        server: args.server,
    };
    Box::pin(client.run(args.command)).await
}

fn path(agent: &str, rest: &str) -> String {
    format!("/api/agents/{}{rest}", percent_encode(agent))
}

fn text_or_stdin(text: String) -> anyhow::Result<String> {
    match text.as_str() {
        "-" => super::source::read("-").map_err(|error| anyhow::anyhow!("{error}")),
        _ => Ok(text),
    }
}

fn read_images(paths: &[PathBuf]) -> anyhow::Result<Vec<AgentImage>> {
    let images = paths.iter().map(|path| {
        let bytes = super::source::read_bytes(path).map_err(|error| anyhow::anyhow!("{error}"))?;
        Ok(AgentImage {
            base64: Base64(bytes.into()),
        })
    });
    images.collect()
}

/// A client for a server's agent routes.
struct AgentClient {
    server: Server,
}

impl AgentClient {
    async fn run(&self, command: AgentCommand) -> anyhow::Result<Exit> {
        match command {
            AgentCommand::Run {
                prompt,
                image,
                project,
                session,
                template,
                model,
                title,
                budget,
                start,
                options,
            } => {
                let new = NewAgent {
                    prompt: text_or_stdin(prompt)?,
                    images: read_images(&image)?,
                    project,
                    session,
                    template,
                    model,
                    title,
                    budget: budget.budget(),
                    idempotency_key: start.idempotency_key,
                    ..options.to_options().into()
                };
                if let Some(project) = new.project.as_ref().filter(|_| io::stderr().is_terminal()) {
                    eprintln!("Preparing a copy of {project}…");
                }
                let agent = self.post("/api/agents", &new).await?;
                text::write_warnings(&agent, &mut terminal::stderr())?;
                self.watch(&agent, 0, start.detach).await
            }
            AgentCommand::Send {
                agent,
                text,
                image,
                interrupt,
                budget,
                start,
            } => {
                let message = AgentMessage {
                    text: text_or_stdin(text)?,
                    images: read_images(&image)?,
                    interrupt,
                    budget: budget.budget(),
                    idempotency_key: start.idempotency_key,
                };
                let before: Agent = parse(&self.send(Method::GET, &path(&agent, "")).await?)?;
                let agent = self.post(&path(&agent, "/messages"), &message).await?;
                self.watch(&agent, before.events, start.detach).await
            }
            AgentCommand::Fork {
                agent,
                turn,
                text,
                start,
            } => {
                let fork = AgentFork {
                    turn,
                    text: text.map(text_or_stdin).transpose()?,
                    idempotency_key: start.idempotency_key,
                };
                let agent = self.post(&path(&agent, "/fork"), &fork).await?;
                self.watch(&agent, agent.events, start.detach || fork.text.is_none())
                    .await
            }
            AgentCommand::List { status, limit } => self.list(status, limit).await,
            AgentCommand::Show { agent } => self.show(Method::GET, &path(&agent, "")).await,
            AgentCommand::Cancel { agent } => {
                self.show(Method::POST, &path(&agent, "/cancel")).await
            }
            AgentCommand::Log {
                agent,
                follow,
                full,
            } => self.log(&agent, follow, full).await,
            AgentCommand::Diff { agent, since_apply } => self
                .diff(&agent, since_apply)
                .await
                .map(|_| Exit::Completed),
            AgentCommand::Report { agent } => {
                let reply = self.send(Method::GET, &path(&agent, "/report")).await?;
                self.server
                    .print(&parse::<AgentReport>(&reply)?, |report, out| {
                        out.write_all(text::printable(&report.to_markdown()).as_bytes())
                    })
            }
            AgentCommand::Apply { agent, target } => match &target.branch {
                Some(name) => Box::pin(self.fetch_branch(&agent, name, &target)).await,
                None => {
                    self.change_project(&path(&agent, "/apply"), "Changed")
                        .await
                }
            },
            AgentCommand::Refresh {
                agent,
                mark_conflicts,
            } => {
                let route = if mark_conflicts {
                    "/refresh?conflicts=mark"
                } else {
                    "/refresh"
                };
                let refreshed: RefreshedWorkspace =
                    parse(&self.send(Method::POST, &path(&agent, route)).await?)?;
                self.server.print(&refreshed, changes::write_refreshed)
            }
            AgentCommand::Undo { agent } => {
                self.change_project(&path(&agent, "/undo"), "Undid the last apply: restored")
                    .await
            }
            AgentCommand::Delete { agent } => {
                self.send(Method::DELETE, &path(&agent, "")).await?;
                self.server.print_deleted(&agent)
            }
        }
    }

    async fn send(&self, method: Method, path: &str) -> anyhow::Result<Reply> {
        accepted(http_client::send(&self.server.url, method, path, None).await?)
    }

    async fn post(&self, path: &str, body: &impl Serialize) -> anyhow::Result<Agent> {
        let json = serde_json::to_vec(body)?.into();
        parse(&accepted(
            http_client::call(&self.server.url, path, Some(json)).await?,
        )?)
    }

    async fn change_project(&self, path: &str, verb: &str) -> anyhow::Result<Exit> {
        let applied: AppliedChanges = parse(&self.send(Method::POST, path).await?)?;
        self.server.print(&applied, |applied, out| {
            changes::write_applied(verb, applied, out)
        })
    }

    async fn show(&self, method: Method, path: &str) -> anyhow::Result<Exit> {
        let agent: Agent = parse(&self.send(method, path).await?)?;
        self.server
            .print_console_address(&format!("agents/{}", agent.agent_id));
        self.server.print(&agent, text::write_details)
    }

    /// Shows the events after number `after` until the agent stops, and then its diff.
    async fn watch(&self, agent: &Agent, after: u64, detach: bool) -> anyhow::Result<Exit> {
        let mut interrupts = signal(SignalKind::interrupt())?;
        let id = &agent.agent_id;
        self.server.print_console_address(&format!("agents/{id}"));
        if detach {
            return self.server.print(agent, |_, out| writeln!(out, "{id}"));
        }
        let mut transcript = Transcript::new(terminal::stderr(), Style::of(&io::stderr()), false);
        transcript.remark(&format!("Agent {id} ({})", agent.model))?;
        let agent = tokio::select! {
            agent = follow::follow(&self.server.url, id, after, &mut transcript) => agent?,
            _ = interrupts.recv() => {
                eprintln!("\nThe agent continues. Use `mcp-v8 agent log -f {id}` or `mcp-v8 agent cancel {id}`.");
                return Ok(Exit::Cancelled);
            }
        };
        let has_changes = match self.server.json {
            true => self.server.print(&agent, |_, _| Ok(())).map(|_| false)?,
            false => self.diff(id, false).await?,
        };
        transcript.conclusion(&agent, has_changes)?;
        Ok(match agent.status {
            AgentStatus::Idle => Exit::Completed,
            AgentStatus::Cancelled => Exit::Cancelled,
            AgentStatus::Running | AgentStatus::Waiting | AgentStatus::Failed => Exit::Failed,
        })
    }

    /// Prints the diff, and returns whether there are changes.
    async fn diff(&self, id: &str, since_apply: bool) -> anyhow::Result<bool> {
        let route = if since_apply {
            "/diff?since=apply"
        } else {
            "/diff"
        };
        let patch = self.send(Method::GET, &path(id, route)).await?.body;
        let json = serde_json::json!({ "diff": String::from_utf8_lossy(&patch) });
        let style = Style::of(&io::stdout());
        self.server
            .print(&json, |_, out| text::write_diff(&patch, style, out))?;
        // The patch is complete without this note.
        if let Ok(reply) = self.send(Method::GET, &path(id, "/report")).await
            && let Ok(report) = parse::<AgentReport>(&reply)
        {
            changes::write_omitted(&report.files_omitted, &mut terminal::stderr())?;
        }
        // An apply writes the changes since the last one, which can include the removal of a file that this patch lacks.
        if !since_apply
            && let Ok(pending) = self.send(Method::GET, &path(id, "/diff?since=apply")).await
            && !pending.body.is_empty()
            && pending.body != patch
        {
            writeln!(
                terminal::stderr(),
                "An apply would write other changes than these. To see them: mcp-v8 agent diff --since-apply {id}"
            )?;
            return Ok(true);
        }
        Ok(!patch.is_empty())
    }

    async fn list(&self, status: Option<String>, limit: usize) -> anyhow::Result<Exit> {
        let status =
            status.map_or_else(String::new, |it| format!("&status={}", percent_encode(&it)));
        let (mut agents, mut cursor) = (Vec::new(), String::new());
        while agents.len() < limit {
            let path = format!(
                "/api/agents?limit={}{status}{cursor}",
                PAGE.min(limit - agents.len())
            );
            let page: AgentList = parse(&self.send(Method::GET, &path).await?)?;
            agents.extend(page.agents);
            let Some(next) = page.next_cursor else { break };
            cursor = format!("&cursor={}", percent_encode(&next));
        }
        let table = || lists::agents(&agents);
        self.server.print_list(&agents, table, |agents, out| {
            agents
                .iter()
                .try_for_each(|agent| text::write_line(agent, out))
        })
    }

    async fn log(&self, id: &str, follow: bool, is_full: bool) -> anyhow::Result<Exit> {
        let mut transcript = Transcript::new(terminal::stdout(), Style::of(&io::stdout()), is_full);
        transcript.is_json = self.server.json;
        if follow {
            let agent = follow::follow(&self.server.url, id, 0, &mut transcript).await?;
            transcript.conclusion(&agent, false)?;
            return Ok(Exit::Completed);
        }
        let mut next = Some("0".to_owned());
        while let Some(cursor) = next {
            let path = path(id, &format!("/log?cursor={cursor}&limit={PAGE}"));
            let page: AgentLog = parse(&self.send(Method::GET, &path).await?)?;
            page.events
                .iter()
                .try_for_each(|event| transcript.event(event))?;
            next = page.next_cursor;
        }
        let agent: Agent = parse(&self.send(Method::GET, &path(id, "")).await?)?;
        if let Some(output) = &agent.output {
            transcript.output(output)?;
        }
        terminal::stdout().flush()?;
        Ok(Exit::Completed)
    }
}

fn accepted(reply: Reply) -> anyhow::Result<Reply> {
    match reply.status.is_success() {
        true => Ok(reply),
        false => Err(Refused(reply).into()),
    }
}
