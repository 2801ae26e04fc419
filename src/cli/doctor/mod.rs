//! `mcp-v8 doctor`: checks on this machine whether agents can work with a server's settings. It changes nothing.

mod report;
mod trial;

use std::io::Write as _;
use std::sync::Arc;

use agents::{AgentWarning, checks, projects};
use base::erased::spawn_blocking;
use clap::{Arg, Args};
use common::config::Config;

use self::report::Report;
use super::Exit;
use super::args::ServeArgs;
use crate::cli::terminal;

/// The flags that the server does not have.
const OWN_FLAGS: [&str; 4] = ["project", "model", "call-model", "json"];
/// The server's flags that the help lists.
const LISTED_FLAGS: [&str; 3] = ["config", "projects-path", "allow-commands"];
const IGNORED_PATHS_SHOWN_MAX: usize = 10;

/// Arguments of `doctor`.
#[derive(Debug, Args)]
#[command(after_help = "\
Run it on the server's machine, in a terminal in which the project's tests pass.
It accepts all flags and variables of the server. The exit code is 1 if it finds a problem.")]
pub struct DoctorArgs {
    #[command(flatten)]
    pub options: DoctorOptions,
    #[command(flatten)]
    pub serve: ServeArgs,
}

/// What to check.
#[derive(Debug, Args)]
pub struct DoctorOptions {
    /// Check this project and its programs, instead of all known programs
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Check this model instead of the default one
    #[arg(long, value_name = "NAME")]
    model: Option<String>,
    /// Send one short request to the model, for which the provider may charge
    #[arg(long)]
    call_model: bool,
    /// Print the report as JSON
    #[arg(long)]
    json: bool,
}

/// Gives a server flag its variable, and leaves most of those flags out of the help.
pub fn adapt_flag(arg: Arg) -> Arg {
    let flag = arg.get_long().unwrap_or_default();
    if OWN_FLAGS.contains(&flag) {
        return arg;
    }
    let is_listed = LISTED_FLAGS.contains(&flag);
    super::environment::with_variable(arg).hide(!is_listed)
}

/// Runs the checks and prints the report.
pub async fn doctor(config: Arc<Config>, options: DoctorOptions) -> anyhow::Result<Exit> {
    let mut report = Report::default();
    match checks::check_model(&config, options.model.as_deref(), options.call_model).await {
        Ok((name, warning)) => {
            let state = if options.call_model {
                "answers"
            } else {
                "is configured (--call-model tries it)"
            };
            report.passed.push(format!("the model {name} {state}"));
            report.warnings.extend(warning);
        }
        Err(warning) => report.warnings.push(warning),
    }
    let shared = Arc::clone(&config);
    let project = options.project;
    let (mut report, survey) = spawn_blocking(move || {
        let is_usable = project
            .as_deref()
            .is_none_or(|name| check_project(&shared, name, &mut report));
        let survey = is_usable.then(|| checks::survey_toolchains(&shared, project.as_deref()));
        if let Some(survey) = &survey {
            report
                .warnings
                .extend(checks::toolchain_warnings(survey.as_ref()));
        }
        (report, survey.flatten())
    })
    .await?;
    let toolchains = survey.map(|survey| survey.toolchains).unwrap_or_default();
    Box::pin(trial::check_sandbox(&config, &toolchains, &mut report)).await?;

    let text = if options.json {
        report.to_json()
    } else {
        report.to_text()
    };
    writeln!(
        terminal::stdout(),
        "{}",
        super::agent::printable(text.trim_end())
    )?;
    Ok(if report.warnings.is_empty() {
        Exit::Completed
    } else {
        Exit::Failed
    })
}

/// Returns whether the project can be copied.
fn check_project(config: &Config, name: &str, report: &mut Report) -> bool {
    let preview = match projects::preview_copy(config, name) {
        Ok(preview) => preview,
        Err(error) => {
            report
                .warnings
                .push(AgentWarning::new("project_unavailable", error.to_string()));
            return false;
        }
    };
    report
        .passed
        .push(format!("the project {name} can be copied"));
    for message in preview.warnings {
        report
            .warnings
            .push(AgentWarning::new("copy_incomplete", message));
    }
    if config.commands.is_some() {
        report.warnings.extend(
            projects::history_warnings(config, name)
                .into_iter()
                .map(AgentWarning::from),
        );
    }
    let mut ignored = preview.left_out;
    if ignored.len() > IGNORED_PATHS_SHOWN_MAX {
        let rest = ignored.split_off(IGNORED_PATHS_SHOWN_MAX);
        ignored.push(format!("and {} more", rest.len()));
    }
    if !ignored.is_empty() {
        report.notes.push(format!(
            "these ignored paths are not copied: {}; list those that the tests need in `copy-ignored` of \
             [agents.environments.{name:?}]",
            ignored.join(", ")
        ));
    }
    true
}
