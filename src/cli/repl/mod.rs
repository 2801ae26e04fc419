//! `mcp-v8 repl`: an interactive prompt for a session.
//!
//! The REPL is a client of the HTTP API, also when its node runs in the same process. It tries another node only
//! if a run cannot have started. Its idempotency key only lets a node forward the run again where the node knows that
//! to be safe.

mod client;
mod commands;
mod completion;
mod input;

use std::io::{self, IsTerminal as _};

use anyhow::{anyhow, bail};
use axum::Router;
use bytes::Bytes;
use clap::builder::ArgPredicate;
use clap::{ArgGroup, Args, ValueEnum};
use common::config::RunOptions;
use common::util::error_chain::error_chain;
use common::util::hex;
use tokio::signal::ctrl_c;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use wire::{ExecutionRequestBody, SessionBody};

use self::client::{Client, Retries, had_no_effect, is_disconnect};
use self::input::InputReader;
use super::Exit;
use super::args::LanguageArg;
use super::excerpt::RunSource;
use super::exec::{print_end, report_if_refused, usage_error};
use super::exit::is_stdout_closed;
use super::host_files::HostFiles;
use super::local_args::LocalArgs;
use super::project::is_unfinished;
use super::python_status;
use super::run_options::RunOptionArgs;
use super::run_stream::{ACCEPT_EVENTS, RunPrinter, repeat_header};
use super::server::DEFAULT_URL;
use crate::server::with_temporary_node;

const LOCAL_SESSION: &str = "local";
/// Makes the worker store the result in `_`. As part of the code, it also applies when a migration replays the run.
const RESULT_DIRECTIVE: &str = "\n//# mcp-v8:repl";
const STOPPED_WAITING: &str = "stopped waiting; .log shows whether the input took effect";
const NOT_REPEATED: &str =
    "it is not repeated, in case it had side effects; .log shows if it was committed";

/// Arguments of `repl`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mcp-v8 repl
  mcp-v8 repl --language python
  mcp-v8 repl --session demo --url n1:8080,n2:8080,n3:8080

Without a server, the session ends with the REPL. Type .help for the commands.")]
#[command(group = ArgGroup::new("server").args(["url", "session", "template"]).multiple(true))]
pub struct ReplArgs {
    /// Use these nodes of one cluster, comma-separated, and switch to the next if one fails [default with --session or
    /// --template: http://127.0.0.1:8080]
    #[arg(
        long,
        env = "MCP_V8_URL",
        value_name = "URL",
        value_delimiter = ',',
        default_value_if("session", ArgPredicate::IsPresent, DEFAULT_URL),
        default_value_if("template", ArgPredicate::IsPresent, DEFAULT_URL)
    )]
    url: Vec<String>,
    /// Continue or create this session on the server [default: a new name]
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    session: Option<String>,
    /// Start a new session from this template on the server
    #[arg(long, value_name = "NAME")]
    template: Option<String>,
    /// Start in this language; .language switches
    #[arg(long, value_enum, default_value_t = ReplLanguage::JavaScript)]
    language: ReplLanguage,
    /// Print one line of JSON for each input
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    options: RunOptionArgs,
    #[command(flatten)]
    local: LocalArgs,
}

/// The language of the inputs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ReplLanguage {
    /// JavaScript or TypeScript
    #[default]
    #[value(name = "javascript", aliases = ["js", "typescript", "ts", "auto"])]
    JavaScript,
    /// Python; an empty line ends a block
    #[value(alias = "py")]
    Python,
}

impl From<ReplLanguage> for LanguageArg {
    fn from(language: ReplLanguage) -> Self {
        match language {
            ReplLanguage::JavaScript => Self::Auto,
            ReplLanguage::Python => Self::Python,
        }
    }
}

/// Runs the REPL until its input ends.
pub async fn repl(args: ReplArgs) -> anyhow::Result<Exit> {
    let mut options = args.options.to_options();
    if !args.url.is_empty() {
        let client = Client::connect(&args.url).await?;
        let session = args.session.clone().map_or_else(generated_name, Ok)?;
        return Box::pin(
            Repl {
                client,
                session,
                language: args.language,
                options,
                args,
            }
            .run(),
        )
        .await;
    }
    let config = match args.local.to_config(&mut options, args.language.into()) {
        Ok(config) => config,
        Err(error) => return Ok(usage_error(&error)),
    };
    let run = async move |router: Router| {
        let repl = Repl {
            client: Client::Local(router),
            session: LOCAL_SESSION.to_owned(),
            language: args.language,
            options,
            args,
        };
        Box::pin(repl.run()).await
    };
    Box::pin(with_temporary_node(config, run)).await
}

/// A stored run's code as the user typed it.
pub fn typed_code(code: &str) -> &str {
    code.strip_suffix(RESULT_DIRECTIVE).unwrap_or(code)
}

fn random_hex(bytes: usize) -> anyhow::Result<String> {
    let mut random = vec![0_u8; bytes];
    getrandom::fill(&mut random).map_err(|error| anyhow!("can't get random bytes: {error}"))?;
    Ok(hex::encode(&random))
}

fn generated_name() -> anyhow::Result<String> {
    Ok(format!("repl-{}", random_hex(5)?))
}

struct Repl {
    client: Client,
    /// The name of the current session.
    session: String,
    language: ReplLanguage,
    options: RunOptions,
    args: ReplArgs,
}

impl Repl {
    async fn run(mut self) -> anyhow::Result<Exit> {
        let is_interactive = io::stdin().is_terminal();
        let session = self.read::<SessionBody>(&self.session, "").await?;
        if is_interactive {
            eprintln!(
                "{} Type .help for the commands.",
                self.describe(session.as_ref())
            );
        }
        // The editor restores the handler that it finds, so ours must be installed first.
        let mut interrupts = signal(SignalKind::interrupt())?;
        let mut input = InputReader::start(self.client.clone());
        let mut has_failed = false;
        loop {
            let text = tokio::select! {
                biased;
                _ = interrupts.recv(), if !is_interactive => return Ok(Exit::Cancelled),
                text = input.read(&self.session, self.language) => text?,
            };
            let Some(text) = text.filter(|text| text.trim() != ".exit") else {
                break;
            };
            match Box::pin(self.handle(text.trim()))
                .await
                .or_else(report_if_refused)
            {
                Ok(exit) => has_failed |= exit != Exit::Completed,
                Err(error) if is_stdout_closed(error.as_ref()) => return Err(error),
                Err(error) => {
                    eprintln!("mcp-v8: {}", error_chain(error.as_ref()));
                    has_failed = true;
                }
            }
        }
        if is_interactive && !self.args.url.is_empty() {
            let urls = self.args.url.join(",");
            eprintln!(
                "To continue: mcp-v8 repl --url {urls} --session {:?}",
                self.session
            );
        }
        Ok(if has_failed && !is_interactive {
            Exit::Failed
        } else {
            Exit::Completed
        })
    }

    fn describe(&self, session: Option<&SessionBody>) -> String {
        let state = session.map_or_else(|| "new".to_owned(), SessionBody::runs);
        match self.client.url() {
            Some(url) => format!("Session {} ({state}) on {url}.", self.session),
            None => format!("Session {} ({state}), deleted on exit.", self.session),
        }
    }

    async fn handle(&mut self, text: &str) -> anyhow::Result<Exit> {
        if commands::is_command(text) {
            tokio::select! {
                done = Box::pin(self.command(text)) => done?,
                _ = ctrl_c() => bail!(STOPPED_WAITING),
            }
        } else if !text.is_empty() {
            return self.evaluate(text).await;
        }
        Ok(Exit::Completed)
    }

    async fn evaluate(&self, code: &str) -> anyhow::Result<Exit> {
        // Another line would move the position of the syntax error. Python sets `_` in every run.
        let directive = if self.language == ReplLanguage::Python || is_unfinished(code) {
            ""
        } else {
            RESULT_DIRECTIVE
        };
        let request = ExecutionRequestBody {
            code: format!("{code}{directive}"),
            language: Some(LanguageArg::from(self.language).into()),
            session: Some(self.session.clone()),
            template: self.args.template.clone(),
            idempotency_key: Some(random_hex(16)?),
            ..self.options.clone().into()
        };
        let request = Bytes::from(serde_json::to_vec(&request)?);
        let printer = RunPrinter::new(!self.args.json);
        let execution_id = printer.execution_id();
        let cancelled = CancellationToken::new();
        let current_step = || async {
            python_status::step_in(&self.client.send_once("/api/me", None).await.ok()?.body)
        };
        let run = Box::pin(self.send_run(request, printer, &cancelled));
        let is_python = self.language == ReplLanguage::Python;
        let json = tokio::select! {
            biased;
            interrupted = self.cancel_on_interrupt(execution_id, &cancelled) => {
                interrupted?;
                bail!(STOPPED_WAITING)
            }
            json = python_status::showing(is_python, current_step, run) => json?,
        };
        let source = RunSource {
            code: Some(code.to_owned()),
            has_earlier_runs: true,
            host_files: HostFiles::new(None, !self.args.url.is_empty()),
            ..RunSource::default()
        };
        print_end(&json, self.args.json, &source)
    }

    /// Sends a run until a node may have started it, or until it is `cancelled`.
    async fn send_run(
        &self,
        request: Bytes,
        printer: RunPrinter,
        cancelled: &CancellationToken,
    ) -> anyhow::Result<Bytes> {
        let mut retries = Retries::default();
        while !cancelled.is_cancelled() {
            let response = self
                .client
                .open(
                    "/api/exec",
                    Some(request.clone()),
                    &[ACCEPT_EVENTS, repeat_header(false)],
                )
                .await;
            let outcome = match response {
                Ok(response) => printer.read(response).await,
                Err(error) => Err(error),
            };
            match outcome {
                Ok(json) => return Ok(json),
                Err(error) if !printer.has_started() && had_no_effect(&error) => {
                    retries.prepare(&self.client, error).await?
                }
                Err(error) if is_disconnect(&error) => {
                    let url = self.client.url().unwrap_or("the node");
                    self.client.select_next_node();
                    bail!("lost the connection to {url} during the run\n{NOT_REPEATED}");
                }
                Err(error) => return Err(error),
            }
        }
        bail!(STOPPED_WAITING)
    }

    /// Cancels the run at the first Ctrl-C, and returns at the second.
    async fn cancel_on_interrupt(
        &self,
        mut execution_id: watch::Receiver<String>,
        cancelled: &CancellationToken,
    ) -> io::Result<()> {
        ctrl_c().await?;
        cancelled.cancel();
        eprintln!();
        let cancel = async {
            // The id arrives when a node accepts the run, and changes if the session moves.
            while execution_id.changed().await.is_ok() {
                let path = format!(
                    "/api/executions/{}/cancel",
                    *execution_id.borrow_and_update()
                );
                // The run's own stream reports whether it was cancelled, had finished, or was lost.
                let _ = self.client.send_once(&path, Some(Bytes::new())).await;
            }
            std::future::pending::<io::Result<()>>().await
        };
        tokio::select! {
            outcome = cancel => outcome,
            outcome = ctrl_c() => outcome,
        }
    }
}
