//! Starts a stdio server's process, collects its standard error and stops it.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use base::erased::TrackerExt as _;
use common::config::StdioServer;
use supervisor::TetheredProcess;
use tokio::io::AsyncReadExt as _;
use tokio::process::{ChildStderr, Command};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::events::Events;
use crate::server::Server;
use crate::stdio::StdioTransport;

/// The only variables that a server inherits from the node.
const INHERITED_VARIABLES: [&str; 8] = [
    "HOME", "LANG", "LOGNAME", "PATH", "SHELL", "TMPDIR", "TZ", "USER",
];
/// How long a process has to exit after its input is closed, and again after `SIGTERM`.
const EXIT_GRACE: Duration = Duration::from_secs(1);
/// How much of a line is examined. It exceeds the excerpt plus the longest secret, so no cut secret is ever shown.
pub(crate) const LINE_BYTES_MAX: usize = 16 << 10;

/// Reports how a server's process ended.
#[derive(Clone)]
pub(crate) struct ExitWatch(watch::Receiver<Option<String>>);

impl ExitWatch {
    pub fn has_exited(&self) -> bool {
        self.0.borrow().is_some()
    }

    /// Waits for the process to end, and describes how.
    pub async fn reason(&self) -> String {
        let mut exit = self.0.clone();
        let reason = exit.wait_for(Option::is_some).await;
        let reason = reason.ok().and_then(|reason| reason.clone());
        reason.unwrap_or_else(|| "its process was stopped".to_owned())
    }
}

/// Starts the process, which runs until `stop` is cancelled. The error is the cause with its remedy.
pub(crate) fn spawn(
    server: &Arc<Server>,
    settings: &StdioServer,
    events: &Arc<Events>,
    stop: CancellationToken,
) -> Result<(StdioTransport, ExitWatch), String> {
    let spawned = TetheredProcess::spawn(command(server, settings));
    let mut process = spawned.map_err(|error| explain_spawn_error(settings, &error))?;
    let piped = "all three streams are piped";
    let stdin = process.child.stdin.take().expect(piped);
    let stderr = process.child.stderr.take().expect(piped);
    let stdout = process.child.stdout.take().expect(piped);
    let (exited, exit) = watch::channel(None);
    let supervision = supervise(Arc::clone(server), process, stderr, stop, exited);
    server.host.tasks.spawn_boxed(supervision);
    Ok((
        StdioTransport::new(server, events, stdin, stdout),
        ExitWatch(exit),
    ))
}

fn command(server: &Server, settings: &StdioServer) -> Command {
    let mut command = Command::new(&settings.command);
    let inherited = INHERITED_VARIABLES.map(|name| Some((name, std::env::var_os(name)?)));
    command.env_clear().envs(inherited.into_iter().flatten());
    for (name, value) in &settings.env {
        command.env(name, server.render(value).reveal());
    }
    for argument in &settings.args {
        command.arg(server.render(argument).reveal());
    }
    if let Some(directory) = &settings.cwd {
        command.current_dir(directory);
    }
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

fn explain_spawn_error(settings: &StdioServer, error: &io::Error) -> String {
    let program = settings.command.as_str();
    if let Some(directory) = settings.cwd.as_ref().filter(|it| !it.is_dir()) {
        return format!("its `cwd` {} is not a directory", directory.display());
    }
    if error.kind() != io::ErrorKind::NotFound {
        return format!("cannot run `{program}`: {error}");
    }
    let remedy = match program {
        "npx" | "npm" | "node" => "install Node.js, which provides it",
        "uvx" | "uv" => "install uv, which provides it",
        _ if program.contains(' ') => "put only the program in `command`, and the rest in `args`",
        _ => "install it, or give its full path as `command`",
    };
    format!(
        "the program `{program}` was not found on the node: {remedy} (to extend the container image, see \
         `mcp-v8 docs mcp-servers`)"
    )
}

async fn supervise(
    server: Arc<Server>,
    mut process: TetheredProcess,
    stderr: ChildStderr,
    stop: CancellationToken,
    exited: watch::Sender<Option<String>>,
) {
    let collector = collect_stderr(Arc::clone(&server), stderr);
    let collector = AbortOnDropHandle::new(server.host.tasks.spawn_boxed(collector));
    let has_exited = stop
        .run_until_cancelled(process.child.wait())
        .await
        .is_some();
    // Stopping also closes the process's input, which asks it to exit.
    if !has_exited && timeout(EXIT_GRACE, process.child.wait()).await.is_err() {
        process.terminate();
        let _ = timeout(EXIT_GRACE, process.child.wait()).await;
    }
    let reason = describe_exit(process.kill().await);
    // The last lines usually explain the exit. A process that left the group could keep the pipe open forever.
    let _ = timeout(EXIT_GRACE, collector).await;
    exited.send_replace(Some(reason));
}

fn describe_exit(status: io::Result<ExitStatus>) -> String {
    let status = status.map_or_else(|error| error.to_string(), |status| status.to_string());
    format!("its process ended ({status}); `mcp-v8 admin servers` shows its standard error")
}

async fn collect_stderr(server: Arc<Server>, mut stderr: ChildStderr) {
    let mut splitter = LineSplitter::default();
    let mut buffer = vec![0; 8 << 10];
    while let Ok(length @ 1..) = stderr.read(&mut buffer).await {
        splitter.feed(&buffer[..length], |line| server.record_output(line));
    }
    splitter.feed(b"\n", |line| server.record_output(line));
}

/// Splits a stream into its non-blank lines, and keeps only the start of a long one.
#[derive(Default)]
struct LineSplitter(Vec<u8>);

impl LineSplitter {
    fn feed(&mut self, bytes: &[u8], mut on_line: impl FnMut(&[u8])) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let free = LINE_BYTES_MAX - self.0.len();
            self.0.extend_from_slice(&part[..part.len().min(free)]);
            if part.ends_with(b"\n") {
                if !self.0.trim_ascii().is_empty() {
                    on_line(&self.0);
                }
                self.0.clear();
            }
        }
    }
}
