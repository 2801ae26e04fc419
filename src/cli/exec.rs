//! The `exec` command: runs code locally or on a server.

use std::future::ready;
use std::io::{self, IsTerminal as _, Write as _};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use axum::http::Method;
use bytes::Bytes;
use commands::Sandbox;
use common::caller::Caller;
use common::config::{Config, RunOptions};
use common::error_code::ErrorCode;
use common::hint::{Hint, HintName, Reader};
use egress::Egress;
use futures::StreamExt as _;
use mcp_client::McpServers;
use python::PythonSetup;
use runs::packages::Packages;
use runs::run::{CommandSetup, Event, ExecutionRequest, Runs, RunsParts, ScriptOptions};
use runs::tools::Tools;
use runs::workspace::RunFileRequest;
use serde::Deserialize;
use serde_json::value::RawValue;
use supervisor::{Engine, Options, Workers};
use tokio::signal::unix::{SignalKind, signal};
use wire::{ExecutionBody, ExecutionRequestBody};

use super::args::{ExecArgs, LanguageArg};
use super::excerpt::RunSource;
use super::host_files::HostFiles;
use super::project::Project;
use super::report::Report;
use super::run_stream::{ACCEPT_EVENTS, LiveOutput, RunPrinter, repeat_header};
use super::source::{self, Source};
use super::{Exit, http_client, python_status, terminal};

/// Runs code locally or on a server, and prints the output and result.
pub async fn exec(args: ExecArgs) -> anyhow::Result<Exit> {
    let project = match collect_project(&args) {
        Ok(project) => project,
        Err(error) => return Ok(usage_error(&error)),
    };
    let input = match source::json("--input", args.input.clone()) {
        Ok(input) => input,
        Err(error) => return Ok(usage_error(&error)),
    };
    let script = args.script.read(args.source.as_deref());
    let script = match script
        .and_then(|script| Ok(script.validate(project.source.language.into(), input.as_deref())?))
    {
        Ok(script) => script,
        Err(error) => return Ok(usage_error(&format!("{error:#}"))),
    };
    for warning in &project.warnings {
        eprintln!("mcp-v8: {warning}");
    }
    let source = RunSource {
        code: (!project.is_module).then(|| project.source.code.clone()),
        files: project.files.clone(),
        has_earlier_runs: args.session.is_some() || args.heap.is_some() || args.template.is_some(),
        host_files: HostFiles::new(args.source.as_deref(), args.url.is_some()),
    };
    let json = match &args.url {
        Some(url) => {
            let is_python = project.source.language == LanguageArg::Python;
            let current_step = || async {
                let reply = http_client::send(url, Method::GET, "/api/me", None).await;
                python_status::step_in(&reply.ok()?.body)
            };
            let run = Box::pin(remote(url, &args, project, input, script));
            python_status::showing(is_python, current_step, run).await?
        }
        None => {
            let mut options = args.options.to_options();
            let config = match args.local.to_config(&mut options, project.source.language) {
                Ok(config) => config,
                Err(error) => return Ok(usage_error(&error)),
            };
            Box::pin(local(&args, config, options, project, input, script)).await?
        }
    };
    print_end(&json, args.json, &source)
}

fn collect_project(args: &ExecArgs) -> anyhow::Result<Project> {
    match &args.source {
        Some(argument) if !args.tests.test => {
            if let Some(extra) = args.more_files.first() {
                bail!(
                    "unexpected argument {extra:?}: exec passes no arguments to the code. Pass data with --input, quote \
                     code that contains spaces, or add --test to run several test files"
                );
            }
            let source = Source::read(argument, args.language)?;
            Ok(Project::collect(argument, source)?)
        }
        first => {
            let paths: Vec<_> = first
                .iter()
                .chain(&args.more_files)
                .map(String::as_str)
                .collect();
            Ok(Project::collect_tests(&paths, &args.tests)?)
        }
    }
}

pub(super) fn usage_error(reason: &dyn std::fmt::Display) -> Exit {
    eprintln!("mcp-v8: {reason}");
    Exit::Usage
}

/// Runs the code in local worker processes and streams its console output. Returns the execution as JSON.
async fn local(
    args: &ExecArgs,
    config: Config,
    run_options: RunOptions,
    Project { source, files, .. }: Project,
    input: Option<Arc<RawValue>>,
    script: Option<Arc<ScriptOptions>>,
) -> anyhow::Result<Bytes> {
    let options = Options {
        is_short_lived: true,
        ..Options::new(config.run.runs_ready, config.sandbox)
    };
    let engine = Engine::embedded(embedded_engine::built()).context("cannot load the engine")?;
    let workers = Workers::start(engine, options)
        .await
        .context("cannot start V8")?;
    let egress = Egress::new(&config.net)?;
    let mcp_servers = McpServers::new(&config, &egress)?;
    let packages = Packages::new(&config, &egress, None);
    let (_directory, commands) = match config.commands {
        Some(commands) => {
            let directory =
                tempfile::tempdir().context("cannot create a directory for commands")?;
            let sandbox = Sandbox::start(commands, directory.path(), egress.clone()).await?;
            let checkouts = directory.path().join("checkouts");
            let setup = CommandSetup::new(
                sandbox,
                checkouts,
                &config.run.workspace,
                agents::has_finished,
            )?;
            (Some(directory), Some(setup))
        }
        None => (None, None),
    };
    let runs = Runs::start(RunsParts {
        tools: Some(Tools::new(mcp_servers.clone())),
        commands,
        ..RunsParts::standalone(workers.clone(), egress.clone(), packages, config.run)
    });
    let python = if source.language == LanguageArg::Python {
        PythonSetup::new(&runs, &config.net, &egress, config.state)
    } else {
        None
    };
    let files = RunFileRequest {
        inline: files,
        ..RunFileRequest::default()
    };
    let request = ExecutionRequest {
        code: source.code,
        language: source.language.into(),
        input,
        script,
        options: run_options,
        files: (!files.inline.is_empty()).then(|| Arc::new(files)),
        ..ExecutionRequest::new(&Caller::anonymous_admin())
    };
    let is_python = python.is_some();
    let owner = request.owner.clone();
    let current_step = || ready(runs.python_progress().current(&owner));
    if let Some(python) = python {
        let started = python_status::showing(true, current_step, python.start_standalone(&request));
        started.await.context("cannot set up Python")?;
    }
    // `ctrl_c()` would install the handler only when it is polled, which can be after the first output.
    let mut interrupts = signal(SignalKind::interrupt())?;
    let taken = runs.run(request, None, Some(Duration::ZERO)).await?;
    let id = taken.id;
    let mut events = runs.events(&id)?;
    let mut interrupted = false;
    let mut output = LiveOutput::default();
    let execution = loop {
        let event = tokio::select! {
            event = python_status::showing(is_python, current_step, events.next()) => event,
            // Keep reading after cancelling: the final state also arrives as an event.
            _ = interrupts.recv(), if !interrupted => {
                interrupted = true;
                runs.cancel(&id)?;
                continue;
            }
        };
        match event {
            Some(Event::End(execution)) => break execution,
            Some(_) if args.json || args.script.separate_output => {}
            Some(Event::Line {
                level, text, rest, ..
            }) => output.print_line(level, text, rest)?,
            Some(Event::Partial { level, text }) => output.print(level, &text)?,
            Some(Event::Gap {
                dropped,
                dropped_bytes,
                ..
            }) => output.print_gap(dropped, dropped_bytes),
            None => bail!("the event stream closed before the execution finished"),
        }
    };
    workers.shutdown().await;
    mcp_servers.close().await;
    print_server_failures(&mcp_servers);
    if let Some(commands) = runs.commands() {
        commands.delete_checkouts().await;
    }
    Ok(serde_json::to_vec(&ExecutionBody::from(*execution))?.into())
}

/// Prints the standard error of each MCP server that failed, which no admin command can show after a local run.
fn print_server_failures(servers: &McpServers) {
    for server in servers.status().iter().filter(|it| it.failures > 0) {
        for line in &server.stderr {
            eprintln!("mcp-v8: MCP server {}: {line}", server.name);
        }
    }
}

/// Like [`local`], but on a server, which cancels the execution if this process disconnects.
async fn remote(
    url: &str,
    args: &ExecArgs,
    Project { source, files, .. }: Project,
    input: Option<Arc<RawValue>>,
    script: Option<Arc<ScriptOptions>>,
) -> anyhow::Result<Bytes> {
    let script = Arc::unwrap_or_clone(script.unwrap_or_default());
    let request = ExecutionRequestBody {
        stdin: script.stdin,
        env: Some(script.env).filter(|env| !env.is_empty()),
        cwd: script.cwd,
        separate_output: script.separate_output.then_some(true),
        keep_processes: script.keep_processes.then_some(true),
        code: source.code,
        language: Some(source.language.into()),
        input,
        files,
        session: args.session.clone(),
        heap: args.heap.clone(),
        template: args.template.clone(),
        idempotency_key: args.idempotency_key.clone(),
        ..args.options.to_options().into()
    };
    let body = Some(("application/json", serde_json::to_vec(&request)?.into()));
    let prints_output = !args.json && !args.script.separate_output;
    // A stream is not truncated, and a script may rely on --output-bytes to bound what it reads.
    let is_bounded =
        args.options.to_options().limits.output_bytes.is_some() && !io::stdout().is_terminal();
    let mut headers = vec![repeat_header(args.allow_repeat)];
    headers.extend((prints_output && !is_bounded).then_some(ACCEPT_EVENTS));
    let response =
        super::overload::open_patiently(url, Method::POST, "/api/exec", body, &headers).await?;
    RunPrinter::new(prints_output).read(response).await
}

/// The fields of a problem document that the CLI displays.
#[derive(Deserialize)]
pub(super) struct Problem {
    pub code: String,
    detail: String,
    hint: Option<String>,
    hint_name: Option<HintName>,
    pub field: Option<String>,
}

/// Parses the problem document in an error response.
pub(super) fn problem(reply: &http_client::Reply) -> anyhow::Result<Problem> {
    let Ok(problem) = serde_json::from_slice(&reply.body) else {
        bail!(
            "{}: {}",
            reply.status,
            String::from_utf8_lossy(&reply.body).trim_end()
        );
    };
    Ok(problem)
}

pub(super) fn report_refusal(reply: &http_client::Reply) -> anyhow::Result<Exit> {
    let problem = problem(reply)?;
    let detail = Reader::Person.detail(&problem.detail, problem.field.as_deref());
    eprintln!("mcp-v8: {detail} ({})", problem.code);
    // The node's hint is for those who write a path themselves.
    if problem.code == ErrorCode::NotFound.as_str() {
        eprintln!(
            "the node is too old for this command, or the URL has a wrong path: pass the --url of an upgraded node"
        );
    } else if let Some(hint) = problem.hint {
        eprintln!(
            "{}",
            Reader::Person.hint(&Hint::new(hint, problem.hint_name))
        );
    }
    Ok(Exit::CouldNotRun)
}

/// Prints an error that is a server's refusal, and returns any other error.
pub(super) fn report_if_refused(error: anyhow::Error) -> anyhow::Result<Exit> {
    report_refusal(&error.downcast::<http_client::Refused>()?.0)
}

/// Prints the result or the error of the finished execution in `json`.
pub(super) fn print_end(json: &[u8], as_json: bool, source: &RunSource) -> anyhow::Result<Exit> {
    let mut report = Report::parse(json)?;
    report.locate_error(source);
    let mut out = terminal::stdout();
    if as_json {
        out.write_all(json)?;
        writeln!(out)?;
    } else {
        report.print_streams(&mut out, &mut terminal::stderr())?;
        report.print_end(&mut out, &mut terminal::stderr())?;
    }
    report.exit()
}
