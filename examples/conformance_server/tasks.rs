//! The suite's long-running tools, implemented as real tasks that run in the node's workers.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::caller::Caller;
use mcp_v8::mcp::{McpHandler, caller_of};
use rmcp::{ErrorData, RoleServer, model::*, service::RequestContext};
use runs::run::{ExecutionRequest, Language, LimitOverrides, RunOptions};
use serde_json::{json, value::to_raw_value};
use tasks::NewTask;

use crate::{input, node::ACCEPTED_OUTPUT_BYTES};

/// The suite's task tools, except those whose task asks the client for input, which sandboxed code cannot do.
pub const TOOLS: [&str; 5] = [
    "greet",
    "slow_compute",
    "failing_job",
    "protocol_error_job",
    "test_tool_with_task",
];
/// Maximum time that a client without the tasks extension waits for the result.
const MAX_SYNC_WAIT: Duration = Duration::from_secs(100);

const SLOW: &str = "await new Promise((done) => setTimeout(done, input.seconds * 1000)); \
                    console.log(input.label); `computed for ${input.seconds} s`";
const FAILING: &str =
    "await new Promise((done) => setTimeout(done, 1000)); throw new Error('the job failed')";

/// Handles a call to one of [`TOOLS`].
pub async fn call(
    handler: &McpHandler,
    request: CallToolRequestParams,
    context: RequestContext<RoleServer>,
) -> Result<CallToolResponse, ErrorData> {
    let caller = caller_of(&context);
    let arguments = request.arguments.unwrap_or_default();
    let text = |name: &str| arguments.get(name).and_then(|it| it.as_str()).unwrap_or("");
    let knows_tasks = context
        .client_capabilities()
        .is_some_and(|capabilities| capabilities.supports_tasks());
    let task = match &*request.name {
        "greet" => {
            let text = format!("Hello, {}!", text("name"));
            return Ok(CallToolResult::success(vec![ContentBlock::text(text)]).into());
        }
        "slow_compute" => {
            let seconds = arguments.get("seconds").cloned().unwrap_or(json!(1));
            task(
                &caller,
                SLOW,
                json!({ "seconds": seconds, "label": text("label") }),
                None,
            )
        }
        // The suite requires this tool to always run as a task.
        "failing_job" if !knows_tasks => {
            let required = ClientCapabilities::builder().enable_tasks().build();
            return Err(ErrorData::missing_required_client_capability(required));
        }
        "failing_job" => task(&caller, FAILING, json!(null), None),
        // This limit exceeds what the executing node allows, so the code never starts.
        "protocol_error_job" => task(&caller, "1", json!(null), Some(ACCEPTED_OUTPUT_BYTES)),
        "test_tool_with_task" => {
            let answers = request.input_responses.unwrap_or_default();
            match input::text_of(answers.get("user_name"), "name") {
                None => return Ok(input::ask_for_name().into()),
                Some(name) => task(&caller, "`Hello, ${input}!`", json!(name), None),
            }
        }
        name => {
            let message = format!("unknown tool: {name}");
            return Err(ErrorData::invalid_params(message, None));
        }
    };
    let wait = if knows_tasks {
        Duration::ZERO
    } else {
        MAX_SYNC_WAIT
    };
    Ok(handler.begin_task(&caller, task, wait).await)
}

fn task(
    caller: &Caller,
    code: &str,
    input: serde_json::Value,
    output_bytes: Option<u64>,
) -> NewTask {
    let input = to_raw_value(&input).expect("a JSON value is serializable");
    NewTask {
        requires: Vec::new(),
        labels: BTreeMap::new(),
        ..NewTask::once(ExecutionRequest {
            code: code.to_owned(),
            language: Language::JavaScript,
            input: Some(Arc::from(input)),
            options: RunOptions::from(LimitOverrides {
                timeout_ms: Some(90_000),
                output_bytes,
                ..LimitOverrides::default()
            }),
            ..ExecutionRequest::new(caller)
        })
    }
}
