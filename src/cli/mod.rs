//! The command-line interface: parses arguments, dispatches subcommands and sets the exit code.

// First, so that its macro is in scope in the other modules.
#[macro_use]
mod terminal;

mod admin;
mod agent;
mod approvals;
mod args;
mod completions;
mod copy;
mod docs;
mod doctor;
mod engine;
mod environment;
mod event_stream;
mod excerpt;
mod exec;
mod exit;
mod extract;
mod forward;
mod health;
mod health_probe;
mod host_files;
mod http_client;
mod image;
mod key;
mod lists;
mod local_args;
mod migrate;
mod overload;
mod package_args;
mod plural;
mod progress;
mod project;
mod python_status;
mod repl;
mod report;
mod run_options;
mod run_stream;
mod sandbox;
mod sandbox_commands;
mod script_args;
mod server;
mod session;
mod session_args;
mod short_help;
mod source;
mod stdin_probe;
mod table;
mod tag;
mod task;
mod task_args;
mod task_follow;
mod task_text;
mod task_timeline;
mod template;

use std::future::Future;
use std::io::Write as _;
use std::process::ExitCode;

use clap::builder::UnknownArgumentValueParser;
use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, CommandFactory as _, FromArgMatches as _};
use common::config::{Config, LogFormat, Machine, Settings};
use common::util::error_chain::error_chain;
use rustix::fs::Mode;
use rustix::process::umask;

use self::args::{Cli, Command, ServeArgs};
pub use self::docs::ManualPage;
#[cfg(test)]
pub use self::environment::variables;
pub use self::exit::Exit;
use crate::telemetry;

/// Parses the command line and runs the selected command.
pub fn main(manual: &[ManualPage]) -> ExitCode {
    restrict_umask();
    grow_descriptor_table();
    let command = short_help::shorten(environment::with_variables(Cli::command()))
        .arg(rejected_port_flag())
        .mut_subcommand("doctor", |command| command.mut_args(doctor::adapt_flag))
        .mut_subcommand("serve", |serve| serve.arg(rejected_port_flag()));
    let parsed = command
        .try_get_matches()
        .and_then(|found| Ok((Cli::from_arg_matches(&found)?, found)));
    let (cli, found) = match parsed {
        Ok(parsed) => parsed,
        // Clap prints help and version to standard output with exit code 0. Usage errors have exit code 2.
        Err(error) => with_mcp_js_advice(error).exit(),
    };
    let found = found.subcommand().map_or(&found, |(_, matches)| matches);
    match cli.command.unwrap_or(Command::Serve(Box::new(cli.serve))) {
        Command::Serve(args) if args.print_openapi => run(async {
            let mut output = terminal::stdout();
            output.write_all(&crate::api::openapi::document_json())?;
            writeln!(output)?;
            Ok(Exit::Completed)
        }),
        Command::Serve(args) => serve(*args, environment::port_is_from_generic_variable(found)),
        Command::Exec(args) => run(exec::exec(*args)),
        Command::Repl(args) => run(repl::repl(*args)),
        Command::Completions(args) => run(async { completions::completions(&args) }),
        Command::Docs(args) => run(async { docs::docs(manual, &args) }),
        Command::Sandbox(args) => run(sandbox::sandbox(args)),
        Command::Doctor(args) => match config(args.serve) {
            Ok(config) => run(doctor::doctor(config.into(), args.options)),
            Err(error) => report_config_error(&error),
        },
        Command::Health(args) => run(health::health(args)),
        Command::Engine(args) => run(engine::engine(args)),
        Command::Image(args) => run(image::image(args)),
        Command::Session(args) => run(session::session(*args)),
        Command::Template(args) => run(template::template(*args)),
        Command::Tag(args) => run(tag::tag(args)),
        Command::Task(args) => run(task::task(*args)),
        Command::Approvals(args) => run(approvals::approvals(*args)),
        Command::Agent(args) => run(agent::agent(*args)),
        Command::Key(mut args) => {
            args.connection.prefer_flags(found);
            run(key::key(*args))
        }
        Command::Admin(mut args) => {
            args.connection.prefer_flags(found);
            run(admin::admin(*args))
        }
    }
}

/// The clap definition of the command line.
#[cfg(test)]
pub fn command() -> clap::Command {
    Cli::command()
}

/// Names the equivalent of an unknown flag that mcp-js has. Clap would suggest an unrelated flag with a similar name.
fn with_mcp_js_advice(error: clap::Error) -> clap::Error {
    let advice = error
        .get(ContextKind::InvalidArg)
        .filter(|_| error.kind() == ErrorKind::UnknownArgument)
        .and_then(|flag| common::config::mcp_js_advice(flag.to_string().strip_prefix("--")?));
    match advice {
        Some(advice) => clap::Error::raw(ErrorKind::UnknownArgument, format!("{advice}\n")),
        None => error,
    }
}

/// A hidden `--port` flag. Many servers use that name, so it is rejected with a suggestion to use `--http-port`.
fn rejected_port_flag() -> Arg {
    let tip = UnknownArgumentValueParser::suggest_arg("--http-port");
    Arg::new("port").long("port").hide(true).value_parser(tip)
}

/// Adds all permissions for other users to the umask, leaving the group bits as inherited.
///
/// The files that this process writes, including backups and exports, contain everything that sessions ever received,
/// so they must not be world-readable.
fn restrict_umask() {
    let mask = umask(Mode::RWXO);
    umask(mask | Mode::RWXO);
}

/// Grows the kernel's table of file descriptors while the process has one thread. With more threads, each doubling
/// waits for an RCU grace period, which takes about 10 ms.
fn grow_descriptor_table() {
    const DESCRIPTORS: i32 = 1000;
    // After a failure, the table still grows on demand.
    drop(rustix::io::fcntl_dupfd_cloexec(
        std::io::stderr(),
        DESCRIPTORS,
    ));
}

fn serve(mut args: ServeArgs, port_is_anybodys: bool) -> ExitCode {
    let port_is_ignored = port_is_anybodys && stdin_probe::has_input();
    if port_is_ignored {
        args.settings.http_port = None;
    }
    let config = match config(args) {
        Ok(config) => config,
        Err(error) => return report_config_error(&error),
    };
    block_on(async move {
        let traces = match telemetry::start(config.log_format, "info", config.traces.as_ref()) {
            Ok(traces) => traces,
            Err(error) => {
                eprintln!("mcp-v8: {}", error_chain(error.as_ref()));
                return Exit::CouldNotRun;
            }
        };
        if let Some((name, meant)) = environment::misspelled_protection() {
            eprintln!(
                "mcp-v8: the environment variable {name} is unknown: rename it to {meant}, or unset it"
            );
            return Exit::Usage;
        }
        environment::warn_of_unknown_variables();
        if port_is_ignored {
            tracing::warn!(
                "ignoring PORT because an MCP client is writing to standard input: pass --http-port to serve HTTP \
                 anyway"
            );
        }
        let exit = match Box::pin(crate::server::run(config)).await {
            Ok(()) => Exit::Completed,
            Err(error) => {
                tracing::error!(error = error_chain(error.as_ref()), "server failed");
                Exit::CouldNotRun
            }
        };
        if let Some(traces) = traces {
            traces.close().await;
        }
        exit
    })
}

fn config(args: ServeArgs) -> Result<Config, common::config::Error> {
    environment::refuse_removed_variables()?;
    Config::with_file(args.config.as_deref(), &|file| merged_config(&args, file))
}

fn merged_config(args: &ServeArgs, file: Settings) -> Result<Config, common::config::Error> {
    let mut settings = args.settings.clone().or(file);
    // Without a port there is nobody to authenticate, so an inherited JWKS_URL is meant for another program.
    let has_port = settings.http_port.or(settings.sse_port).is_some();
    if !has_port && settings.auth.is_none() && settings.oauth_audience.is_none() {
        settings.jwks_url = None;
    }
    let server_files = settings.mcp_servers.clone().unwrap_or_default();
    let mut config = Config::new(settings, &Machine::read())?;
    if let Some(commands) = &mut config.commands {
        commands.private_paths.extend(args.config.clone());
        commands.private_paths.extend(server_files);
    }
    config.mcp.check(&crate::mcp::tool_names())?;
    Ok(config)
}

/// Runs a command other than `serve`, logging only errors, as plain text.
fn run(command: impl Future<Output = anyhow::Result<Exit>>) -> ExitCode {
    block_on(async {
        let log = telemetry::start(LogFormat::Text, "error", None);
        log.expect("logging without trace export cannot fail to start");
        let outcome = command.await.or_else(exec::report_if_refused);
        outcome.unwrap_or_else(|error| {
            if exit::is_stdout_closed(error.as_ref()) {
                return Exit::Unread;
            }
            eprintln!("mcp-v8: {}", error_chain(error.as_ref()));
            Exit::CouldNotRun
        })
    })
}

fn block_on(future: impl Future<Output = Exit>) -> ExitCode {
    // Use half of the cores: workers need the CPU more than the node, which only passes messages.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads((cores / 2).max(1))
        .enable_all()
        .build();
    match runtime {
        Ok(runtime) => {
            let exit = runtime.block_on(future);
            // A read from standard input blocks its thread until the next line, so do not wait for blocking threads.
            runtime.shutdown_background();
            exit.into()
        }
        Err(error) => {
            eprintln!("mcp-v8: can't start the runtime: {error}");
            Exit::CouldNotRun.into()
        }
    }
}

fn report_config_error(error: &common::config::Error) -> ExitCode {
    eprintln!("mcp-v8: {error}");
    eprintln!("mcp-v8: see `mcp-v8 --help`");
    Exit::Usage.into()
}
