//! `agent apply --branch`: fetches an agent's bundle into a repository on the client's machine.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use axum::http::Method;
use clap::Args;
use tokio::process::Command;

use super::{AgentClient, path, text};
use crate::cli::Exit;

/// The options that turn an agent's work into a branch.
#[derive(Debug, Args)]
pub struct BranchArgs {
    /// Fetch the agent's commits and changes into this branch of a local repository, and change no files
    #[arg(long, value_name = "NAME")]
    pub branch: Option<String>,
    /// The repository that gets the branch [default: the current directory]
    #[arg(long, value_name = "DIR", requires = "branch")]
    repository: Option<PathBuf>,
    /// Replace the branch even if it has commits that the agent lacks
    #[arg(long, requires = "branch")]
    force: bool,
    /// Also fetch the history that the agent started from
    #[arg(long, requires = "branch")]
    full: bool,
}

/// Runs git and returns its output.
async fn git(repository: &Path, arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new("git");
    command
        .arg("-C")
        .arg(repository)
        .args(arguments)
        .stdin(Stdio::null());
    let output = command.output().await.context("can't run git")?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "{}",
        text::printable(message.trim())
    );
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

impl AgentClient {
    pub(super) async fn fetch_branch(
        &self,
        agent: &str,
        name: &str,
        args: &BranchArgs,
    ) -> anyhow::Result<Exit> {
        let repository = args.repository.as_deref().unwrap_or(Path::new("."));
        git(repository, &["rev-parse", "--git-dir"])
            .await
            .context("--branch needs a clone of the project: run it there, or pass --repository")?;
        let name = git(repository, &["check-ref-format", "--branch", name]).await?;
        let route = path(agent, &format!("/bundle?full={}", args.full));
        let bundle = self.send(Method::POST, &route).await?.body;
        let file = tempfile::NamedTempFile::new().context("can't create a temporary file")?;
        tokio::fs::write(file.path(), bundle)
            .await
            .context("can't save the bundle")?;
        let source = file.path().to_string_lossy();
        git(repository, &["bundle", "verify", &source])
            .await
            .context("the repository lacks commits that the agent started from: if it is the right one, pass --full")?;

        let reference = format!("refs/heads/{name}");
        let refspec = format!("{}HEAD:{reference}", if args.force { "+" } else { "" });
        // The agent's objects are not trusted, but old commits of many projects fail these checks.
        let checks = format!("fetch.fsckObjects={}", !args.full);
        git(repository, &["-c", &checks, "fetch", "--no-tags", "--no-recurse-submodules", &source, &refspec])
            .await
            .with_context(|| format!("can't update the branch {name}: choose a new name, or pass --force if it is not checked out"))?;
        let commit = git(repository, &["rev-parse", &reference]).await?;
        let fetched = serde_json::json!({ "branch": name, "commit": commit });
        self.server.print(&fetched, |_, out| {
            writeln!(out, "The branch {name} is at {commit}")
        })
    }
}
