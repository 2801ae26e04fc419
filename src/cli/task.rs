//! `mcp-v8 task`: manages tasks through the HTTP API.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use axum::http::Method;
use bytes::Bytes;
use clap::{Args, Subcommand};
use service::tasks::TaskStatus;

use super::args::LanguageArg;
use super::exec::{report_refusal, usage_error};
use super::run_options::RunOptionArgs;
use super::server::Server;
use super::session::{parse, percent_encode};
use super::source::{self, Source};
use super::task_text::{write_details, write_line, write_steps};
use super::{Exit, http_client};
use crate::wire::{
    CreateSessionBody, ForkedFrom, HandOverBody, NewTaskBody, Overlap, SessionBody, TaskBody,
    TaskListBody,
};

/// Maximum number of tasks requested per page.
const PAGE: usize = 1000;
/// Duration of one long poll for a task to finish, in seconds. This is the server's maximum.
const WAIT_SECS: u64 = 60;

/// Arguments of `task`.
#[derive(Debug, Args)]
pub struct TaskArgs {
    #[command(flatten)]
    pub server: Server,
    #[command(subcommand)]
    pub command: TaskCommand,
}

/// The `task` subcommands.
#[derive(Debug, Subcommand)]
pub enum TaskCommand {
    /// Create a task and print its id
    Create(Box<CreateArgs>),
    /// List tasks, newest first
    List {
        /// List only tasks with this status: scheduled, queued, running, succeeded, failed, cancelled or dead
        #[arg(long, value_name = "STATUS")]
        status: Option<String>,
        /// List only tasks in this session
        #[arg(long, value_name = "SESSION")]
        session: Option<String>,
        /// List only tasks with this label; may be repeated
        #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label)]
        labels: Vec<(String, String)>,
        /// List only tasks with these words in their name, code, session or labels
        #[arg(long, value_name = "WORDS")]
        search: Option<String>,
        /// List only tasks that wait for a timer, a signal or an approval
        #[arg(long)]
        waiting: bool,
        /// Maximum number of tasks to list
        #[arg(long, value_name = "N", default_value_t = 100)]
        limit: usize,
    },
    /// Show a task's status and result
    Show {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Wait for a task to finish; the exit code is 0 if it succeeded and 1 otherwise
    Wait {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Print a task's console output
    Log {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// List a task's calls, sleeps, questions, approvals and moves between nodes
    Timeline {
        #[arg(value_name = "TASK")]
        task: String,
        /// List about this many of the latest events
        #[arg(long, value_name = "N", default_value_t = 100)]
        limit: usize,
    },
    /// Run a finished task again as a new task, and print the new id
    Rerun {
        #[arg(value_name = "TASK")]
        task: String,
        /// Run it even if that may repeat side effects
        #[arg(long)]
        force: bool,
    },
    /// Pause a schedule
    Pause {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Resume a paused schedule at its next occurrence
    Resume {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Run a schedule now, and print the new task's id
    Trigger {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Cancel a task
    Cancel {
        #[arg(value_name = "TASK")]
        task: String,
        /// Stop the task immediately, without letting it clean up
        #[arg(long)]
        force: bool,
    },
    /// Send a signal to a task; the task's `signal(NAME)` call resolves with the value
    Signal {
        #[arg(value_name = "TASK")]
        task: String,
        #[arg(value_name = "NAME")]
        name: String,
        /// The signal's value: JSON, or @FILE to read the JSON from a file [default: null]
        #[arg(value_name = "JSON|@FILE", allow_negative_numbers = true)]
        value: Option<String>,
        /// Answer only the question with this id, as shown by `task show`
        #[arg(long, value_name = "ID")]
        question: Option<String>,
    },
    /// List a task's last 100 steps (its committed checkpoints)
    Steps {
        #[arg(value_name = "TASK")]
        task: String,
        /// List only steps before this one
        #[arg(long, value_name = "STEP")]
        before: Option<u64>,
    },
    /// Create a session that holds a task paused at one of its steps; `session resume` continues from there
    Fork {
        #[arg(value_name = "TASK@STEP", value_parser = step)]
        from: (String, u64),
        #[arg(value_name = "SESSION")]
        name: String,
    },
    /// Transfer a task to another owner (admins only): a person, team:NAME, or admin
    Chown {
        #[arg(value_name = "TASK")]
        task: String,
        #[arg(value_name = "OWNER")]
        owner: String,
    },
    /// Delete a finished task
    Delete {
        #[arg(value_name = "TASK")]
        task: String,
    },
}

/// Arguments of `task create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// The code, a file that contains it, or `-` for standard input
    #[arg(value_name = "CODE", required_unless_present = "from")]
    code: Option<String>,
    /// Name the task, for lists and search
    #[arg(long, value_name = "NAME", conflicts_with = "from")]
    name: Option<String>,
    /// Set the language; auto uses the file extension, or else tries JavaScript and then TypeScript
    #[arg(long, value_enum, default_value_t = LanguageArg::Auto)]
    language: LanguageArg,
    /// Resume from a step of another task instead of running new code
    #[arg(long, value_name = "TASK@STEP", value_parser = step, conflicts_with_all = [
        "code", "input", "session", "run_at", "delay_ms", "cron", "retries", "labels", "idempotency_key", "deadline",
        "template", "heap",
    ], conflicts_with_all = RunOptionArgs::ids())]
    from: Option<(String, u64)>,
    /// Fail the task if it has not finished this long after it was due to start, such as 30d
    #[arg(long, value_name = "TIME")]
    deadline: Option<String>,
    /// Choose what happens when --cron fires while the previous task is unfinished [default: allow]
    #[arg(long, value_enum, requires = "cron")]
    overlap: Option<Overlap>,
    /// Set the global `input` to this JSON, or to the JSON in @FILE
    #[arg(long, value_name = "JSON|@FILE")]
    input: Option<String>,
    /// Start the task, or its session if that is new, from this template
    #[arg(long, value_name = "NAME")]
    template: Option<String>,
    /// Run the task in this session
    #[arg(long, value_name = "SESSION")]
    session: Option<String>,
    /// Run the task from this heap, as an unnamed branch
    #[arg(long, value_name = "HEAP", conflicts_with_all = ["session", "template"])]
    heap: Option<String>,
    /// Start no earlier than this time (RFC 3339)
    #[arg(long, value_name = "TIME", conflicts_with_all = ["delay_ms", "cron"])]
    run_at: Option<String>,
    /// Delay the start by this many milliseconds
    #[arg(long, value_name = "MS", conflicts_with = "cron")]
    delay_ms: Option<u64>,
    /// Run repeatedly on this cron schedule
    #[arg(long, value_name = "CRON")]
    cron: Option<String>,
    /// Interpret --cron in this time zone [default: UTC]
    #[arg(long, value_name = "ZONE", requires = "cron")]
    time_zone: Option<String>,
    /// Maximum number of retries after an error [default: 0]
    #[arg(long, value_name = "N")]
    retries: Option<u32>,
    /// Attach a label for filtering; may be repeated
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Make the command safe to retry: the server creates only one task for this key
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
    #[command(flatten)]
    options: RunOptionArgs,
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn step(text: &str) -> Result<(String, u64), &'static str> {
    let parsed = text
        .split_once('@')
        .and_then(|(task, step)| Some((task.to_owned(), step.parse().ok()?)));
    parsed.ok_or("expected TASK@NUMBER, with a step number from `task steps`")
}

/// Sends a request that creates a task, and prints the task's id.
pub(super) async fn submit_task(server: &Server, path: &str, json: Bytes) -> anyhow::Result<Exit> {
    let reply = http_client::call(&server.url, path, Some(json)).await?;
    if !reply.status.is_success() {
        return report_refusal(&reply);
    }
    let task = parse::<TaskBody>(&reply)?;
    for warning in &task.warnings {
        eprintln!("mcp-v8: {warning}");
    }
    server.print_console_address(&format!("tasks/{}", task.task_id));
    server.print(&task, |task, out| writeln!(out, "{}", task.task_id))
}

/// Runs a `task` subcommand.
pub async fn task(args: TaskArgs) -> anyhow::Result<Exit> {
    let TaskArgs { server, command } = args;
    let client = Tasks { server };
    match command {
        TaskCommand::Create(args) => client.create(*args).await,
        TaskCommand::List {
            status,
            session,
            labels,
            search,
            waiting,
            limit,
        } => {
            let waiting = waiting.then(|| "true".to_owned());
            let filters = [
                ("status", status),
                ("session", session),
                ("search", search),
                ("waiting", waiting),
            ];
            client.list(filters, labels, limit).await
        }
        TaskCommand::Timeline { task, limit } => {
            super::task_timeline::print(&client.server, &path(&task, "/timeline"), limit).await
        }
        TaskCommand::Rerun { task, force } => {
            let path = path(&task, &format!("/rerun?force={force}"));
            submit_task(&client.server, &path, Bytes::new()).await
        }
        TaskCommand::Pause { task } => {
            client
                .show(Method::POST, &path(&task, "/pause"), None)
                .await
        }
        TaskCommand::Resume { task } => {
            client
                .show(Method::POST, &path(&task, "/resume"), None)
                .await
        }
        TaskCommand::Trigger { task } => {
            submit_task(&client.server, &path(&task, "/trigger"), Bytes::new()).await
        }
        TaskCommand::Show { task } => client.show(Method::GET, &path(&task, ""), None).await,
        TaskCommand::Wait { task } => client.wait(&task).await,
        TaskCommand::Log { task } => client.log(&task).await,
        TaskCommand::Signal {
            task,
            name,
            value,
            question,
        } => {
            let value = match source::json("the signal", value) {
                Ok(value) => value.map(|it| Bytes::from(it.get().to_owned())),
                Err(error) => return Ok(usage_error(&error)),
            };
            let question = question
                .map(|id| format!("?question={}", percent_encode(&id)))
                .unwrap_or_default();
            let path = path(
                &task,
                &format!("/signals/{}{question}", percent_encode(&name)),
            );
            client.show(Method::POST, &path, value).await
        }
        TaskCommand::Steps { task, before } => {
            let path = path(
                &task,
                &format!("/steps?before={}", before.unwrap_or(u64::MAX)),
            );
            let reply = http_client::call(&client.server.url, &path, None).await?;
            match reply.status.is_success() {
                true => client.server.print(&parse(&reply)?, write_steps),
                false => report_refusal(&reply),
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
                http_client::call(&client.server.url, "/api/sessions", Some(json.into())).await?;
            match reply.status.is_success() {
                true => client
                    .server
                    .print(&parse::<SessionBody>(&reply)?, |it, out| {
                        writeln!(out, "{}", it.name)
                    }),
                false => report_refusal(&reply),
            }
        }
        TaskCommand::Cancel { task, force } => {
            let path = path(&task, &format!("/cancel?force={force}"));
            client.show(Method::POST, &path, None).await
        }
        TaskCommand::Chown { task, owner } => {
            let json = Bytes::from(serde_json::to_vec(&HandOverBody { owner })?);
            let path = path(&task, "/chown");
            client.show(Method::POST, &path, Some(json)).await
        }
        TaskCommand::Delete { task } => {
            let path = path(&task, "");
            let reply = http_client::send(&client.server.url, Method::DELETE, &path, None).await?;
            match reply.status.is_success() {
                true => Ok(Exit::Completed),
                false => report_refusal(&reply),
            }
        }
    }
}

fn path(task: &str, rest: &str) -> String {
    format!("/api/tasks/{}{rest}", percent_encode(task))
}

/// A client for a server's task routes.
struct Tasks {
    server: Server,
}

impl Tasks {
    async fn create(&self, args: CreateArgs) -> anyhow::Result<Exit> {
        if let Some((task, step)) = &args.from {
            return submit_task(
                &self.server,
                &path(task, &format!("/steps/{step}/resume")),
                Bytes::new(),
            )
            .await;
        }
        let input = match source::json("--input", args.input) {
            Ok(input) => input,
            Err(error) => return Ok(usage_error(&error)),
        };
        let source = match Source::read(&args.code.unwrap_or_default(), args.language) {
            Ok(source) => source,
            Err(error) => return Ok(usage_error(&error)),
        };
        let body = NewTaskBody {
            name: args.name,
            code: source.code,
            language: Some(source.language.into()),
            input,
            session: args.session,
            heap: args.heap,
            template: args.template,
            run_at: args.run_at,
            delay_ms: args.delay_ms,
            cron: args.cron,
            deadline: args.deadline,
            overlap: args.overlap,
            time_zone: args.time_zone,
            retries: args.retries,
            labels: args.labels.into_iter().collect::<BTreeMap<_, _>>(),
            idempotency_key: args.idempotency_key,
            ..args.options.to_options().into()
        };
        submit_task(
            &self.server,
            "/api/tasks",
            serde_json::to_vec(&body)?.into(),
        )
        .await
    }

    async fn list(
        &self,
        filters: [(&str, Option<String>); 4],
        labels: Vec<(String, String)>,
        limit: usize,
    ) -> anyhow::Result<Exit> {
        let mut filter = String::new();
        let labels: Vec<_> = labels
            .into_iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let labels = (!labels.is_empty()).then(|| labels.join(","));
        for (name, value) in filters.into_iter().chain([("labels", labels)]) {
            if let Some(value) = value {
                filter.push_str(&format!("&{name}={}", percent_encode(&value)));
            }
        }
        let mut all = TaskListBody {
            tasks: Vec::new(),
            next_cursor: None,
        };
        loop {
            let page = PAGE.min(limit - all.tasks.len());
            let cursor = all.next_cursor.take();
            let cursor = cursor.map_or(String::new(), |it| {
                format!("&cursor={}", percent_encode(&it))
            });
            let path = format!("/api/tasks?limit={page}{filter}{cursor}");
            let reply = http_client::call(&self.server.url, &path, None).await?;
            if !reply.status.is_success() {
                return report_refusal(&reply);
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
                return report_refusal(&reply);
            }
            let task: TaskBody = parse(&reply)?;
            if task.status == TaskStatus::Scheduled {
                anyhow::bail!(
                    "this task is a cron schedule and never finishes: wait for one of the tasks it creates"
                );
            }
            if task.status.is_final() {
                self.server.print(&task, write_details)?;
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
            return report_refusal(&reply);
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
                    return report_refusal(&reply);
                }
                parse::<crate::wire::OutputBody>(&reply)?.data
            }
        };
        io::stdout().write_all(output.as_bytes())?;
        Ok(Exit::Completed)
    }

    /// Sends a request whose response is a task, and prints that task.
    async fn show(&self, method: Method, path: &str, json: Option<Bytes>) -> anyhow::Result<Exit> {
        let body = json.map(|json| ("application/json", json));
        let reply = http_client::send(&self.server.url, method, path, body).await?;
        if !reply.status.is_success() {
            return report_refusal(&reply);
        }
        self.print_details(&parse(&reply)?)
    }

    fn print_details(&self, task: &TaskBody) -> anyhow::Result<Exit> {
        let address = self
            .server
            .console_address(&format!("tasks/{}", task.task_id));
        self.server.print(task, |task, out| {
            write_details(task, out)?;
            writeln!(out, "console   {address}")
        })
    }
}
