//! `mcp-v8 task`: manages tasks through the HTTP API.

use std::collections::BTreeMap;

use axum::http::Method;
use bytes::Bytes;
use tasks::TaskStatus;
use wire::{
    CreateSessionBody, ForkedFrom, HandOverBody, NewTaskBody, SessionBody, StepListBody, TaskBody,
    TaskListBody,
};

use super::args::LanguageArg;
use super::exec::{report_refusal, usage_error};
use super::project::Project;
use super::server::Server;
use super::session::{parse, percent_encode};
use super::source::{self, Source};
use super::task_args::{CreateArgs, TaskArgs, TaskCommand};
use super::task_text::{write_details, write_line, write_steps};
use super::{Exit, http_client, lists, task_follow};

/// Maximum number of tasks requested per page.
const PAGE: usize = 1000;
/// Duration of one long poll for a task to finish, in seconds. This is the server's maximum.
const WAIT_SECS: u64 = 60;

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
        TaskCommand::Log { task, follow: true } => {
            task_follow::follow(&client.server, &path(&task, "/events")).await
        }
        TaskCommand::Log { task, .. } => client.log(&task).await,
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
            client.signal(&path, &name, value).await
        }
        TaskCommand::Steps { task, before } => {
            let path = path(
                &task,
                &format!("/steps?cursor={}", before.unwrap_or(u64::MAX)),
            );
            let reply = http_client::call(&client.server.url, &path, None).await?;
            match reply.status.is_success() {
                true => {
                    let page: StepListBody = parse(&reply)?;
                    let note = page
                        .next_cursor
                        .as_ref()
                        .map(|step| format!("(use --before {step} to show earlier steps)"));
                    let table = || lists::steps(&page.steps).note(note);
                    client.server.print_list(&page, table, write_steps)
                }
                false => report_refusal(&reply),
            }
        }
        TaskCommand::Fork {
            from: (task, step),
            name,
        } => {
            let from = Some(ForkedFrom::Step { task, step });
            let json = serde_json::to_vec(&CreateSessionBody {
                name: Some(name),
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
                true => client.server.print_deleted(&task),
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
        let argument = args.code.unwrap_or_default();
        let source = match Source::read(&argument, args.language) {
            Ok(source) => source,
            Err(error) => return Ok(usage_error(&error)),
        };
        let (source, files) = if source.language == LanguageArg::Python {
            let project = match Project::collect(&argument, source) {
                Ok(project) => project,
                Err(error) => return Ok(usage_error(&error)),
            };
            for warning in &project.warnings {
                eprintln!("mcp-v8: {warning}");
            }
            (project.source, project.files)
        } else {
            (source, BTreeMap::new())
        };
        let body = NewTaskBody {
            files,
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
        let labels = (!labels.is_empty()).then(|| serde_json::Value::from_iter(labels).to_string());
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
        let table = || lists::tasks(&all.tasks);
        self.server.print_list(&all, table, |all, out| {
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
                parse::<wire::OutputBody>(&reply)?.data
            }
        };
        let json = serde_json::json!({ "output": output });
        self.server
            .print(&json, |_, out| out.write_all(output.as_bytes()))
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

    /// Sends a signal. The confirmation goes to standard error, because scripts read the task from standard output.
    async fn signal(&self, path: &str, name: &str, value: Option<Bytes>) -> anyhow::Result<Exit> {
        let body = value.map(|json| ("application/json", json));
        let reply = http_client::send(&self.server.url, Method::POST, path, body).await?;
        if !reply.status.is_success() {
            return report_refusal(&reply);
        }
        let task: TaskBody = parse(&reply)?;
        let exit = self.print_details(&task)?;
        // A signal that the task waits for wakes it. One that is merely early is no reason for a remark.
        let parked = task.waiting.iter().filter(|waiting| waiting.parked);
        let awaited = Vec::from_iter(parked.flat_map(|it| &it.signals).map(|ask| &ask.name));
        let is_unexpected = task.signals_kept.is_some() && awaited.iter().all(|it| *it != name);
        let note = match awaited.first() {
            Some(other) if is_unexpected => {
                format!(
                    "; it waits for {other:?}, so this signal stays buffered until it asks for {name:?}"
                )
            }
            _ => String::new(),
        };
        let id = &task.task_id;
        eprintln!("mcp-v8: the signal {name:?} was delivered to task {id}{note}");
        Ok(exit)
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
