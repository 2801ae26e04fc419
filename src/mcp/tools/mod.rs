//! The MCP tools. Each one parses its arguments, calls a service and renders the reply.

mod agents;
mod annotations;
mod arguments;
mod attachments;
mod bash;
mod definitions;
mod executions;
mod python;
mod reply;
mod run;
mod run_options;
mod session_diff;
mod sessions;
mod tags;
pub(super) mod task_reply;
mod tasks;
mod template_create;
mod tool_search;

use ::agents::code_tool::{Features, Permissions, run_js_description, run_python_description};
pub(super) use annotations::is_read_only;
pub(super) use arguments::parse_argument;
use arguments::{Arguments, wrong_type};
use common::caller::Caller;
use common::config::RunConfig;
pub(super) use definitions::Definition;
#[cfg(test)]
pub(super) use definitions::all;
use rmcp::ErrorData;
use rmcp::model::{CallToolResult, JsonObject, Tool};
pub(super) use run::run_and_follow;
use runs::run::{Allowlists, ExecutionRequest, Language};
use serde_json::Value;
use service::Services;
use wire::LanguageName;

use super::console::CallNotifier;
use super::error::ToolError;
use super::reply_room::UNKNOWN_REPLY_BYTES;
use super::schemas;

/// The tools that this node offers.
pub(super) struct Tools {
    list: Vec<Tool>,
    /// The JSON Schema of the tools' structured results.
    answers: Value,
    services: Services,
}

/// Returns the names of all tools that a node can offer.
pub(super) fn names() -> Vec<String> {
    let all = definitions::all(&RunConfig::default(), Features::default());
    all.into_iter()
        .chain([bash::definition(&Default::default(), Features::default())])
        .chain([python::definition(
            &RunConfig::default(),
            Features::default(),
        )])
        .chain([tool_search::definition()])
        .chain(agents::definitions())
        .map(|definition| definition.tool.name.into_owned())
        .collect()
}

/// The room that a call takes in the budget before it starts, because its tool reads stored data in bulk.
pub(super) fn reserved_bytes(tool: &str) -> usize {
    match tool {
        "tag_list" | "session_log" => UNKNOWN_REPLY_BYTES,
        _ => 0,
    }
}

impl Tools {
    /// Builds the tools that the configuration enables.
    pub fn new(services: &Services) -> Self {
        let config = &services.config;
        let permissions = Permissions::of_node(config);
        let mut offered = definitions::all(&config.run, features(services, &permissions));
        if services.agents.is_configured() {
            offered.extend(agents::definitions());
        }
        if let Some(description) = &config.mcp.run_js_description
            && let Some(run_js) = offered
                .iter_mut()
                .find(|definition| definition.tool.name == "run_js")
        {
            run_js.tool.description = Some(description.clone().into());
        }
        offered.retain(|definition| config.mcp.offers(&definition.tool.name));
        for Definition { tool, .. } in &mut offered {
            tool.annotations = annotations::of(&tool.name, Some(config));
        }
        Self {
            answers: schemas::result_schemas(&offered),
            list: offered
                .into_iter()
                .map(|definition| definition.tool)
                .collect(),
            services: services.clone(),
        }
    }

    /// Returns the JSON Schema of the tools' structured results.
    pub fn result_schemas(&self) -> &Value {
        &self.answers
    }

    /// Expands abbreviated heap ids in the arguments `heap` and `from`. session_diff resolves its own arguments,
    /// because they may also be session names.
    ///
    /// # Errors
    /// Fails if the sessions service cannot resolve an abbreviation to exactly one heap.
    pub async fn expand_heap_ids(
        &self,
        caller: &Caller,
        tool: &str,
        arguments: &mut JsonObject,
    ) -> Result<(), ToolError> {
        let may_be_abbreviated = tool != "session_diff"
            && ["heap", "from"]
                .iter()
                .any(|name| arguments.contains_key(*name));
        match &self.services.sessions {
            Some(sessions) if may_be_abbreviated => {
                // Boxed: futures that wait for the cluster are large and would inflate the future of every call.
                Box::pin(sessions::expand_heap_ids(sessions, caller, arguments)).await
            }
            _ => Ok(()),
        }
    }

    /// Returns the offered tools in a fixed order.
    pub fn list(&self) -> &[Tool] {
        &self.list
    }

    /// Returns the offered tools, with a description of run_js that names only what the caller may use.
    pub fn list_for(&self, caller: &Caller) -> Vec<Tool> {
        let config = &self.services.config;
        let mut tools = self.list.clone();
        if config.mcp.run_js_description.is_none()
            && let Some(run_js) = tools.iter_mut().find(|tool| tool.name == "run_js")
        {
            let permissions =
                Permissions::of_caller(config, &caller.owner, caller.role, Allowlists::default());
            let features = features(&self.services, &permissions);
            run_js.description = Some(run_js_description(&config.run, features).into());
        }
        if self.get("run_js").is_none()
            && let Some(run_python) = tools.iter_mut().find(|tool| tool.name == python::NAME)
        {
            let permissions =
                Permissions::of_caller(config, &caller.owner, caller.role, Allowlists::default());
            let features = features(&self.services, &permissions);
            run_python.description =
                Some(run_python_description(&config.run, features, false).into());
        }
        tools
    }

    /// Looks up an offered tool by name.
    pub fn get(&self, name: &str) -> Option<&Tool> {
        self.list.iter().find(|tool| tool.name == name)
    }

    /// Whether a call is one of run_js or run_python. With Python off, the latter gets the error that says how to enable it.
    pub fn runs_code(&self, name: &str) -> bool {
        matches!(name, "run_js" | python::NAME) && self.services.config.mcp.offers(name)
    }

    /// Calls any tool but run_js and run_python. `session` is the default for the `session` argument.
    pub async fn call(
        &self,
        caller: &Caller,
        name: &str,
        arguments: Option<JsonObject>,
        session: Option<&str>,
        listener: CallNotifier,
    ) -> Result<CallToolResult, ErrorData> {
        if self.get(name).is_none() {
            let message =
                format!("there is no tool {name}; use tools/list to see the available tools");
            let message = common::util::shorten::error_message(message);
            return Err(ErrorData::invalid_params(message, None));
        }
        let arguments = match name {
            "bash" | "execution_start" | "task_create" => {
                sessions::with_default_run_session(arguments, session)
            }
            "session_list" => arguments,
            name if sessions::is_session_tool(name) || name == template_create::NAME => {
                sessions::with_default_session(arguments, session)
            }
            _ => arguments,
        };
        let arguments = Arguments::new(caller, arguments);
        let Services {
            executions,
            tags,
            tasks,
            ..
        } = &self.services;
        let result = match name {
            "bash" => Box::pin(bash::call(&self.services, arguments, listener)).await,
            "execution_start" => run::start(executions, &self.services.config.run, arguments).await,
            "execution_get" => executions::get(executions, arguments).await,
            tool_search::NAME => Box::pin(tool_search::call(&self.services.tools, arguments)).await,
            "execution_output" => executions::output(executions, arguments).await,
            "execution_list" => executions::list(executions, arguments).await,
            "execution_cancel" => executions::cancel(executions, arguments).await,
            // Boxed: futures that wait for the cluster are large and would inflate the future of every call.
            "tag_put" => Box::pin(tags::put(tags, arguments)).await,
            "tag_get" => Box::pin(tags::get(tags, arguments)).await,
            "tag_list" => Box::pin(tags::list(tags, arguments)).await,
            "tag_delete" => Box::pin(tags::delete(tags, arguments)).await,
            template_create::NAME => {
                Box::pin(template_create::call(&self.services, arguments)).await
            }
            "session_diff" => Box::pin(session_diff::call(&self.services.files, arguments)).await,
            name if sessions::is_session_tool(name) => {
                let sessions = self
                    .services
                    .sessions
                    .as_ref()
                    .expect("session tools require sessions");
                Box::pin(sessions::call(sessions, name, arguments)).await
            }
            name if tasks::is_task_tool(name) => {
                Box::pin(tasks::call(tasks, name, arguments)).await
            }
            name if agents::is_agent_tool(name) => {
                Box::pin(agents::call(&self.services.agents, name, arguments)).await
            }
            _ => unreachable!("every listed tool has a handler"),
        };
        Ok(result.unwrap_or_else(CallToolResult::from))
    }
}

/// Parses the arguments of run_js or run_python into a request and its `wait_ms`. `session` is the client's default.
///
/// # Errors
/// Fails if an argument is missing, unknown or invalid.
pub(super) async fn run_request(
    tool: &str,
    caller: &Caller,
    arguments: Option<JsonObject>,
    session: Option<&str>,
) -> Result<(ExecutionRequest, Option<u64>), ToolError> {
    let mut arguments = Arguments::new(
        caller,
        sessions::with_default_run_session(arguments, session),
    );
    let wait_ms = arguments.number_up_to("wait_ms", definitions::WAIT_MS_MAX)?;
    let mut request = run::request_with_files(&mut arguments).await?;
    if tool == python::NAME {
        if !matches!(request.language, Language::Auto | Language::Python) {
            let given = serde_json::json!(LanguageName::from(request.language));
            return Err(wrong_type("language", "python", &given).into());
        }
        request.language = Language::Python;
    }
    Ok((request, wait_ms))
}

/// The features that `permissions` leave of those of this node.
fn features<'a>(services: &'a Services, permissions: &'a Permissions) -> Features<'a> {
    Features {
        has_sessions: services.sessions.is_some(),
        is_persistent: services.kept_in.is_some(),
        ..permissions.features(&services.config)
    }
}
