//! `mcp-v8 admin engines`: lists engines and controls which of them sessions may use.

use std::fs::File;
use std::path::Path;

use cluster::proto::{
    AddEngineRequest, AdminEngine, EngineSuspensionReply, ListEnginesRequest, OwnedName,
    ResumeEngineRequest, SetEngineRequest, SuspendEngineRequest,
};
use serde::Serialize;
use sessions::engine_in;

use super::args::OutputFormat;
use super::connection::Connection;
use super::engine_usage::EngineUsage;
use super::error::AdminError;
use super::print::{columns, print};
use crate::cli::Exit;
use crate::cli::plural::count;

#[derive(Serialize)]
struct Engines {
    engines: Vec<Engine>,
}

#[derive(Serialize)]
struct Engine {
    id: String,
    v8_version: String,
    v8_flags: String,
    cpu_baseline: String,
    state: String,
    suspended: bool,
    /// Whether the cluster has stored the engine's program and base image.
    kept: bool,
    sessions: u64,
    #[serde(skip)]
    session_names: Vec<OwnedName>,
    templates: u64,
    /// Number of tasks that will resume in this engine. `program_ids` lists some of them.
    programs: u64,
    program_ids: Vec<String>,
    nodes: Vec<String>,
}

impl From<AdminEngine> for Engine {
    fn from(engine: AdminEngine) -> Self {
        Self {
            id: engine.id,
            v8_version: engine.v8_version,
            v8_flags: engine.v8_flags,
            cpu_baseline: engine.cpu_baseline,
            state: engine.state,
            suspended: engine.suspended,
            kept: engine.kept,
            sessions: engine.sessions,
            session_names: engine.session_names,
            templates: engine.templates,
            programs: engine.programs,
            program_ids: engine.program_ids,
            nodes: engine.nodes,
        }
    }
}

#[derive(Serialize)]
struct AddedEngine {
    id: String,
}

#[derive(Serialize)]
struct EngineStateChange<'a> {
    id: String,
    state: &'a str,
}

#[derive(Serialize)]
struct SuspensionChange {
    id: String,
    suspended: bool,
    /// The members that are down or did not confirm the change in time.
    unconfirmed_nodes: Vec<String>,
}

/// Number of characters of an engine id shown in a table, which is enough to distinguish engines.
const ID_DISPLAY_CHARS: usize = 16;

async fn engines(connection: &Connection) -> Result<Vec<Engine>, AdminError> {
    let listed = connection
        .call_long("", ListEnginesRequest {}, async |mut client, request| {
            client.list_engines(request).await
        })
        .await?;
    Ok(listed.engines.into_iter().map(Engine::from).collect())
}

/// Prints all engines.
pub async fn list(connection: &Connection, form: OutputFormat) -> Result<Exit, AdminError> {
    let engines = engines(connection).await?;
    print(form, &Engines { engines }, |it| {
        let rows: Vec<_> = it
            .engines
            .iter()
            .map(|engine| {
                vec![
                    engine.id.chars().take(ID_DISPLAY_CHARS).collect(),
                    engine.v8_version.clone(),
                    engine.cpu_baseline.clone(),
                    if engine.suspended {
                        "suspended".to_owned()
                    } else {
                        engine.state.clone()
                    },
                    if engine.kept { "yes" } else { "not yet" }.to_owned(),
                    engine.sessions.to_string(),
                    engine.programs.to_string(),
                    engine.nodes.join(" "),
                ]
            })
            .collect();
        columns(
            &[
                "ENGINE", "V8", "CPU", "STATE", "KEPT", "SESSIONS", "TASKS", "NODES",
            ],
            &rows,
        )
    })?;
    Ok(Exit::Completed)
}

/// Registers the engine contained in an exported session file, so that the session can be imported.
pub async fn add(
    connection: &Connection,
    form: OutputFormat,
    path: &Path,
) -> Result<Exit, AdminError> {
    let unread = |reason: String| AdminError::Unread {
        path: path.to_owned(),
        reason,
    };
    let file = File::open(path).map_err(|error| unread(error.to_string()))?;
    let parts = engine_in(file).map_err(|error| unread(error.to_string()))?;
    let parts = parts.ok_or_else(|| {
        unread("the file contains no engine: export the session with --engine".into())
    })?;
    let id = parts.id().map_err(|error| unread(error.to_string()))?;
    let request = AddEngineRequest {
        id: id.0.to_vec(),
        v8_version: parts.facts.v8_version,
        v8_flags: parts.facts.v8_flags,
        cpu_baseline: parts.facts.cpu_baseline,
        constants_used: parts.facts.constants_used,
    };
    connection
        .call(request, async |mut client, request| {
            client.add_engine(request).await
        })
        .await?;
    print(form, &AddedEngine { id: id.to_string() }, |it| {
        format!("added engine {}: you can now import the file", it.id)
    })?;
    Ok(Exit::Completed)
}

/// Sets an engine's state: `allowed`, `forbidden` or `retired`.
pub async fn set(
    connection: &Connection,
    form: OutputFormat,
    engine: &str,
    state: &str,
) -> Result<Exit, AdminError> {
    let request = SetEngineRequest {
        id: engine.to_owned(),
        state: state.to_owned(),
    };
    let set = connection
        .call(request, async |mut client, request| {
            client.set_engine(request).await
        })
        .await?;
    let id = set.id;
    print(form, &EngineStateChange { id, state }, |it| {
        format!("engine {} is {}", it.id, it.state)
    })?;
    Ok(Exit::Completed)
}

/// Stops all code in an engine. Fails if a member may still be running some.
pub async fn suspend(
    connection: &Connection,
    form: OutputFormat,
    engine: &str,
    force: bool,
) -> Result<Exit, AdminError> {
    let request = SuspendEngineRequest {
        id: engine.to_owned(),
        force,
    };
    let reply = connection
        .call(request, async |mut client, request| {
            client.suspend_engine(request).await
        })
        .await?;
    let exit = if reply.unconfirmed_nodes.is_empty() {
        Exit::Completed
    } else {
        Exit::Failed
    };
    print_suspension(form, reply, true)?;
    Ok(exit)
}

/// Ends an engine's suspension.
pub async fn resume(
    connection: &Connection,
    form: OutputFormat,
    engine: &str,
) -> Result<Exit, AdminError> {
    let request = ResumeEngineRequest {
        id: engine.to_owned(),
    };
    let reply = connection
        .call(request, async |mut client, request| {
            client.resume_engine(request).await
        })
        .await?;
    print_suspension(form, reply, false)?;
    Ok(Exit::Completed)
}

fn print_suspension(
    form: OutputFormat,
    reply: EngineSuspensionReply,
    suspended: bool,
) -> std::io::Result<()> {
    let change = SuspensionChange {
        id: reply.id,
        suspended,
        unconfirmed_nodes: reply.unconfirmed_nodes,
    };
    print(form, &change, |change| {
        let state = if suspended { "suspended" } else { "resumed" };
        let mut lines = vec![format!("engine {} is {state}", change.id)];
        for node in &change.unconfirmed_nodes {
            lines.push(format!("{node} has not confirmed this, and applies it when it reaches the leader; if it is running, reconnect or stop it"));
        }
        lines.join("\n")
    })
}

/// Retires an engine. Unless `force` is set, refuses if any session, template or unfinished task uses it.
pub async fn retire(
    connection: &Connection,
    form: OutputFormat,
    engine: &str,
    force: bool,
) -> Result<Exit, AdminError> {
    let engines = engines(connection).await?;
    let used = engines.iter().filter(|it| it.id.starts_with(engine));
    // `--force` overrides all obstacles at once, so the refusal lists them all.
    let mut obstacles = Vec::new();
    if let Some(used) = used.clone().find(|it| it.programs > 0) {
        let (programs, some) = (
            count(used.programs, "waiting task"),
            used.program_ids.join(", "),
        );
        obstacles.push(format!(
            "{programs} in engine {engine} would fail ({some}): let each finish, or use --force"
        ));
    }
    let programs: u64 = used.clone().map(|engine| engine.programs).sum();
    let usage = EngineUsage::fetch(connection.channels(), engine).await;
    let unstarted = usage.map_or(0, |usage| usage.tasks.count.saturating_sub(programs));
    if unstarted > 0 {
        let tasks = match unstarted {
            1 => "task or schedule",
            _ => "tasks or schedules",
        };
        obstacles.push(format!(
            "{unstarted} {tasks} would fail to start in engine {engine}: cancel each that `mcp-v8 admin status` \
             lists, or use --force"
        ));
    }
    let templates: u64 = used.clone().map(|it| it.templates).sum();
    if templates > 0 {
        let templates = count(templates, "template");
        obstacles.push(format!(
            "{templates} in engine {engine} would become unusable: rebuild or delete each, or use --force"
        ));
    }
    let sessions: u64 = used.clone().map(|engine| engine.sessions).sum();
    if sessions > 0 {
        let names = session_list(used.flat_map(|engine| &engine.session_names), sessions);
        let sessions = count(sessions, "session");
        obstacles.push(format!(
            "{sessions} in engine {engine} would become unusable{names}: run `mcp-v8 admin engines \
             move {engine} --carry-values`, delete each, or use --force"
        ));
    }
    if !obstacles.is_empty() && !force {
        return Err(AdminError::Refused {
            message: obstacles.join(". "),
        });
    }
    set(connection, form, engine, "retired").await
}

/// Formats some of `total` sessions as a parenthesis.
fn session_list<'a>(sessions: impl Iterator<Item = &'a OwnedName>, total: u64) -> String {
    let names: Vec<_> = sessions
        .map(|session| format!("{:?} of {}", session.name, session.owner))
        .collect();
    match total.saturating_sub(names.len() as u64) {
        0 => format!(" ({})", names.join(", ")),
        omitted => format!(" ({} and {omitted} more)", names.join(", ")),
    }
}
