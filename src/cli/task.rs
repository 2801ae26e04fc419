//! `mcp-v8 task`: what people ask of tasks, over HTTP.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use axum::http::Method;
use bytes::Bytes;
use clap::{Args, Subcommand};

use super::Exit;
use super::args::{LanguageArg, TimeoutArgs};
use super::exec::{refused, wrong};
use super::http_client;
use super::server::Server;
use super::session::{escaped, parse};
use super::source::{self, Source};
use super::task_text::{write_line, write_steps, write_whole};
use crate::service::tasks::TaskStatus;
use crate::wire::{
    CreateSessionBody, ForkedFrom, HandOverBody, NewTaskBody, Overlap, SessionBody, TaskBody,
    TaskListBody,
};

/// A page of a list.
const PAGE: usize = 1000;
/// One question for a task's end waits so long, in seconds; the server's most.
const WAIT_SECS: u64 = 60;

/// Which server, and what to do there.
#[derive(Debug, Args)]
pub struct TaskArgs {
    #[command(flatten)]
    pub server: Server,
    #[command(subcommand)]
    pub command: TaskCommand,
}

/// What to do with tasks.
#[derive(Debug, Subcommand)]
pub enum TaskCommand {
    /// Make one, and print its id
    Create(Box<CreateArgs>),
    /// Which there are, the newest first
    List {
        /// Only those that stand so: scheduled, queued, running, succeeded, failed, cancelled, dead
        #[arg(long, value_name = "STATUS")]
        status: Option<String>,
        /// Only those of this session
        #[arg(long, value_name = "SESSION")]
        session: Option<String>,
        /// Only those with this label; may be given more than once
        #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label)]
        labels: Vec<(String, String)>,
        /// At most so many
        #[arg(long, value_name = "N", default_value_t = 100)]
        limit: usize,
    },
    /// Where one stands, and what came of it
    Show {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Wait for its end; ends with 0 when it has succeeded, else with 1
    Wait {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// What its console has printed
    Log {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Stop one for good
    Cancel {
        #[arg(value_name = "TASK")]
        task: String,
        /// At once: it does not clean up
        #[arg(long)]
        force: bool,
    },
    /// Send what its `signal(NAME)` resolves with
    Signal {
        #[arg(value_name = "TASK")]
        task: String,
        #[arg(value_name = "NAME")]
        name: String,
        /// As JSON or in a file [default: null]
        #[arg(value_name = "JSON|@FILE", allow_negative_numbers = true)]
        value: Option<String>,
        /// For this question alone, as `task show` tells it
        #[arg(long, value_name = "ID")]
        question: Option<String>,
    },
    /// The states that it has committed, the last 100
    Steps {
        #[arg(value_name = "TASK")]
        task: String,
        /// Those before this one
        #[arg(long, value_name = "STEP")]
        before: Option<u64>,
    },
    /// Make a session in which it stands still as it stood at a step; `session resume` goes on from there
    Fork {
        #[arg(value_name = "TASK@STEP", value_parser = step)]
        from: (String, u64),
        #[arg(value_name = "SESSION")]
        name: String,
    },
    /// Give one to another owner, for admins: a person, team:NAME, or admin
    Chown {
        #[arg(value_name = "TASK")]
        task: String,
        #[arg(value_name = "OWNER")]
        owner: String,
    },
    /// Forget one that has ended
    Delete {
        #[arg(value_name = "TASK")]
        task: String,
    },
}

/// A task to be made.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// The code, a file with it, or `-` for the standard input
    #[arg(value_name = "CODE", required_unless_present = "from")]
    code: Option<String>,
    /// In place of code: go on from a step of another task
    #[arg(long, value_name = "TASK@STEP", value_parser = step, conflicts_with_all = [
        "code", "input", "session", "run_at", "delay_ms", "cron", "retries", "labels", "idempotency_key", "deadline", "TimeoutArgs",
    ])]
    from: Option<(String, u64)>,
    /// It fails when it has not ended so long after its time, such as 30d
    #[arg(long, value_name = "TIME")]
    deadline: Option<String>,
    /// What a time of --cron does while the last task has not ended [default: allow]
    #[arg(long, value_enum, requires = "cron")]
    overlap: Option<Overlap>,
    /// The global `input`, as JSON or in a file
    #[arg(long, value_name = "JSON|@FILE")]
    input: Option<String>,
    /// The session that it runs in
    #[arg(long, value_name = "SESSION")]
    session: Option<String>,
    /// Not before this time (RFC 3339)
    #[arg(long, value_name = "TIME", conflicts_with_all = ["delay_ms", "cron"])]
    run_at: Option<String>,
    /// Not before so many milliseconds have passed
    #[arg(long, value_name = "MS", conflicts_with = "cron")]
    delay_ms: Option<u64>,
    /// Again and again, at the times of a cron expression
    #[arg(long, value_name = "CRON")]
    cron: Option<String>,
    /// Their time zone [default: UTC]
    #[arg(long, value_name = "ZONE", requires = "cron")]
    time_zone: Option<String>,
    /// How often it is tried again after an error [default: 0]
    #[arg(long, value_name = "N")]
    retries: Option<u32>,
    /// A label to find it by; may be given more than once
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Makes a repeated command safe
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
    #[command(flatten)]
    timeout: TimeoutArgs,
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("a label is NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn step(text: &str) -> Result<(String, u64), &'static str> {
    let parsed = text
        .split_once('@')
        .and_then(|(task, step)| Some((task.to_owned(), step.parse().ok()?)));
    parsed.ok_or("a step is TASK@NUMBER, as `task steps` counts them")
}

/// Makes a task by a request, and prints its id.
pub(super) async fn make(server: &Server, path: &str, json: Bytes) -> anyhow::Result<Exit> {
    let reply = http_client::call(&server.url, path, Some(json)).await?;
    if !reply.status.is_success() {
        return refused(&reply);
    }
    let task = parse::<TaskBody>(&reply)?;
    for warning in &task.warnings {
        eprintln!("mcp-v8: {warning}");
    }
    server.print(&task, |task, out| writeln!(out, "{}", task.task_id))
}

/// Does what the command line says.
pub async fn task(args: TaskArgs) -> anyhow::Result<Exit> {
    let TaskArgs { server, command } = args;
    let asked = Tasks { server };
    match command {
        TaskCommand::Create(args) => asked.create(*args).await,
        TaskCommand::List {
            status,
            session,
            labels,
            limit,
        } => asked.list(status, session, labels, limit).await,
        TaskCommand::Show { task } => asked.show(Method::GET, &path(&task, ""), None).await,
        TaskCommand::Wait { task } => asked.wait(&task).await,
        TaskCommand::Log { task } => asked.log(&task).await,
        TaskCommand::Signal {
            task,
            name,
            value,
            question,
        } => {
            let value = match source::json("the signal", value) {
                Ok(value) => value.map(|it| Bytes::from(it.get().to_owned())),
                Err(error) => return Ok(wrong(&error)),
            };
            let question = question
                .map(|id| format!("?question={}", escaped(&id)))
                .unwrap_or_default();
            let path = path(&task, &format!("/signals/{}{question}", escaped(&name)));
            asked.show(Method::POST, &path, value).await
        }
        TaskCommand::Steps { task, before } => {
            let path = path(
                &task,
                &format!("/steps?before={}", before.unwrap_or(u64::MAX)),
            );
            let reply = http_client::call(&asked.server.url, &path, None).await?;
            match reply.status.is_success() {
                true => asked.server.print(&parse(&reply)?, write_steps),
                false => refused(&reply),
            }
        }
        TaskCommand::Fork {
            from: (task, step),
            name,
        } => {
            let from = Some(ForkedFrom::Step { task, step });
            let json = serde_json::to_vec(&CreateSessionBody {
                name,
                from,
                ..CreateSessionBody::default()
            })?;
            let reply =
                http_client::call(&asked.server.url, "/api/sessions", Some(json.into())).await?;
            match reply.status.is_success() {
                true => asked
                    .server
                    .print(&parse::<SessionBody>(&reply)?, |it, out| {
                        writeln!(out, "{}", it.name)
                    }),
                false => refused(&reply),
            }
        }
        TaskCommand::Cancel { task, force } => {
            let path = path(&task, &format!("/cancel?force={force}"));
            asked.show(Method::POST, &path, None).await
        }
        TaskCommand::Chown { task, owner } => {
            let json = Bytes::from(serde_json::to_vec(&HandOverBody { owner })?);
            let path = path(&task, "/chown");
            asked.show(Method::POST, &path, Some(json)).await
        }
        TaskCommand::Delete { task } => {
            let path = path(&task, "");
            let reply = http_client::send(&asked.server.url, Method::DELETE, &path, None).await?;
            match reply.status.is_success() {
                true => Ok(Exit::Completed),
                false => refused(&reply),
            }
        }
    }
}

fn path(task: &str, rest: &str) -> String {
    format!("/api/tasks/{}{rest}", escaped(task))
}

/// What a server is asked.
struct Tasks {
    server: Server,
}

impl Tasks {
    async fn create(&self, args: CreateArgs) -> anyhow::Result<Exit> {
        if let Some((task, step)) = &args.from {
            return make(
                &self.server,
                &path(task, &format!("/steps/{step}/resume")),
                Bytes::new(),
            )
            .await;
        }
        let input = match source::json("--input", args.input) {
            Ok(input) => input,
            Err(error) => return Ok(wrong(&error)),
        };
        let source = match Source::read(&args.code.unwrap_or_default(), LanguageArg::Auto) {
            Ok(source) => source,
            Err(error) => return Ok(wrong(&error)),
        };
        let body = NewTaskBody {
            code: source.code,
            language: Some(source.language.into()),
            input,
            session: args.session,
            run_at: args.run_at,
            delay_ms: args.delay_ms,
            cron: args.cron,
            deadline: args.deadline,
            overlap: args.overlap,
            time_zone: args.time_zone,
            retries: args.retries,
            labels: args.labels.into_iter().collect::<BTreeMap<_, _>>(),
            idempotency_key: args.idempotency_key,
            timeout_ms: args.timeout.ms(),
            ..NewTaskBody::default()
        };
        make(
            &self.server,
            "/api/tasks",
            serde_json::to_vec(&body)?.into(),
        )
        .await
    }

    async fn list(
        &self,
        status: Option<String>,
        session: Option<String>,
        labels: Vec<(String, String)>,
        limit: usize,
    ) -> anyhow::Result<Exit> {
        let mut filter = String::new();
        let labels: Vec<_> = labels
            .into_iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let labels = (!labels.is_empty()).then(|| labels.join(","));
        for (name, value) in [("status", status), ("session", session), ("labels", labels)] {
            if let Some(value) = value {
                filter.push_str(&format!("&{name}={}", escaped(&value)));
            }
        }
        let mut all = TaskListBody {
            tasks: Vec::new(),
            next_cursor: None,
        };
        loop {
            let page = PAGE.min(limit - all.tasks.len());
            let cursor = all.next_cursor.take();
            let cursor = cursor.map_or(String::new(), |it| format!("&cursor={}", escaped(&it)));
            let path = format!("/api/tasks?limit={page}{filter}{cursor}");
            let reply = http_client::call(&self.server.url, &path, None).await?;
            if !reply.status.is_success() {
                return refused(&reply);
            }
            let page: TaskListBody = parse(&reply)?;
            all.tasks.extend(page.tasks);
            all.next_cursor = page.next_cursor;
            if all.next_cursor.is_none() || all.tasks.len() >= limit {
                break;
            }
        }
        self.server.print(&all, |all, out| {
            all.tasks.iter().try_for_each(|task| write_line(task, out))
        })
    }

    async fn wait(&self, task: &str) -> anyhow::Result<Exit> {
        let path = path(task, &format!("?wait={WAIT_SECS}"));
        loop {
            let reply = http_client::call(&self.server.url, &path, None).await?;
            if !reply.status.is_success() {
                return refused(&reply);
            }
            let task: TaskBody = parse(&reply)?;
            if task.status == TaskStatus::Scheduled {
                anyhow::bail!("the task makes others at times and has no end of its own");
            }
            if task.status.is_final() {
                self.server.print(&task, write_whole)?;
                return Ok(match task.status {
                    TaskStatus::Succeeded => Exit::Completed,
                    _ => Exit::Failed,
                });
            }
        }
    }

    async fn log(&self, task: &str) -> anyhow::Result<Exit> {
        let reply = http_client::call(&self.server.url, &path(task, "?wait=0"), None).await?;
        if !reply.status.is_success() {
            return refused(&reply);
        }
        let known: TaskBody = parse(&reply)?;
        let output = match &known.report {
            Some(report)
                if known.status.is_final()
                    && !(report.output.is_empty() && known.steps.is_some()) =>
            {
                report.output.clone()
            }
            _ => {
                let path = path(task, "/log?byte_limit=1048576");
                let reply = http_client::call(&self.server.url, &path, None).await?;
                if !reply.status.is_success() {
                    return refused(&reply);
                }
                parse::<crate::wire::OutputBody>(&reply)?.data
            }
        };
        io::stdout().write_all(output.as_bytes())?;
        Ok(Exit::Completed)
    }

    /// What answers with a task.
    async fn show(&self, method: Method, path: &str, json: Option<Bytes>) -> anyhow::Result<Exit> {
        let body = json.map(|json| ("application/json", json));
        let reply = http_client::send(&self.server.url, method, path, body).await?;
        if !reply.status.is_success() {
            return refused(&reply);
        }
        self.server.print(&parse::<TaskBody>(&reply)?, write_whole)
    }
}
