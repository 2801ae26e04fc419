//! Starts the sandbox as the server would, and runs each usable program in it.

use std::path::Path;
use std::time::Duration;

use agents::AgentWarning;
use anyhow::Context as _;
use commands::{CommandSpec, Exit, Sandbox, Toolchain, ToolchainStatus};
use common::config::Config;
use egress::Egress;
use tokio::io::AsyncReadExt as _;

use super::report::Report;

const PROGRAM_TIMEOUT: Duration = Duration::from_secs(60);
const OUTPUT_BYTES_MAX: u64 = 16 << 10;
const LINE_CHARS_MAX: usize = 200;
const NO_NETWORK: &str =
    "commands have no network; to install packages, list the registry in `allow-net` of [commands]";
const NO_CGROUP: &str = "the memory limit of commands is exact only if the server has a cgroup: use `Delegate=` with \
    systemd 251 or later, and otherwise also set `cgroup` in [commands]";

pub(super) async fn check_sandbox(
    config: &Config,
    toolchains: &[Toolchain],
    report: &mut Report,
) -> anyhow::Result<()> {
    let Some(mut commands) = config.commands.clone() else {
        return Ok(());
    };
    commands
        .private_paths
        .extend(config.cluster.directory.clone());
    if commands.allow_net.is_empty() {
        report.notes.push(NO_NETWORK.to_owned());
    }
    // The trial must neither download anything nor rearrange the cgroup of a running server.
    commands.allow_net.clear();
    if commands.cgroup.take().is_none() {
        report.notes.push(NO_CGROUP.to_owned());
    }
    let directory = tempfile::tempdir().context("cannot create a directory for commands")?;
    let sandbox = match Sandbox::start(commands, directory.path(), Egress::new(&config.net)?).await
    {
        Ok(sandbox) => sandbox,
        Err(error) => {
            report
                .warnings
                .push(AgentWarning::new("sandbox_unavailable", error.to_string()));
            return Ok(());
        }
    };
    report.passed.push("the sandbox runs commands".to_owned());
    let workspace = sandbox.temporary_workspace(directory.path())?;
    for Toolchain { name, path, status } in toolchains {
        if *status != ToolchainStatus::Usable {
            continue;
        }
        if path.is_none() {
            report
                .passed
                .push(format!("{name} leads to a visible interpreter"));
            continue;
        }
        let result =
            tokio::time::timeout(PROGRAM_TIMEOUT, version(&sandbox, name, workspace.path())).await;
        match result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(line) => report.passed.push(format!("{name}: {line}")),
            Err(error) => report.warnings.push(AgentWarning::new(
                "toolchain_unusable",
                format!("{name} fails in the sandbox: {error}; check `read-only-paths` and `env` in [commands]"),
            )),
        }
    }
    Ok(())
}

/// Returns the first line of a program's version.
async fn version(sandbox: &Sandbox, name: &str, workspace: &Path) -> anyhow::Result<String> {
    let arguments = match name {
        "go" => "version",
        "javac" => "-version",
        "mvn" => "--batch-mode --version",
        _ => "--version",
    };
    let args = vec![
        "-c".to_owned(),
        format!("{name} {arguments} 2>&1 </dev/null"),
    ];
    let mut command = sandbox
        .spawn(CommandSpec::new("bash", args, workspace.to_owned()))
        .await?;
    let mut bytes = Vec::new();
    if let Some(stdout) = command.stdout.take() {
        stdout
            .take(OUTPUT_BYTES_MAX)
            .read_to_end(&mut bytes)
            .await?;
    }
    // Maven resets the colours even without a terminal.
    let output = String::from_utf8_lossy(&bytes).replace("\x1b[0m", "");
    let line: String = output
        .trim()
        .lines()
        .next()
        .unwrap_or("no output")
        .chars()
        .take(LINE_CHARS_MAX)
        .collect();
    anyhow::ensure!(command.wait().await.exit == Exit::Code(0), "{line}");
    Ok(line)
}
