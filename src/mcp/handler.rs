#![expect(
    deprecated,
    reason = "logging is deprecated in the protocol and still what clients show"
)]

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rmcp::{
    ErrorData, RoleServer, ServerHandler,
    model::{
        CacheScope, CallToolRequestParams, CallToolResponse, CallToolResult, CancelTaskParams,
        CustomRequest, CustomResult, DiscoverResult, ErrorCode, GetPromptRequestMethod,
        GetPromptRequestParams, GetPromptResponse, GetTaskParams, GetTaskResult, Implementation,
        JsonObject, ListPromptsRequestMethod, ListPromptsResult, ListResourceTemplatesResult,
        ListResourcesResult, ListToolsResult, LoggingLevel, PaginatedRequestParams,
        ProtocolVersion, ReadResourceRequestParams, ReadResourceResponse, ServerCapabilities,
        ServerConfig, SetLevelRequestMethod, SetLevelRequestParams, TASKS_EXTENSION_ID, Tool,
        UpdateTaskParams,
    },
    service::RequestContext,
};

use super::{
    audit::ToolLine,
    console::Listener,
    error::{ToolError, error_data},
    guide::{self, Place},
    resources, schemas, task_updates, tasks,
    tools::{self, Tools},
    versions,
};
use crate::caller::{Caller, Role};
use crate::service::Services;
use crate::service::tasks::{NewTask, Tasks};

/// How long a client may keep the lists: they only change with another release or configuration.
const LISTS_TTL_MS: u64 = 3_600_000;

/// Names the session of a client whose tool calls can't.
const SESSION_HEADER: &str = "x-mcp-session-id";

/// Answers the requests of one client. Over HTTP each request gets its own.
pub struct McpHandler {
    shared: Arc<Shared>,
    /// What a client of an older version set for its session. Where no session outlives a request,
    /// this default is what it gets.
    level: Mutex<LoggingLevel>,
}

/// What all handlers of a node have in common.
pub(super) struct Shared {
    services: Services,
    tools: Tools,
    instructions: String,
}

impl Shared {
    /// Prepares the texts and schemas once.
    pub fn new(services: Services) -> Arc<Self> {
        Self::telling(services, false)
    }

    fn telling(services: Services, is_local: bool) -> Arc<Self> {
        let place = match &services.kept_in {
            None => Place::Nowhere,
            Some(directory) if is_local => Place::Here(directory),
            Some(_) => Place::Elsewhere,
        };
        let tools = Tools::new(&services);
        Arc::new(Self {
            instructions: guide::instructions(
                &services.config.run,
                |tool| tools.get(tool).is_some(),
                place,
            ),
            tools,
            services,
        })
    }
}

impl McpHandler {
    /// A handler on this state.
    pub fn new(services: Services) -> Self {
        Self::sharing(Shared::new(services))
    }

    /// A handler for clients on this machine, who may look where their data is.
    pub fn local(services: Services) -> Self {
        Self::sharing(Shared::telling(services, true))
    }

    pub(super) fn sharing(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            level: Mutex::new(LoggingLevel::Info),
        }
    }
}

impl McpHandler {
    fn tasks(&self) -> &Tasks {
        &self.shared.services.tasks
    }

    /// Has a task made, and answers a tool's call with its end, or with the task when it takes longer than
    /// this.
    pub async fn begin_task(
        &self,
        caller: &Caller,
        task: NewTask,
        wait: Duration,
    ) -> CallToolResponse {
        let begun = tasks::begin(self.tasks(), caller, task, wait).await;
        begun.unwrap_or_else(|error| CallToolResult::from(error).into())
    }
}

impl Clone for McpHandler {
    /// A handler for another client.
    fn clone(&self) -> Self {
        Self::sharing(Arc::clone(&self.shared))
    }
}

fn is_modern(context: &RequestContext<RoleServer>) -> bool {
    context
        .protocol_version()
        .is_some_and(|version| version >= ProtocolVersion::V_2026_07_28)
}

/// Whether this request's client understands an answer that is a task.
pub(super) fn knows_tasks(context: &RequestContext<RoleServer>) -> bool {
    context
        .client_capabilities()
        .is_some_and(|capabilities| capabilities.supports_tasks())
}

/// The JavaScript session that a client names for all of its calls, in a header of each request.
fn session_of(context: &RequestContext<RoleServer>) -> Result<Option<String>, ErrorData> {
    let parts = context.extensions.get::<axum::http::request::Parts>();
    let Some(name) = parts.and_then(|parts| parts.headers.get(SESSION_HEADER)) else {
        return Ok(None);
    };
    match str::from_utf8(name.as_bytes()) {
        Ok(name) => Ok(Some(name.to_owned())),
        Err(_) => {
            let message = format!("the name in {SESSION_HEADER} is not UTF-8");
            Err(ErrorData::invalid_request(message, None))
        }
    }
}

/// Who makes a call: over HTTP as the request says, else somebody new.
pub fn caller_of(context: &RequestContext<RoleServer>) -> Caller {
    let parts = context.extensions.get::<axum::http::request::Parts>();
    parts.map(Caller::of_request).unwrap_or_default()
}

impl McpHandler {
    /// Calls a tool, and has it written down.
    async fn call(
        &self,
        caller: Caller,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let Some(audit) = self.shared.services.audit.clone() else {
            return self.call_tool_of(caller, request, context).await;
        };
        let parts = context.extensions.get::<axum::http::request::Parts>();
        let line = ToolLine::begin(&audit, &caller, &request, parts);
        let answered = self.call_tool_of(caller, request, context).await;
        audit.tell(line.end());
        answered
    }

    async fn call_tool_of(
        &self,
        caller: Caller,
        mut request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        if !tools::only_reads(&request.name)
            && let Err(forbidden) = caller.require(Role::User)
        {
            return Ok(CallToolResult::from(ToolError::from(forbidden)).into());
        }
        if let Some(arguments) = &mut request.arguments
            && let Err(error) = self.shared.tools.complete(&caller, arguments).await
        {
            return Ok(CallToolResult::from(error).into());
        }
        let level = *self.level.lock().unwrap_or_else(PoisonError::into_inner);
        let listener = Listener::of(&context, level);
        let session = session_of(&context)?;
        if request.name == "run_js"
            && self.shared.tools.get("run_js").is_some()
            && knows_tasks(&context)
        {
            let (task, wait) = match Tools::as_task(&caller, request.arguments, session.as_deref())
            {
                Ok(wanted) => wanted,
                Err(error) => return Ok(CallToolResult::from(error).into()),
            };
            // In a box: it is large, and this future is part of each call.
            let wait = wait.unwrap_or(tasks::PATIENCE);
            let begun = Box::pin(tasks::begin(self.tasks(), &caller, task, wait));
            return Ok(begun
                .await
                .unwrap_or_else(|error| CallToolResult::from(error).into()));
        }
        let call = self.shared.tools.call(
            &caller,
            &request.name,
            request.arguments,
            session.as_deref(),
            listener,
        );
        tokio::select! {
            result = call => {
                let version = context.protocol_version();
                Ok(versions::readable(result?, version.as_ref()).into())
            }
            // The client has hung up or taken the request back; dropping the call stops its run.
            () = context.ct.cancelled() => {
                Err(ErrorData::internal_error("the client gave the call up", None))
            }
        }
    }
}

impl ServerHandler for McpHandler {
    fn get_info(&self) -> ServerConfig {
        let mut capabilities = ServerCapabilities::builder()
            .enable_logging()
            .enable_resources()
            .enable_tools()
            .build();
        let extensions = capabilities.extensions.get_or_insert_default();
        extensions.insert(TASKS_EXTENSION_ID.to_owned(), JsonObject::new());
        let server = Implementation::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"))
            .with_title("mcp-v8")
            .with_description(env!("CARGO_PKG_DESCRIPTION"));
        ServerConfig::new(capabilities)
            .with_server_info(server)
            .with_instructions(self.shared.instructions.clone())
    }

    async fn discover(
        &self,
        _context: RequestContext<RoleServer>,
    ) -> Result<DiscoverResult, ErrorData> {
        let versions = self.supported_protocol_versions().into_owned();
        Ok(DiscoverResult::from_server_info(versions, self.get_info())
            .with_ttl_ms(LISTS_TTL_MS)
            .with_cache_scope(CacheScope::Public))
    }

    async fn set_level(
        &self,
        request: SetLevelRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        if is_modern(&context) {
            // Requests name their level themselves there, and the method is gone.
            return Err(ErrorData::method_not_found::<SetLevelRequestMethod>());
        }
        *self.level.lock().unwrap_or_else(PoisonError::into_inner) = request.level;
        Ok(())
    }

    async fn list_tools(
        &self,
        _request: Option<PaginatedRequestParams>,
        _context: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(
            ListToolsResult::with_all_items(self.shared.tools.list().to_vec())
                .with_ttl_ms(LISTS_TTL_MS)
                .with_cache_scope(CacheScope::Public),
        )
    }

    fn get_tool(&self, name: &str) -> Option<Tool> {
        self.shared.tools.get(name).cloned()
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let caller = caller_of(&context);
        let span = tracing::debug_span!(
            "tool",
            tool = %request.name,
            request_id = %caller.id,
            otel.name = format!("tools/call {}", request.name),
        );
        // In a box: what a call needs is large, and this future is part of each call.
        let call = Box::pin(self.call(caller.clone(), request, context));
        caller.follow(span, call).await
    }

    async fn get_task(
        &self,
        request: GetTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<GetTaskResult, ErrorData> {
        tasks::get(self.tasks(), &caller_of(&context), &request.task_id).await
    }

    async fn update_task(
        &self,
        request: UpdateTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let caller = caller_of(&context);
        caller
            .require(Role::User)
            .map_err(|error| error_data(&error))?;
        tasks::update(
            self.tasks(),
            &caller,
            &request.task_id,
            &request.input_responses,
        )
        .await
    }

    async fn cancel_task(
        &self,
        request: CancelTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let caller = caller_of(&context);
        caller
            .require(Role::User)
            .map_err(|error| error_data(&error))?;
        tasks::cancel(self.tasks(), &caller, &request.task_id).await
    }

    async fn list_prompts(
        &self,
        _request: Option<PaginatedRequestParams>,
        _context: RequestContext<RoleServer>,
    ) -> Result<ListPromptsResult, ErrorData> {
        Err(ErrorData::method_not_found::<ListPromptsRequestMethod>())
    }

    async fn get_prompt(
        &self,
        _request: GetPromptRequestParams,
        _context: RequestContext<RoleServer>,
    ) -> Result<GetPromptResponse, ErrorData> {
        Err(ErrorData::method_not_found::<GetPromptRequestMethod>())
    }

    async fn list_resources(
        &self,
        _request: Option<PaginatedRequestParams>,
        _context: RequestContext<RoleServer>,
    ) -> Result<ListResourcesResult, ErrorData> {
        // Executions come and go; execution_list names them, and the templates tell their addresses.
        Ok(
            ListResourcesResult::with_all_items(vec![schemas::resource()])
                .with_ttl_ms(LISTS_TTL_MS)
                .with_cache_scope(CacheScope::Public),
        )
    }

    async fn list_resource_templates(
        &self,
        _request: Option<PaginatedRequestParams>,
        _context: RequestContext<RoleServer>,
    ) -> Result<ListResourceTemplatesResult, ErrorData> {
        Ok(
            ListResourceTemplatesResult::with_all_items(resources::templates())
                .with_ttl_ms(LISTS_TTL_MS)
                .with_cache_scope(CacheScope::Public),
        )
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        if request.uri == schemas::URI {
            return Ok(schemas::contents(self.shared.tools.answers()).into());
        }
        if request.uri.starts_with(super::workspace::SCHEME) {
            let (files, caller) = (&self.shared.services.files, caller_of(&context));
            let read = Box::pin(super::workspace::read(files, &caller, &request.uri));
            return read.await.map(Into::into);
        }
        let executions = &self.shared.services.executions;
        let read = resources::read(executions, &caller_of(&context), &request.uri).await;
        read.map(Into::into)
    }

    async fn on_custom_request(
        &self,
        request: CustomRequest,
        context: RequestContext<RoleServer>,
    ) -> Result<CustomResult, ErrorData> {
        if request.method == "subscriptions/listen" && is_modern(&context) {
            let caller = caller_of(&context);
            return task_updates::listen(self.tasks(), &caller, &request, &context).await;
        }
        // The SDK hands over here what it could not read, a method that exists among them; "no such
        // method" would send the client looking in the wrong place.
        Err(match request.method.as_str() {
            "tools/call" | "resources/read" => {
                let message = format!("the params of {} are not valid", request.method);
                ErrorData::invalid_params(message, None)
            }
            _ => ErrorData::new(ErrorCode::METHOD_NOT_FOUND, request.method, None),
        })
    }
}
