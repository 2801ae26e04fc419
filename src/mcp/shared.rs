//! The state that the handlers of one transport, or of one stdio client, share.

use std::sync::Arc;

use agents::code_tool::Permissions;
use axum::http::request::Parts;
use common::caller::Caller;
use common::config::{ClientAccess, McpReplies};
use rmcp::RoleServer;
use rmcp::service::RequestContext;
use runs::run::Allowlists;
use service::Services;

use super::guide::{self, DataLocation};
use super::replies;
use super::tools::Tools;

/// The services and the tool list, which is built once.
pub(super) struct Shared {
    pub services: Services,
    pub tools: Tools,
    /// The access of the stdio client, if it replaces the node's.
    pub access: Option<Arc<ClientAccess>>,
    /// Whether the client is on this machine.
    is_local: bool,
}

impl Shared {
    pub fn new(services: Services) -> Arc<Self> {
        Arc::new(Self {
            tools: Tools::new(&services),
            services,
            access: None,
            is_local: false,
        })
    }

    pub fn local(services: Services, access: Option<Arc<ClientAccess>>) -> Arc<Self> {
        Arc::new(Self {
            tools: Tools::new(&services),
            services,
            access,
            is_local: true,
        })
    }

    /// The server's instructions, which name only what the caller may use.
    pub fn instructions(&self, caller: &Caller) -> String {
        let config = &self.services.config;
        if let Some(instructions) = &config.mcp.instructions {
            return instructions.clone();
        }
        let location = match &self.services.kept_in {
            None => DataLocation::Nowhere,
            Some(directory) if self.is_local => DataLocation::Here(directory),
            Some(_) => DataLocation::Elsewhere,
        };
        let permissions =
            Permissions::of_caller(config, &caller.owner, caller.role, Allowlists::default());
        let offers = |tool: &str| self.tools.get(tool).is_some();
        let features = permissions.features(config);
        let has_sessions = self.services.sessions.is_some();
        guide::summary(features)
            + &guide::command_limits(features)
            + &guide::instructions(&config.run, has_sessions, offers, location)
    }

    /// The form of tool results that the request's URL or the settings choose.
    pub fn reply_form(&self, context: &RequestContext<RoleServer>) -> McpReplies {
        let of_url = context
            .extensions
            .get::<Parts>()
            .and_then(|parts| replies::of_uri(&parts.uri));
        of_url
            .or(self.services.config.mcp.replies)
            .unwrap_or_default()
    }
}
