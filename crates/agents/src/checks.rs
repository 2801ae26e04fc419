//! The checks that `mcp-v8 doctor` and the creation of an agent share.

use std::sync::Arc;

use base::erased::{boxed, spawn_blocking};
use commands::{HostEnvironment, ToolchainStatus, ToolchainSurvey};
use common::caller::Caller;
use common::config::Config;
use models::{Message, Model, Models, Request};

use super::{AgentWarning, Agents};

/// The time limit of a trial call. A local server may have to load the model first.
const TRIAL_CALL_SECS: u32 = 120;

/// Surveys the programs of an existing project, or all known ones. Returns `None` if commands are off. This blocks.
pub fn survey_toolchains(config: &Config, project: Option<&str>) -> Option<ToolchainSurvey> {
    let mut commands = config.commands.clone()?;
    let projects = config.run.workspace.projects_directory();
    commands
        .private_paths
        .extend(config.cluster.directory.clone());
    commands
        .private_paths
        .extend(projects.map(std::path::Path::to_owned));
    let project = projects.zip(project).map(|(root, name)| root.join(name));
    Some(ToolchainSurvey::new(
        &commands,
        &HostEnvironment::current(),
        project.as_deref(),
    ))
}

/// Describes the problems of a survey. Hidden programs share one warning, because they share their settings.
pub fn toolchain_warnings(survey: Option<&ToolchainSurvey>) -> Vec<AgentWarning> {
    let Some(survey) = survey else {
        let message = "shell commands are off, so agents have no `bash` tool: start the server with --allow-commands";
        return vec![AgentWarning {
            configuration: Some("allow-commands = true\n".to_owned()),
            ..AgentWarning::new("commands_off", message)
        }];
    };
    let mut warnings = Vec::new();
    let mut hidden = Vec::new();
    for toolchain in &survey.toolchains {
        let name = &toolchain.name;
        match (&toolchain.status, &toolchain.path) {
            (ToolchainStatus::Usable, _) => {}
            (ToolchainStatus::Hidden, Some(path)) => hidden.push(path.display().to_string()),
            (ToolchainStatus::Hidden, None) => hidden.push(name.clone()),
            (ToolchainStatus::Missing, _) => warnings.push(AgentWarning::new(
                "toolchain_missing",
                format!("the project uses {name}, which was not found: install it, or run `mcp-v8 doctor` in a terminal that has it"),
            )),
            (ToolchainStatus::Unusable(reason), _) => warnings.push(AgentWarning::new(
                "toolchain_unusable",
                format!("commands cannot use {name}: {reason}"),
            )),
        }
    }
    if !hidden.is_empty() {
        let message = format!(
            "commands cannot use {} as the host does: extend `read-only-paths` and `env` in [commands]",
            hidden.join(", ")
        );
        warnings.push(AgentWarning {
            configuration: survey.configuration(),
            ..AgentWarning::new("toolchain_hidden", message)
        });
    }
    warnings
}

fn model_warning(model: &Model) -> Option<AgentWarning> {
    let name = model.name();
    let tokens = model.context_tokens();
    let message = format!(
        "the context window of {name} is assumed to be {tokens} tokens: set `context-tokens` to the real size \
         (Ollama may have only 4096 without OLLAMA_CONTEXT_LENGTH)"
    );
    model.is_window_unknown().then(|| AgentWarning {
        configuration: Some(format!(
            "[models.options.{name:?}]\ncontext-tokens = {tokens}\n"
        )),
        ..AgentWarning::new("model_window_unknown", message)
    })
}

/// Checks a model's settings, and returns its full name and any warning. Only `should_call` sends a request.
///
/// # Errors
/// No agent could use the model.
#[boxed]
pub async fn check_model(
    config: &Config,
    name: Option<&str>,
    should_call: bool,
) -> Result<(String, Option<AgentWarning>), AgentWarning> {
    let unavailable = |message: String| AgentWarning::new("model_unavailable", message);
    let mut settings = config.models.clone();
    settings.retries = Some(0);
    settings.call_secs = std::num::NonZeroU32::new(TRIAL_CALL_SECS);
    let models =
        Models::new(&settings, &config.net).map_err(|error| unavailable(error.to_string()))?;
    let model = models
        .resolve(name)
        .map_err(|error| unavailable(error.to_string()))?;
    super::guards::require_prices(&config.agents, &model)
        .map_err(|error| unavailable(error.to_string()))?;
    if should_call {
        let text = "Reply with the word OK.".to_owned();
        let messages = [Arc::new(Message::User { text })];
        // Some servers fail only if a request has tools.
        let tools = super::tools::specs(&config.run, None);
        let request = Request {
            system: "",
            tools: &tools,
            messages: &messages,
            conversation_id: "doctor",
            text_only: false,
        };
        let reply = Box::pin(models.call(&model, request, &mut |_| {})).await;
        reply.map_err(|error| unavailable(error.to_string()))?;
    }
    Ok((model.name().to_owned(), model_warning(&model)))
}

impl Agents {
    /// The problems of a new agent's model, and of its project's programs on this node.
    pub(super) async fn check_environment(
        &self,
        caller: &Caller,
        project: Option<String>,
        model: &Model,
    ) -> Vec<AgentWarning> {
        let mut warnings = Vec::from_iter(model_warning(model));
        let config = Arc::clone(&self.0.config);
        if project.is_some() && (config.commands.is_none() || self.may_run_commands(caller)) {
            let check =
                move || toolchain_warnings(survey_toolchains(&config, project.as_deref()).as_ref());
            warnings.extend(spawn_blocking(check).await.unwrap_or_default());
        }
        warnings
    }
}
