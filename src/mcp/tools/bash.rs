//! The tool bash, which runs a shell script on a session's files.

use agents::code_tool::{Features, TcpAccess, reachable_hosts};
use common::config::{CommandsConfig, NetConfig};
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
    let tmp = match (has_sessions, config.persist_tmp != Some(false)) {
        (true, true) => ", /tmp and the home directory",
        (true, false) => "; by default, /tmp and ~ start empty",
        (false, _) => "; /tmp and ~ start empty",
    };
    let mut description = format!(
        "Runs a bash command in a Linux sandbox. By default, its processes end with it. Files are in /workspace{tmp}. {}",
        config.describe_mounts()
    );
    let code_tool = ["run_js", "run_python"]
        .into_iter()
        .filter(|tool| *tool == "run_js" || features.has_python)
        .find(|tool| features.offers(tool));
    if features.mounts.iter().any(|mount| {
        config
            .mounts
            .iter()
            .all(|visible| visible.name != mount.name)
    }) {
        description.push_str(" The other mounts need --commands-mounts.");
        if let Some(tool) = code_tool.filter(|_| has_sessions) {
            description.push_str(&format!(
                " Without it, copy files to /workspace with {tool}; copying them back applies no deletions."
            ));
        }
    }
    let mut properties = json!({
        "command": { "type": "string" },
        "stdin": { "type": "string" },
        "env": { "type": "object", "description": "Variables for this call only" },
        "cwd": { "type": "string", "description": "Directory for this call only" },
        "separate_output": { "type": "boolean", "description": "Return stdout and stderr separately" },
        "return_files": { "type": "array", "items": { "type": "string" }, "description": "Paths to return as links" },
        "timeout_ms": integer_schema(config.timeout.as_millis() as u64, config.timeout_max.as_millis() as u64),
        "output_bytes": { "type": "integer" },
    });
    if has_sessions {
        let exception = if config.has_writable_mount() {
            " outside the mounts"
        } else {
            ""
        };
        let sharing = code_tool.map(|tool| format!(" (shared with {tool})"));
        description.push_str(&format!(
            " In a session, files{}, the working directory and exported variables persist, also after a non-zero exit \
             code. A command that times out changes nothing{exception}.",
            sharing.unwrap_or_default()
        ));
        properties["session"] = json!({ "type": "string" });
    }
    if has_sessions && config.background_sessions > 0 {
        properties["keep_processes"] = json!({
            "type": "boolean",
            "description": "Keep servers started with & for later commands. Output: /var/log/background.log",
        });
    }
    if config.allow_net.is_empty() {
        description.push_str(" There is no network except localhost without --commands-allow-net.");
    } else {
        let net = NetConfig {
            rules: config.net_rules(),
            ..NetConfig::default()
        };
        if let Some(hosts) = reachable_hosts(&net) {
            description.push_str(&format!(
                " Through HTTPS_PROXY, commands can reach {hosts}."
            ));
        }
        let tcp = TcpAccess::new(&net.rules, features.secrets, &[]);
        description.push_str(&tcp.describe_for_commands());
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
    let code = arguments.long_text("command").await?;
    let session = arguments.text("session")?;
    let template = arguments.text("template")?;
    let timeout_ms = arguments.number("timeout_ms")?;
    let output_bytes = arguments.number("output_bytes")?;
    let wait_ms = arguments.number_up_to("wait_ms", WAIT_MS_MAX)?;
    let idempotency_key = arguments.text("idempotency_key")?;
    let files = run::files(&mut arguments).await?;
    let script = ScriptOptions {
        stdin: arguments.bulk("stdin").await?,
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
            .validate(Language::Bash, None)
            .map_err(ValidationError::from)?,
        target: target(caller, session, None)?,
        template,
        options: RunOptions::from(LimitOverrides {
            timeout_ms,
            output_bytes,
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
