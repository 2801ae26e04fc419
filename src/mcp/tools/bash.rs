//! The tool bash, which runs a shell script on a session's files.

use agents::code_tool::Features;
use common::config::CommandsConfig;
use rmcp::model::CallToolResult;
use runs::run::{ExecutionRequest, Language, LimitOverrides, RunOptions, ScriptOptions};
use serde_json::json;
use service::Services;
use wire::{ExecutionBody, ValidationError, target};

use super::arguments::Arguments;
use super::definitions::{Definition, WAIT_MS_MAX, input, integer_schema, tool};
use super::{ToolError, run};
use crate::mcp::console::CallNotifier;

pub(super) fn definition(config: &CommandsConfig, features: Features<'_>) -> Definition {
    let has_sessions = features.has_sessions;
    let tmp = match (has_sessions, config.persist_tmp) {
        (true, true) => ", /tmp and the home directory",
        (true, false) => "; /tmp starts empty unless the session was created with persist_tmp",
        (false, _) => "; /tmp starts empty",
    };
    let mut description = format!(
        "Runs a bash command in a Linux sandbox and returns its exit code and output. Files are in /workspace{tmp}. \
         {} All processes end with the command.",
        config.describe_mounts()
    );
    if features.mounts.iter().any(|mount| {
        config
            .mounts
            .iter()
            .all(|visible| visible.name != mount.name)
    }) {
        description.push_str(
            " To use a file of a mount that only run_js sees, copy it to /workspace there first.",
        );
    }
    let mut properties = json!({
        "command": { "type": "string" },
        "stdin": { "type": "string" },
        "env": { "type": "object", "description": "Variables for this call only" },
        "cwd": { "type": "string", "description": "Directory for this call only" },
        "separate_output": { "type": "boolean", "description": "Return stdout and stderr separately" },
        "return_files": { "type": "array", "items": { "type": "string" }, "description": "Paths to return as links" },
        "timeout_ms": integer_schema(config.timeout.as_millis() as u64, config.timeout_max.as_millis() as u64),
    });
    if has_sessions {
        description.push_str(
            " In a session, files (shared with run_js), the working directory and exported variables persist, also \
             after a non-zero exit code. A command that times out changes nothing.",
        );
        properties["session"] = json!({ "type": "string" });
    }
    if config.allow_net.is_empty() {
        description.push_str(" There is no network except localhost.");
    } else {
        description.push_str(
            " Only the hosts that the operator allows are reachable, through HTTPS_PROXY.",
        );
    }
    let input = input(properties, &["command"]);
    tool::<ExecutionBody>("bash", "Run a shell command", description, input)
}

/// Also accepts `files`, `wait_ms` and `idempotency_key` as run_js does. The schema omits them to save tokens.
pub(super) async fn call(
    services: &Services,
    mut arguments: Arguments,
    listener: CallNotifier,
) -> Result<CallToolResult, ToolError> {
    let code = arguments.required_text("command")?;
    let session = arguments.text("session")?;
    let template = arguments.text("template")?;
    let timeout_ms = arguments.number("timeout_ms")?;
    let wait_ms = arguments.number_up_to("wait_ms", WAIT_MS_MAX)?;
    let idempotency_key = arguments.text("idempotency_key")?;
    let files = run::files(&mut arguments)?;
    let script = ScriptOptions {
        stdin: arguments.collection("stdin")?,
        env: arguments.collection("env")?,
        cwd: arguments.text("cwd")?,
        separate_output: arguments.flag("separate_output")?,
        keep_processes: arguments.flag("keep_processes")?,
        agent_id: None,
    };
    arguments.finish()?;
    let caller = &arguments.caller;
    let request = ExecutionRequest {
        code,
        language: Language::Bash,
        files,
        script: script
            .validate(Language::Bash)
            .map_err(ValidationError::from)?,
        target: target(caller, session, None)?,
        template,
        options: RunOptions::from(LimitOverrides {
            timeout_ms,
            ..LimitOverrides::default()
        }),
        idempotency_key,
        ..ExecutionRequest::new(caller)
    };
    let timeout_max = services.config.commands.as_ref().map(|it| it.timeout_max);
    let timeout_ms_max = timeout_max.unwrap_or_default().as_millis() as u64;
    run::run_and_follow(
        &services.executions,
        caller,
        request,
        (wait_ms, timeout_ms_max),
        listener,
    )
    .await
}
