//! The REPL's commands, which start with a dot.

use std::io::{self, Write as _};

use anyhow::{Context as _, bail, ensure};
use clap::ValueEnum as _;
use serde_json::{Value, json};
use wire::{CommitBody, CommitListBody, SessionBody, VariableListBody, runs};

use super::client::has_code;
use super::{Repl, ReplLanguage, generated_name, typed_code};
use crate::cli::session::{parse, path};
use crate::cli::table::{Table, single_line, terminal_width, truncate};
use crate::cli::{lists, terminal};

/// Each command's name, argument and description.
pub const COMMANDS: [(&str, &str, &str); 8] = [
    (".undo", "[N]", "Undo the last run, or the last N runs"),
    (
        ".fork",
        "[NAME]",
        "Copy the session, and continue in the copy",
    ),
    (
        ".session",
        "[NAME]",
        "Switch to another session, or show the current one",
    ),
    (".log", "[N]", "List the last 20 runs, or the last N runs"),
    (".vars", "", "List the variables"),
    (".language", "NAME", "Switch to python or javascript"),
    (".help", "", "Show this list"),
    (".exit", "", "Exit, like Ctrl-D"),
];
const KEYS: &str =
    "_ is the last result. Tab completes, Ctrl-R searches the history, and Ctrl-C cancels a run.";
const LOG_RUNS: usize = 20;
/// The width of tables when standard output is not a terminal.
const PIPED_WIDTH: usize = 120;

/// Whether an input is a command. Code can also start with a dot, as in `.5`.
pub fn is_command(text: &str) -> bool {
    matches!(text.trim_start().as_bytes(), [b'.', letter, ..] if letter.is_ascii_alphabetic())
}

fn width() -> usize {
    terminal_width(io::stdout()).unwrap_or(PIPED_WIDTH)
}

fn parse_count(argument: &str, default: usize) -> anyhow::Result<usize> {
    if argument.is_empty() {
        return Ok(default);
    }
    let count = argument.parse::<usize>().ok().filter(|count| *count > 0);
    count.with_context(|| format!("expected a number of runs, such as 2, but got {argument:?}"))
}

impl Repl {
    /// Runs any command except `.exit`.
    pub(super) async fn command(&mut self, line: &str) -> anyhow::Result<()> {
        let (name, argument) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        match (name, argument.trim()) {
            (".undo", count) => self.undo(parse_count(count, 1)?).await,
            (".fork", "") => self.fork(generated_name()?).await,
            (".fork", name) => self.fork(name.to_owned()).await,
            (".session", "") => self.switch(self.session.clone()).await,
            (".session", name) => self.switch(name.to_owned()).await,
            (".log", count) => {
                let mut commits = self.last_runs(parse_count(count, LOG_RUNS)?).await?;
                commits.reverse();
                self.print(&commits, &lists::commits(&commits).render(width()))
            }
            (".vars", "") => self.list_variables().await,
            (".language", name) => self.set_language(name),
            (".help", _) => {
                for (name, argument, description) in COMMANDS {
                    let usage = format!("{name} {argument}");
                    eprintln!("{usage:<17}{description}");
                }
                eprintln!("\n{KEYS}");
                Ok(())
            }
            _ => bail!("unknown command {line:?}: .help lists the commands"),
        }
    }

    fn set_language(&mut self, name: &str) -> anyhow::Result<()> {
        let Ok(language) = ReplLanguage::from_str(name, true) else {
            bail!("expected python or javascript, but got {name:?}");
        };
        let lacks_python = self.args.url.is_empty() && self.args.language != ReplLanguage::Python;
        ensure!(
            !(language == ReplLanguage::Python && lacks_python),
            "without a server, Python needs `mcp-v8 repl --language python`"
        );
        self.language = language;
        self.print(
            &json!({ "language": name }),
            &format!("Switched to {name}. The languages share files, but not variables."),
        )
    }

    fn print(&self, value: &impl serde::Serialize, text: &str) -> anyhow::Result<()> {
        if self.args.json {
            writeln!(terminal::stdout(), "{}", serde_json::to_string(value)?)?;
        } else {
            writeln!(terminal::stdout(), "{text}")?;
        }
        Ok(())
    }

    /// Reads a route of a session. Returns `None` if the session does not exist yet.
    pub(super) async fn read<T: serde::de::DeserializeOwned>(
        &self,
        session: &str,
        route: &str,
    ) -> anyhow::Result<Option<T>> {
        match self.client.send(&path(session, route), None).await {
            Ok(reply) => parse(&reply).map(Some),
            Err(error) if has_code(&error, "session_not_found") => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The last runs, newest first.
    async fn last_runs(&self, count: usize) -> anyhow::Result<Vec<CommitBody>> {
        let route = format!("/log?limit={count}");
        let log = self.read::<CommitListBody>(&self.session, &route).await?;
        Ok(log.map(|log| log.commits).unwrap_or_default())
    }

    /// Sends a change after which `session` is at `heap`. If a response is lost, the retry is refused with the code
    /// `conflict`, so the session's state then decides whether the change succeeded.
    async fn change(
        &self,
        route: &str,
        request: Value,
        conflict: &str,
        (session, heap): (&str, Option<&str>),
    ) -> anyhow::Result<SessionBody> {
        match self
            .client
            .send(route, Some(request.to_string().into()))
            .await
        {
            Ok(reply) => parse(&reply),
            Err(error) if has_code(&error, conflict) => {
                let current = self.read::<SessionBody>(session, "").await?;
                current
                    .filter(|current| current.heap.as_deref() == heap)
                    .ok_or(error)
            }
            Err(error) => Err(error),
        }
    }

    async fn undo(&self, count: usize) -> anyhow::Result<()> {
        let commits = self.last_runs(count).await?;
        let (newest, oldest) = commits
            .first()
            .zip(commits.last())
            .context("there is no run to undo")?;
        ensure!(
            commits.len() == count,
            "only {} can be undone",
            runs(commits.len() as u64)
        );
        let request = json!({ "commit": oldest.number.saturating_sub(1), "if_heap": newest.heap });
        let route = path(&self.session, "/reset");
        let expected = (self.session.as_str(), oldest.parent.as_deref());
        let session = self
            .change(&route, request, "heap_mismatch", expected)
            .await?;
        let describe = |commit: &CommitBody| {
            truncate(
                &format!(
                    "Undid run {}: {}",
                    commit.number,
                    single_line(typed_code(&commit.code))
                ),
                width(),
            )
        };
        let lines: Vec<_> = commits.iter().map(describe).collect();
        self.print(&session, &lines.join("\n"))?;
        if commits.iter().any(|commit| commit.called_out) {
            eprintln!("warning: the effects of external calls are not undone");
        }
        Ok(())
    }

    async fn fork(&mut self, name: String) -> anyhow::Result<()> {
        let original = self.read::<SessionBody>(&self.session, "").await?;
        let original = original.context("there is nothing to fork before the first run")?;
        ensure!(
            self.read::<SessionBody>(&name, "").await?.is_none(),
            "session {name:?} exists: choose another name, or switch to it with .session"
        );
        let request = json!({ "name": name, "from": self.session });
        let expected = (name.as_str(), original.heap.as_deref());
        let fork = self
            .change("/api/sessions", request, "session_exists", expected)
            .await?;
        for warning in &fork.warnings {
            eprintln!("warning: {warning}");
        }
        let text = format!("Forked to {name}. To go back: .session {}", self.session);
        self.session = name;
        self.print(&fork, &text)
    }

    async fn switch(&mut self, name: String) -> anyhow::Result<()> {
        let session = self.read::<SessionBody>(&name, "").await?;
        self.session = name;
        self.print(&session, &self.describe(session.as_ref()))
    }

    async fn list_variables(&self) -> anyhow::Result<()> {
        let list: VariableListBody = self
            .read(&self.session, "/variables")
            .await?
            .unwrap_or_default();
        let table = Table::default()
            .text("NAME", list.variables.iter().map(|row| row.name.clone()))
            .text("VALUE", list.variables.iter().map(|row| row.text.clone()));
        self.print(&list, &table.render(width()))?;
        if list.omitted > 0 {
            eprintln!("({} more)", list.omitted);
        }
        Ok(())
    }
}
