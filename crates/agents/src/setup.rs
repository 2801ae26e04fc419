//! Runs a project's setup command in a new workspace.

use common::caller::Caller;
use common::util::shorten;
use runs::run::{ExecutionRequest, Language};
use sessions::Target;

use super::record::AgentSettings;
use super::{AgentWarning, Agents, Error};

const DEFAULT_TIMEOUT_SECS: u64 = 600;
/// How much of the end of a failed command's output is reported.
const OUTPUT_BYTES_MAX: usize = 2000;

impl Agents {
    /// Runs the setup command, if there is one, and returns a note for the model. A failure is only a warning, since
    /// the agent's task may be to repair the build.
    pub(super) async fn run_setup(
        &self,
        caller: &Caller,
        session: &str,
        settings: &mut AgentSettings,
    ) -> Result<Option<String>, Error> {
        let config = &self.0.config;
        let project = settings.project.as_ref();
        let Some(environment) = project.and_then(|name| config.agents.environments.get(name))
        else {
            return Ok(None);
        };
        let Some(script) = &environment.setup else {
            return Ok(None);
        };
        let Some(commands) = config
            .commands
            .as_ref()
            .filter(|_| self.may_run_commands(caller))
        else {
            let message = "The project's setup command did not run. It needs --allow-commands, and the caller's role \
                           in `roles` of [commands].";
            settings.warn(AgentWarning::new("setup_skipped", message));
            return Ok(Some(message.to_owned()));
        };
        let timeout_secs = environment
            .setup_timeout_secs
            .unwrap_or(DEFAULT_TIMEOUT_SECS);
        let mut options = settings.run_options.clone();
        options.limits.timeout_ms = Some(timeout_secs.min(commands.timeout_max.as_secs()) * 1000);
        let request = |code: String| ExecutionRequest {
            code,
            language: Language::Bash,
            target: Some(Target::Session(caller.name(session))),
            role: Some(super::tool_role(caller)),
            options: options.clone(),
            ..ExecutionRequest::new(caller)
        };
        let executions = &self.0.parts.executions;
        let reply = Box::pin(executions.run(request(format!("set -e; {script}")), None))
            .await?
            .reply;
        // The agent inherits the script's exported variables, but must start in the workspace's root.
        Box::pin(executions.run(request("cd /workspace".to_owned()), None)).await?;

        let Some(error) = reply.error else {
            return Ok(Some(
                "The project's setup command has already run, and its exported variables are set."
                    .to_owned(),
            ));
        };
        let output = reply.output.trim_end();
        let output = shorten::last_bytes(output, OUTPUT_BYTES_MAX);
        let message = format!(
            "The project's setup command failed: {}. Its output ends with {output:?}",
            error.message
        );
        settings.warn(AgentWarning::new("setup_failed", message.clone()));
        Ok(Some(message))
    }
}
