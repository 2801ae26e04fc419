//! Parses the arguments of a run, and starts or follows it.

use std::sync::Arc;
use std::time::Duration;

use common::caller::Caller;
use common::config::RunConfig;
use rmcp::model::CallToolResult;
use runs::executions::Executions;
use runs::run::{Allowlists, Execution, ExecutionId, ExecutionRequest, Language, RoutingState};
use runs::workspace::RunFileRequest;
use wire::{UniqueFiles, ValidationError, target, template};

use super::arguments::{ArgumentError, Arguments, wrong_type};
use super::{ToolError, reply, run_options};
use crate::mcp::console::CallNotifier;
use crate::mcp::departure::drop_queued_run;

/// Runs a request whose timeout is at most `timeout_ms_max`, and streams its output to a client that wants it.
pub(in crate::mcp) async fn run_and_follow(
    executions: &Executions,
    caller: &Caller,
    mut request: ExecutionRequest,
    (wait_ms, timeout_ms_max): (Option<u64>, u64),
    mut listener: CallNotifier,
) -> Result<CallToolResult, ToolError> {
    listener.end_parsing_turn();
    request.allows_repeat = caller.repeat.is_allowed()?;
    let _relay = executions.relay_guard();
    let routing = RoutingState {
        is_awaited: wait_ms.is_none(),
        ..RoutingState::default()
    };
    if wait_ms.is_none() && !listener.wants_lines() {
        // The client wants no notifications, so there is no need to follow the output.
        return Ok(reply::of_run(
            executions.run_on_any_node(request, routing, None).await?,
        ));
    }
    // A caller with an idempotency key may retry to get the result, so its run survives a dropped call.
    let may_come_back = request.idempotency_key.is_some();
    let taken = executions
        .run_on_any_node(request, routing, Some(Duration::ZERO))
        .await?;
    let id = taken.id;
    let guard = executions.cancel_on_drop(caller, id);
    let guard = if may_come_back {
        guard.disarm();
        None
    } else {
        Some(guard)
    };
    // The run has its own timeout. This limit also bounds the time spent in the queue.
    let longest = timeout_ms_max.saturating_mul(2);
    let at_most = Duration::from_millis(wait_ms.unwrap_or(longest));
    let departure = listener.departure.take();
    let departure = departure.filter(|_| routing.is_awaited && !may_come_back);
    let followed = async {
        tokio::select! {
            biased;
            execution = follow(executions, caller, id, &mut listener) => execution,
            never = drop_queued_run(departure, executions, caller, id) => match never {},
        }
    };
    let execution = match tokio::time::timeout(at_most, followed).await {
        Ok(execution) => execution?,
        Err(_) => executions.get(caller, &id, Duration::ZERO).await?,
    };
    if let Some(guard) = guard {
        guard.disarm();
    }
    Ok(reply::of_run(execution))
}

/// Starts a run without waiting for it. Background work is usually long, so the timeout defaults to the maximum.
pub(super) async fn start(
    executions: &Executions,
    config: &RunConfig,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let mut request = request_with_files(&mut arguments).await?;
    request.allows_repeat = arguments.caller.repeat.is_allowed()?;
    let timeout_ms = &mut request.options.limits.timeout_ms;
    timeout_ms.get_or_insert(config.limits.timeout_ms.max);
    let taken = executions.run_on_any_node(request, RoutingState::default(), Some(Duration::ZERO));
    Ok(reply::of_execution(taken.await?))
}

/// Forwards console output to the client until the execution finishes.
async fn follow(
    executions: &Executions,
    caller: &Caller,
    mut id: ExecutionId,
    listener: &mut CallNotifier,
) -> Result<Execution, ToolError> {
    loop {
        let events = executions.events_after(caller, &id, 0).await?;
        let Some(execution) = listener.forward(events).await else {
            return Ok(executions.get(caller, &id, Duration::ZERO).await?);
        };
        match execution.superseded_by {
            Some(winner) => id = winner,
            None => return Ok(*execution),
        }
    }
}

/// Takes the arguments `files` and `return_files`.
pub(super) async fn files(
    arguments: &mut Arguments,
) -> Result<Option<Arc<RunFileRequest>>, ToolError> {
    let files = RunFileRequest {
        inline: arguments.bulk::<UniqueFiles>("files").await?.0,
        returned: arguments.bulk("return_files").await?,
        accepts_links: true,
        ..RunFileRequest::default()
    };
    let has_files = !files.inline.is_empty() || !files.returned.is_empty();
    Ok(has_files.then(|| Arc::new(files)))
}

pub(super) async fn request_with_files(
    arguments: &mut Arguments,
) -> Result<ExecutionRequest, ToolError> {
    let files = files(arguments).await?;
    let code = arguments.long_text("code").await?;
    let language = language(arguments.text("language")?)?;
    let input = arguments.json("input").await;
    let limits = run_options::limits(arguments)?;
    let (session, heap) = (arguments.text("session")?, arguments.text("heap")?);
    let template = template(arguments.text("template")?, heap.as_deref())?;
    let target = target(&arguments.caller, session, heap)?;
    let options = run_options::with_limits(arguments, limits)?;
    Allowlists::check_tools(options.allow_tools.as_deref()).map_err(ValidationError::from)?;
    let idempotency_key = arguments.text("idempotency_key")?;
    arguments.finish()?;
    Ok(ExecutionRequest {
        code,
        language,
        input,
        files,
        target,
        template,
        options,
        idempotency_key,
        ..ExecutionRequest::new(&arguments.caller)
    })
}

fn language(name: Option<String>) -> Result<Language, ArgumentError> {
    match name.as_deref() {
        None | Some("auto") => Ok(Language::Auto),
        Some("javascript" | "js") => Ok(Language::JavaScript),
        Some("typescript" | "ts") => Ok(Language::TypeScript),
        Some("python" | "py") => Ok(Language::Python),
        Some("bash") => Ok(Language::Bash),
        Some(other) => Err(wrong_type(
            "language",
            "auto, javascript, typescript or python",
            &other.into(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use agents::code_tool::Features;
    use base::names::Name;
    use futures::FutureExt as _;
    use serde_json::{Value, json};
    use sessions::Target;

    use super::*;
    use crate::mcp::tools::definitions;

    fn parse(value: Value) -> Result<ExecutionRequest, String> {
        let mut arguments = Arguments::new(&Caller::anonymous_admin(), value.as_object().cloned());
        let request = request_with_files(&mut arguments).now_or_never();
        request.unwrap().map_err(|error| error.text)
    }

    #[test]
    fn accepts_every_schema_argument() {
        let tools = definitions::all(&RunConfig::default(), Features::default());
        let start = tools
            .iter()
            .find(|definition| definition.tool.name == "execution_start")
            .unwrap();
        let properties = start.tool.input_schema["properties"].as_object().unwrap();
        let mut arguments = json!({});
        assert!(properties.contains_key("heap"));
        for (name, schema) in properties {
            // `heap` and `session` are mutually exclusive.
            if name == "heap" {
                continue;
            }
            arguments[name] = match schema.get("type").and_then(Value::as_str) {
                Some("integer") => json!(7),
                Some("string") => schema["enum"][0].as_str().unwrap_or("text").into(),
                Some("object") => json!({"a.txt": "text"}),
                Some("array") => json!(["out"]),
                _ => json!({"z": 1, "a": null}),
            };
        }
        let request = parse(arguments).unwrap();
        assert_eq!(request.code, "text");
        assert_eq!(request.options.limits.output_bytes, Some(7));
        assert_eq!(request.target, Some(Target::Session(Name::new("", "text"))));
        let heap = "0a".repeat(32);
        let branch = parse(json!({"code": "1", "heap": heap})).unwrap();
        assert_eq!(branch.target, Some(Target::Heap(heap.parse().unwrap())));
        let both = parse(json!({"code": "1", "heap": heap, "session": "s"}));
        assert!(both.unwrap_err().contains("cannot both be set"));
        assert_eq!(request.idempotency_key.as_deref(), Some("text"));
        // The caller's key order is preserved.
        assert_eq!(request.input.unwrap().get(), r#"{"z":1,"a":null}"#);
    }

    #[test]
    fn null_input_is_preserved() {
        let input = |value: Value| parse(value).unwrap().input.map(|raw| raw.get().to_owned());
        assert_eq!(
            input(json!({"code": "1", "input": null})).as_deref(),
            Some("null")
        );
        assert_eq!(input(json!({"code": "1"})), None);
    }

    #[test]
    fn errors_name_the_argument() {
        for (arguments, text) in [
            (json!({}), "`code` is missing"),
            (json!({"code": 1}), "`code` must be a string"),
            (
                json!({"code": "1", "language": "ruby"}),
                "the string \"ruby\"",
            ),
            (
                json!({"code": "1", "files": {"../a": ""}}),
                "invalid `files`: a path must be relative",
            ),
            (
                json!({"code": "1", "return_files": "a"}),
                "invalid `return_files`",
            ),
            (json!({"code": "1", "timeout": 3}), "no argument `timeout`"),
            (
                json!({"code": "1", "heap_mb": "much"}),
                "`heap_mb` must be a non-negative integer",
            ),
        ] {
            let error = parse(arguments).unwrap_err();
            assert!(
                error.starts_with("invalid_request: ") && error.contains(text),
                "{error}"
            );
        }
    }
}
