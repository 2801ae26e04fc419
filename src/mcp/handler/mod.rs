//! The MCP request handler, shared by all transports and protocol versions.
#![expect(
    deprecated,
    reason = "the protocol deprecates logging, but clients still display it"
)]

mod tool_call;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ::tasks::{NewTask, Tasks};
use common::audit::Target;
use common::caller::{Caller, Role};
use common::config::ClientAccess;
use rmcp::model::{
    CacheScope, CallToolRequestParams, CallToolResponse, CallToolResult, CancelTaskParams,
    CustomRequest, CustomResult, DiscoverResult, ErrorCode, GetPromptRequestMethod,
    GetPromptRequestParams, GetPromptResponse, GetTaskParams, GetTaskResult, Implementation,
    InitializeRequestParams, InitializeResult, JsonObject, ListPromptsRequestMethod,
    ListPromptsResult, ListResourceTemplatesResult, ListResourcesResult, ListToolsResult,
    LoggingLevel, PaginatedRequestParams, ProtocolVersion, ReadResourceRequestParams,
    ReadResourceResponse, ServerCapabilities, ServerConfig, SetLevelRequestMethod,
    SetLevelRequestParams, TASKS_EXTENSION_ID, Tool, UpdateTaskParams,
};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer, ServerHandler};
use service::Services;

use super::audit::{RequestAudit, resource_target, task_target};
use super::client_view::ClientView;
use super::error::error_data;
use super::reply_room::ReplyRoom;
use super::revocation::{RequestCredential, unless_revoked};
use super::shared::Shared;
use super::transport::Exchange;
use super::{resources, schemas, task_updates, tasks};

/// How long a client may cache the lists. They only change with the release or the configuration.
const LISTS_TTL_MS: u64 = 3_600_000;
/// How long a client may cache a tool list that depends on the caller's templates or permissions.
const CALLER_LIST_TTL_MS: u64 = 60_000;

/// Handles the requests of one client. Over Streamable HTTP, each request gets its own handler.
pub struct McpHandler {
    shared: Arc<Shared>,
    /// The log level that a client of an older protocol version set for its MCP session. If the transport has no
    /// sessions, the default always applies.
    level: Mutex<LoggingLevel>,
}

impl McpHandler {
    /// Creates a handler for these services.
    pub fn new(services: Services) -> Self {
        Self::from_shared(Shared::new(services))
    }

    /// Creates a handler for clients on this machine. Its instructions name the data directory.
    pub(super) fn local(services: Services, access: Option<Arc<ClientAccess>>) -> Self {
        Self::from_shared(Shared::local(services, access))
    }

    pub(super) fn from_shared(shared: Arc<Shared>) -> Self {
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

    /// Creates a task for a tool call. Returns its result if it finishes within `wait`, and the task otherwise.
    pub async fn begin_task(
        &self,
        caller: &Caller,
        task: NewTask,
        wait: Duration,
    ) -> CallToolResponse {
        let started = tasks::begin(&self.shared.services, caller, task, wait).await;
        started.unwrap_or_else(|error| CallToolResult::from(error).into())
    }
}

impl Clone for McpHandler {
    /// Creates a handler for another client, with the default log level.
    fn clone(&self) -> Self {
        Self::from_shared(Arc::clone(&self.shared))
    }
}

pub(super) fn is_modern(context: &RequestContext<RoleServer>) -> bool {
    context
        .protocol_version()
        .is_some_and(|version| version >= ProtocolVersion::V_2026_07_28)
}

/// Whether the client supports the tasks extension, so that a tool call may return a task.
pub(super) fn client_supports_tasks(context: &RequestContext<RoleServer>) -> bool {
    context
        .client_capabilities()
        .is_some_and(|capabilities| capabilities.supports_tasks())
}

/// Returns the caller of an HTTP request, or a new default caller on other transports.
pub fn caller_of(context: &RequestContext<RoleServer>) -> Caller {
    let parts = context.extensions.get::<axum::http::request::Parts>();
    parts.map_or_else(Caller::anonymous_admin, Caller::of_request)
}

impl McpHandler {
    fn caller(&self, context: &RequestContext<RoleServer>) -> Caller {
        let mut caller = caller_of(context).with_access(self.shared.access.clone());
        caller.request_bytes = Exchange::of(context).request_bytes.downgrade();
        caller
    }

    fn room(&self, caller: &Caller, context: &RequestContext<RoleServer>) -> ReplyRoom {
        ReplyRoom::new(&self.shared.services.in_flight, &caller.owner, context)
    }

    fn view(&self, context: &RequestContext<RoleServer>) -> ClientView {
        ClientView {
            shared: Arc::clone(&self.shared),
            form: self.shared.reply_form(context),
        }
    }

    fn credential(&self, context: &RequestContext<RoleServer>) -> RequestCredential {
        RequestCredential::of(&self.shared.services.access, context)
    }

    fn audit(
        &self,
        context: &RequestContext<RoleServer>,
        action: &str,
        target: Target,
    ) -> RequestAudit {
        let audit = self.shared.services.audit.as_ref();
        RequestAudit::begin(audit, &self.caller(context), context, action, target)
    }

    async fn resource(
        &self,
        uri: &str,
        context: &RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        // The errors below quote the URI. The longest path of a file fits, also if all of it is percent-encoded.
        const URI_BYTES_MAX: usize = 16 << 10;
        if uri.len() > URI_BYTES_MAX {
            let message = format!(
                "the URI has {} bytes, and the limit is {URI_BYTES_MAX}",
                uri.len()
            );
            return Err(ErrorData::invalid_params(message, None));
        }
        if uri == schemas::URI {
            return Ok(schemas::contents(self.shared.tools.result_schemas()).into());
        }
        let (services, caller) = (&self.shared.services, &self.caller(context));
        let mut room = self.room(caller, context);
        let mut result = if uri.starts_with(super::agent_resources::SCHEME) {
            Box::pin(super::agent_resources::read(
                &services.agents,
                caller,
                uri,
                &mut room,
            ))
            .await?
        } else if uri.starts_with(super::workspace::SCHEME) {
            Box::pin(super::workspace::read(
                &services.files,
                caller,
                uri,
                &mut room,
            ))
            .await?
        } else if uri.starts_with(super::run_files::SCHEME) {
            super::run_files::read(&services.files, caller, uri, &mut room).await?
        } else {
            resources::read(&services.executions, caller, uri, &mut room).await?
        };
        room.send_resource(&mut result);
        Ok(result.into())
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
        ServerConfig::new(capabilities).with_server_info(server)
    }

    async fn initialize(
        &self,
        request: InitializeRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<InitializeResult, ErrorData> {
        context.peer.set_peer_info(request.clone());
        let instructions = self.shared.instructions(&self.caller(&context));
        Ok(self
            .negotiate_initialize(&request)?
            .with_instructions(instructions))
    }

    async fn discover(
        &self,
        context: RequestContext<RoleServer>,
    ) -> Result<DiscoverResult, ErrorData> {
        let versions = self.supported_protocol_versions().into_owned();
        let info = self
            .get_info()
            .with_instructions(self.shared.instructions(&self.caller(&context)));
        // The instructions depend on the caller's permissions.
        let scope = if self.shared.services.access.has_credentials() {
            CacheScope::Private
        } else {
            CacheScope::Public
        };
        Ok(DiscoverResult::from_server_info(versions, info)
            .with_ttl_ms(LISTS_TTL_MS)
            .with_cache_scope(scope))
    }

    async fn set_level(
        &self,
        request: SetLevelRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        if is_modern(&context) {
            // Version 2026-07-28 removed this method; each request carries its own log level.
            return Err(ErrorData::method_not_found::<SetLevelRequestMethod>());
        }
        *self.level.lock().unwrap_or_else(PoisonError::into_inner) = request.level;
        Ok(())
    }

    async fn list_tools(
        &self,
        _request: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        let caller = self.caller(&context);
        let templates = &self.shared.services.templates;
        let mut tools = self.shared.tools.list_for(&caller);
        super::templates::announce(&mut tools, &templates.usable_by(&caller.owner));
        let (ttl_ms, scope) = if templates.are_in_use() || tools != self.shared.tools.list() {
            (CALLER_LIST_TTL_MS, CacheScope::Private)
        } else {
            (LISTS_TTL_MS, CacheScope::Public)
        };
        Ok(ListToolsResult::with_all_items(tools)
            .with_ttl_ms(ttl_ms)
            .with_cache_scope(scope))
    }

    fn get_tool(&self, name: &str) -> Option<Tool> {
        self.shared.tools.get(name).cloned()
    }

    async fn call_tool(
        &self,
        mut request: CallToolRequestParams,
        mut context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        if let Some(arguments) = &mut request.arguments {
            Exchange::restore_arguments(&mut context, arguments);
        }
        let caller = self.caller(&context);
        let span = tracing::debug_span!(
            "tool",
            tool = %request.name,
            request_id = %caller.id,
            otel.name = format!("tools/call {}", request.name),
        );
        let view = self.view(&context);
        // Boxed: the future of a tool call is large and would inflate the future of every request.
        let call = Box::pin(self.call(caller.clone(), request, context));
        caller.run_in_trace(span, view.scope(call)).await
    }

    async fn get_task(
        &self,
        request: GetTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<GetTaskResult, ErrorData> {
        let entry = self.audit(&context, "tasks/get", task_target(&request.task_id));
        let work = Box::pin(async {
            let (caller, form) = (self.caller(&context), self.shared.reply_form(&context));
            let mut result =
                tasks::get(&self.shared.services, &caller, &request.task_id, form).await?;
            let sent = self.room(&caller, &context).send_task(&mut result.task);
            sent.map_err(|over| error_data(&over))?;
            Ok(result)
        });
        let work = self.view(&context).scope(work);
        entry.record(self.credential(&context).scope(work)).await
    }

    async fn update_task(
        &self,
        request: UpdateTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let entry = self.audit(&context, "tasks/update", task_target(&request.task_id));
        let work = Box::pin(async {
            let caller = self.caller(&context);
            caller
                .require(Role::User)
                .map_err(|error| error_data(&error))?;
            tasks::update(
                &self.shared.services,
                &caller,
                &request.task_id,
                &request.input_responses,
            )
            .await
        });
        entry.record(self.credential(&context).scope(work)).await
    }

    async fn cancel_task(
        &self,
        request: CancelTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let entry = self.audit(&context, "tasks/cancel", task_target(&request.task_id));
        let work = Box::pin(async {
            let caller = self.caller(&context);
            caller
                .require(Role::User)
                .map_err(|error| error_data(&error))?;
            tasks::cancel(self.tasks(), &caller, &request.task_id).await
        });
        entry.record(self.credential(&context).scope(work)).await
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
        // Executions are short-lived and not listed here. Clients use execution_list and the URI templates.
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
        let mut templates = resources::templates();
        if self.shared.services.agents.is_configured() {
            templates.extend(super::agent_resources::templates());
        }
        Ok(ListResourceTemplatesResult::with_all_items(templates)
            .with_ttl_ms(LISTS_TTL_MS)
            .with_cache_scope(CacheScope::Public))
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        let entry = self.audit(&context, "resources/read", resource_target(&request.uri));
        let work = Box::pin(self.resource(&request.uri, &context));
        let work = self.view(&context).scope(work);
        entry.record(self.credential(&context).scope(work)).await
    }

    async fn on_custom_request(
        &self,
        request: CustomRequest,
        context: RequestContext<RoleServer>,
    ) -> Result<CustomResult, ErrorData> {
        if request.method == "subscriptions/listen" && is_modern(&context) {
            let caller = self.caller(&context);
            let entry = self.audit(&context, "subscriptions/listen", Target::default());
            let work = Box::pin(async {
                let updates = Box::pin(task_updates::listen(
                    &self.shared.services,
                    &caller,
                    &request,
                    &context,
                    self.shared.reply_form(&context),
                ));
                unless_revoked(updates)
                    .await
                    .map_err(|denied| error_data(&denied))?
            });
            let work = self.view(&context).scope(work);
            return entry.record(self.credential(&context).scope(work)).await;
        }
        // The SDK passes on every request that it cannot parse, including known methods with bad params. "Method not
        // found" would mislead the client in that case.
        Err(match request.method.as_str() {
            "tools/call" | "resources/read" => {
                let message = format!("the params of {} are not valid", request.method);
                ErrorData::invalid_params(message, None)
            }
            _ => ErrorData::new(
                ErrorCode::METHOD_NOT_FOUND,
                common::util::shorten::error_message(request.method),
                None,
            ),
        })
    }
}
