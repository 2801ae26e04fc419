//! `mcp-v8 admin engines migrate`: migrates an engine's sessions one by one, and reports what still uses the engine.
//!
//! A migrated session is no longer listed, so repeating the command resumes it.

use std::time::{Duration, Instant};

use cluster::proto::admin_client::AdminClient;
use cluster::proto::{
    ListEngineSessionsRequest, ListEnginesRequest, MigrateSessionReply, MigrateSessionRequest,
    OwnedName,
};
use serde::Serialize;
use service::migration::{Obstacle, with_engine_id};
use tokio::signal::unix::{SignalKind, signal};
use tonic::Request;

use super::args::OutputFormat;
use super::connection::Connection;
use super::engine_usage::{Dependents, EngineUsage};
use super::error::{AdminError, RetryDecision, retry_decision};
use super::print::print;
use crate::cli::Exit;

/// Time limit for one session. A replay takes as long as the session's runs did, so `--timeout-secs` does not apply.
const SESSION_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Minimum interval between progress lines.
const PROGRESS_PERIOD: Duration = Duration::from_secs(5);

#[derive(Default, Serialize)]
struct Report {
    engine: String,
    dry_run: bool,
    migrated: u64,
    /// The number of sessions that a dry run would have replayed.
    replayable: u64,
    /// The sessions that stay in the engine.
    sessions: Vec<RemainingSession>,
    templates: Vec<RemainingTemplate>,
    /// The number of unfinished durable programs. `program_ids` lists some of them.
    programs: u64,
    program_ids: Vec<String>,
    /// All unfinished tasks and schedules, if known, including the programs.
    tasks: Option<Dependents>,
    /// Whether the engine is suspended or forbidden.
    #[serde(skip)]
    is_restricted: bool,
    /// The tags of the engine's heaps, if known. They do not prevent its retirement.
    tags: Option<Dependents>,
    can_retire: bool,
}

#[derive(Serialize)]
struct RemainingSession {
    owner: String,
    name: String,
    /// `differs`, `blocked` or `failed`.
    outcome: String,
    reason: String,
}

#[derive(Serialize)]
struct RemainingTemplate {
    owner: String,
    name: String,
}

/// Migrates every session that replays identically. Fails if anything else uses the engine.
pub async fn migrate(
    connection: &Connection,
    form: OutputFormat,
    engine: &str,
    dry_run: bool,
) -> Result<Exit, AdminError> {
    let mut report = Report {
        engine: engine.to_owned(),
        dry_run,
        ..Report::default()
    };
    tokio::select! {
        // The signal handlers must be installed before the first request.
        biased;
        Ok(()) = interruption() => {
            eprintln!("mcp-v8: interrupted ({}); run the command again to resume the migration", report.counts());
            Ok(Exit::Cancelled)
        }
        result = Box::pin(migrate_and_print(connection, form, &mut report)) => result,
    }
}

/// Waits for SIGINT or SIGTERM.
async fn interruption() -> std::io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = tokio::signal::ctrl_c() => result,
        _ = terminate.recv() => Ok(()),
    }
}

async fn migrate_and_print(
    connection: &Connection,
    form: OutputFormat,
    report: &mut Report,
) -> Result<Exit, AdminError> {
    Box::pin(migrate_sessions(connection, report)).await?;
    for session in &mut report.sessions {
        session.reason = with_engine_id(&session.reason, &report.engine);
    }
    let listed = connection
        .renewed()
        .call(ListEnginesRequest {}, async |mut client, request| {
            client.list_engines(request).await
        })
        .await?;
    if let Some(engine) = listed
        .engines
        .into_iter()
        .find(|engine| engine.id == report.engine)
    {
        report.can_retire = engine.sessions + engine.templates + engine.programs == 0;
        report.is_restricted = engine.suspended || engine.state == "forbidden";
        report.programs = engine.programs;
        report.program_ids = engine.program_ids;
        for OwnedName { owner, name } in engine.template_names {
            report.templates.push(RemainingTemplate { owner, name });
        }
    }
    if let Some(usage) = EngineUsage::fetch(connection.channels(), &report.engine).await {
        report.can_retire &= usage.tasks.count == 0;
        report.tasks = Some(usage.tasks);
        report.tags = Some(usage.tags);
    }
    print(form, &*report, Report::render)?;
    Ok(
        if report.can_retire || (report.dry_run && !report.has_obstacles()) {
            Exit::Completed
        } else {
            Exit::Failed
        },
    )
}

async fn migrate_sessions(connection: &Connection, report: &mut Report) -> Result<(), AdminError> {
    let mut cursor = String::new();
    let mut last_progress = Instant::now();
    loop {
        let request = ListEngineSessionsRequest {
            engine: report.engine.clone(),
            cursor,
        };
        let page = connection
            .renewed()
            .call(request, async |mut client, request| {
                client.list_engine_sessions(request).await
            })
            .await?;
        report.engine = page.engine;
        for session in page.sessions_with_programs {
            let reply = MigrateSessionReply {
                outcome: "blocked".to_owned(),
                reason: Obstacle::UnfinishedProgram.to_string(),
            };
            report.add(session, reply);
        }
        for session in page.sessions {
            let request = MigrateSessionRequest {
                engine: report.engine.clone(),
                session: Some(session.clone()),
                dry_run: report.dry_run,
            };
            report.add(session, migrate_session(connection, &request).await?);
            if last_progress.elapsed() >= PROGRESS_PERIOD {
                last_progress = Instant::now();
                eprintln!("mcp-v8: {} so far", report.counts());
            }
        }
        if page.next_cursor.is_empty() {
            return Ok(());
        }
        cursor = page.next_cursor;
    }
}

/// Tries each endpoint once.
async fn migrate_session(
    connection: &Connection,
    request: &MigrateSessionRequest,
) -> Result<MigrateSessionReply, AdminError> {
    let mut cause = String::new();
    for channel in connection.channels() {
        let mut request = Request::new(request.clone());
        request.set_timeout(SESSION_TIMEOUT);
        match AdminClient::new(channel).migrate_session(request).await {
            Ok(reply) => return Ok(reply.into_inner()),
            Err(status) => match retry_decision(&status) {
                RetryDecision::Final(error) => return Err(error),
                RetryDecision::Again => status.message().clone_into(&mut cause),
            },
        }
    }
    Err(AdminError::Unavailable {
        reason: format!("{cause}; repeat the command to continue the migration"),
    })
}

impl Report {
    fn add(&mut self, session: OwnedName, reply: MigrateSessionReply) {
        match reply.outcome.as_str() {
            "migrated" => self.migrated += 1,
            "replayable" => self.replayable += 1,
            "skipped" => {}
            _ => self.sessions.push(RemainingSession {
                owner: session.owner,
                name: session.name,
                outcome: reply.outcome,
                reason: reply.reason,
            }),
        }
    }

    fn has_obstacles(&self) -> bool {
        !self.sessions.is_empty() || !self.templates.is_empty() || self.programs > 0
    }

    fn counts(&self) -> String {
        let remaining = self.sessions.len();
        if self.dry_run {
            format!(
                "sessions: {} replayable, {remaining} not replayable",
                self.replayable
            )
        } else {
            format!(
                "sessions: {} migrated, {remaining} not migrated",
                self.migrated
            )
        }
    }

    fn render(&self) -> String {
        let mut lines = Vec::new();
        for RemainingSession {
            owner,
            name,
            outcome,
            reason,
        } in &self.sessions
        {
            lines.push(format!("{outcome}: session {name:?} of {owner}: {reason}"));
        }
        for RemainingTemplate { owner, name } in &self.templates {
            lines.push(format!(
                "blocked: template {name:?} of {owner}: run `mcp-v8 template rebuild`, or delete it"
            ));
        }
        if self.programs > 0 {
            let ids = self.program_ids.join(", ");
            lines.push(format!("blocked: durable programs ({}), such as {ids}: let them finish, after `mcp-v8 admin engines resume` if the engine is suspended, or run `mcp-v8 task cancel --force`", self.programs));
        }
        let tasks = self
            .tasks
            .as_ref()
            .filter(|tasks| tasks.count > self.programs);
        if let Some(tasks) = tasks {
            lines.push("these tasks and schedules need the engine:".to_owned());
            lines.extend(tasks.lines("task").iter().map(|line| format!("  {line}")));
        }
        if let Some(tags) = self.tags.as_ref().filter(|tags| tags.count > 0) {
            lines
                .push("warning: retiring the engine makes these tagged heaps unusable:".to_owned());
            lines.extend(tags.lines("tag").iter().map(|line| format!("  {line}")));
        }
        if self.is_restricted && !lines.is_empty() {
            lines.push("`session cp` and `session fork` need `mcp-v8 admin engines resume`, and a fork also `allow`; restrict the engine again afterwards".to_owned());
        }
        lines.push(self.counts());
        let engine = &self.engine;
        lines.push(if self.can_retire {
            format!("no session, template or program uses the engine: run `mcp-v8 admin engines retire {engine:.16}`")
        } else if self.dry_run {
            "this was a dry run: only a replay shows which sessions differ".to_owned()
        } else if self.has_obstacles() || tasks.is_some() {
            "the engine is still in use: resolve the lines above, and repeat this command".to_owned()
        } else {
            "the engine has gained sessions meanwhile: forbid it, and repeat this command".to_owned()
        });
        lines.join("\n")
    }
}
