//! Lets the fuzz targets make tool calls without a run.

use std::sync::Arc;

use common::caller::{Owner, Principal, Role};
use egress::HostCall;
use mcp_client::{McpServers, ToolCaller};

use super::{ToolAccess, ToolCalls, Tools};
use crate::client_tools::{ClientChannel, ClientTools};

/// The host call of a run that has declared tools, and whose client never answers.
pub fn tool_calls(servers: McpServers, declared: Arc<ClientTools>) -> Arc<dyn HostCall> {
    let caller = ToolCaller {
        owner: Owner::default(),
        role: Role::User,
        session: None,
    };
    let mut access = ToolAccess::new(Tools::new(servers), caller, Vec::new());
    let channel = ClientChannel::new(declared, Principal::default(), Owner::default(), false);
    access.client = Some(Arc::new(channel));
    Arc::new(ToolCalls::new(access))
}
