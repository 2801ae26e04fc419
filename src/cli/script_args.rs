//! The flags of `exec` that apply to bash scripts.

use std::path::Path;

use anyhow::{anyhow, ensure};
use clap::Args;
use runs::run::ScriptOptions;

/// The options of `exec --language bash`.
#[derive(Debug, Args)]
#[command(next_help_heading = "Bash scripts")]
pub struct ScriptArgs {
    /// Give the script this file as its standard input; - passes on this program's
    #[arg(long, value_name = "FILE|-")]
    stdin: Option<String>,
    /// Set an environment variable for this run only; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = assignment)]
    env: Vec<(String, String)>,
    /// Set the working directory for this run only, absolute or relative to /workspace
    #[arg(long, value_name = "DIR")]
    cwd: Option<String>,
    /// In any language, write the code's standard output and standard error to this program's when it ends, and no result
    #[arg(long)]
    pub separate_output: bool,
    /// Let the processes that the script leaves behind continue for the session's later commands
    #[arg(long, requires = "session")]
    keep_processes: bool,
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl ScriptArgs {
    /// Reads the input. `source` is the argument that names the code.
    pub fn read(&self, source: Option<&str>) -> anyhow::Result<ScriptOptions> {
        ensure!(
            (source, self.stdin.as_deref()) != (Some("-"), Some("-")),
            "the script and --stdin cannot both be read from standard input"
        );
        let path = self.stdin.as_ref().map(Path::new);
        let stdin = path.map(super::source::read_bytes).transpose();
        let stdin = stdin.map_err(|error| anyhow!("--stdin: {error}"))?;
        Ok(ScriptOptions {
            stdin: stdin.map(Into::into),
            env: self.env.iter().cloned().collect(),
            cwd: self.cwd.clone(),
            separate_output: self.separate_output,
            keep_processes: self.keep_processes,
            agent_id: None,
        })
    }
}
