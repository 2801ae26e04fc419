//! The `exec` command: runs code locally or on a server.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use commands::Sandbox;
use common::caller::Caller;
use common::config::{Config, Machine, Settings};
use common::hint::Reader;
use egress::Egress;
use futures::StreamExt as _;
use mcp_client::McpServers;
use serde::Deserialize;
use serde_json::value::RawValue;
use service::packages::Packages;
use service::run::{Allowlists, Event, ExecutionRequest, Runs, ScriptOptions, level_prefix};
use service::workspace::RunFileRequest;
use supervisor::{Engine, Options, Workers};

use super::args::{ExecArgs, LanguageArg};
use super::project::Project;
use super::report::Report;
use super::source::{self, Source};
use super::{Exit, http_client};
use crate::wire::{ExecutionBody, ExecutionRequestBody};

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
    let script =
        match script.and_then(|script| Ok(script.validate(project.source.language.into())?)) {
            Ok(script) => script,
            Err(error) => return Ok(usage_error(&format!("{error:#}"))),
        };
    for warning in &project.warnings {
        eprintln!("mcp-v8: {warning}");
    }
    match &args.url {
        Some(url) => remote(url, &args, project, input, script).await,
        None => local(&args, project, input, script).await,
    }
}

fn collect_project(args: &ExecArgs) -> anyhow::Result<Project> {
    match &args.source {
        Some(argument) if !args.tests.test => {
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

/// Runs the code in local worker processes and streams its console output.
async fn local(
    args: &ExecArgs,
    Project {
        source,
        files,
        is_module,
        ..
    }: Project,
    input: Option<Arc<RawValue>>,
    script: Option<Arc<ScriptOptions>>,
) -> anyhow::Result<Exit> {
    let mut run_options = args.options.to_options();
    // Without a server, the flag grants access instead of narrowing it.
    let allow_net = run_options.allow_net.take();
    if let Err(error) = Allowlists::check_tools(run_options.allow_tools.as_deref()) {
        return Ok(usage_error(&format!("--allow-tools: {error}")));
    }
    let file = match args.config.as_deref().map(Settings::from_file).transpose() {
        Ok(file) => file.unwrap_or_default(),
        Err(error) => return Ok(usage_error(&error)),
    };
    let settings = Settings {
        runs_max: Some(1),
        runs_ready: Some(1),
        sandbox: Some(args.sandbox),
        mount: args.mount.clone(),
        allow_commands: Some(args.allow_commands || source.language == LanguageArg::Bash),
        commands: file.commands.clone(),
        net_ca: args.net_ca.clone(),
        mcp_servers: args.mcp_servers.clone(),
        allow_packages: args.packages.allow_packages.clone(),
        npm_registry: args.packages.npm_registry.clone(),
        npmrc: args.packages.npmrc.clone(),
        npm_hosts: args.packages.npm_hosts.clone(),
        ..Settings::allowing(run_options.limits)
    };
    let settings = settings.or(file.network_settings_only(allow_net));
    let config = match Config::new(settings, &Machine::read()) {
        Ok(config) => config,
        Err(error) => return Ok(usage_error(&error)),
    };
    let package_warnings = config.packages.iter().flat_map(|it| &it.warnings);
    for warning in package_warnings.chain(&config.tools.warnings) {
        eprintln!("mcp-v8: {warning}");
    }
    let options = Options::new(config.run.runs_ready, config.sandbox);
    let engine = Engine::embedded(embedded_engine::built()).context("cannot load the engine")?;
    let workers = Workers::start(engine, options)
        .await
        .context("cannot start V8")?;
    let egress = Egress::new(&config.net)?;
    let mcp_servers = McpServers::new(&config, &egress)?;
    let packages = Packages::new(&config, &egress, None);
    let runs = Runs::standalone(workers.clone(), egress.clone(), packages, config.run);
    let _checkouts = match config.commands {
        Some(commands) => {
            let directory =
                tempfile::tempdir().context("cannot create a directory for commands")?;
            let sandbox = Sandbox::start(commands, directory.path(), egress).await?;
            runs.enable_commands(sandbox, directory.path().join("checkouts"))?;
            Some(directory)
        }
        None => None,
    };
    service::tools::Tools::register(&runs, mcp_servers.clone());
    let files = RunFileRequest {
        given: files,
        ..RunFileRequest::default()
    };
    let request = ExecutionRequest {
        code: source.code,
        language: source.language.into(),
        input,
        script,
        options: run_options,
        files: (!files.given.is_empty()).then(|| Arc::new(files)),
        ..ExecutionRequest::new(&Caller::anonymous_admin())
    };
    let taken = runs.run(request, None, Some(Duration::ZERO)).await?;
    let id = taken.id;
    let mut events = runs.events(&id)?;
    let mut interrupt = std::pin::pin!(tokio::signal::ctrl_c());
    let mut interrupted = false;
    let execution = loop {
        let event = tokio::select! {
            event = events.next() => event,
            // Keep reading after cancelling: the final state also arrives as an event.
            _ = &mut interrupt, if !interrupted => {
                interrupted = true;
                runs.cancel(&id)?;
                continue;
            }
        };
        match event {
            Some(Event::End(execution)) => break execution,
            Some(_) if args.json || args.script.separate_output => {}
            Some(Event::Line { level, text, .. }) => {
                writeln!(io::stdout().lock(), "{}{text}", level_prefix(level))?;
            }
            Some(Event::Gap {
                dropped,
                dropped_bytes,
                ..
            }) => {
                eprintln!(
                    "mcp-v8: dropped {dropped} lines ({dropped_bytes} bytes) that arrived too fast to print"
                );
            }
            None => bail!("the event stream closed before the execution finished"),
        }
    };
    workers.shutdown().await;
    mcp_servers.close().await;
    print_server_failures(&mcp_servers);
    if let Some(commands) = runs.commands() {
        commands.delete_checkouts().await;
    }
    let json = serde_json::to_vec(&ExecutionBody::from(*execution))?;
    print_end(&json, args.json, Report::parse(&json)?, is_module)
}

/// Prints the standard error of each MCP server that failed, which no admin command can show after a local run.
fn print_server_failures(servers: &McpServers) {
    for server in servers.status().iter().filter(|it| it.failures > 0) {
        for line in &server.stderr {
            eprintln!("mcp-v8: MCP server {}: {line}", server.name);
        }
    }
}

/// Runs the code on a server, which cancels the execution if this process disconnects.
async fn remote(
    url: &str,
    args: &ExecArgs,
    Project {
        source,
        files,
        is_module,
        ..
    }: Project,
    input: Option<Arc<RawValue>>,
    script: Option<Arc<ScriptOptions>>,
) -> anyhow::Result<Exit> {
    let script = Arc::unwrap_or_clone(script.unwrap_or_default());
    let request = ExecutionRequestBody {
        stdin: script.stdin,
        env: Some(script.env).filter(|env| !env.is_empty()),
        cwd: script.cwd,
        separate_output: script.separate_output.then_some(true),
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
    let body = Bytes::from(serde_json::to_vec(&request)?);
    let reply = http_client::call(url, "/api/exec", Some(body)).await?;
    if !reply.status.is_success() {
        return report_refusal(&reply);
    }
    let report = Report::parse(&reply.body)?;
    if !args.json && !args.script.separate_output {
        report.print_output(&mut io::stdout().lock())?;
    }
    print_end(&reply.body, args.json, report, is_module)
}

/// The fields of a problem document that the CLI displays.
#[derive(Deserialize)]
pub(super) struct Problem {
    pub code: String,
    detail: String,
    hint: Option<String>,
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
    if let Some(hint) = problem.hint {
        eprintln!("{}", Reader::Person.adapt_hint(&hint));
    }
    Ok(Exit::CouldNotRun)
}

fn print_end(
    json: &[u8],
    as_json: bool,
    mut report: Report,
    is_module: bool,
) -> anyhow::Result<Exit> {
    if is_module {
        report.clear_error_position();
    }
    let mut out = io::stdout().lock();
    if as_json {
        out.write_all(json)?;
        writeln!(out)?;
    } else {
        report.print_streams(&mut out, &mut io::stderr().lock())?;
        report.print_end(&mut out, &mut io::stderr().lock())?;
    }
    report.exit()
}
