//! The client's side of a connection, which answers `roots/list`. rmcp declines a server's other requests.
#![expect(
    deprecated,
    reason = "the protocol deprecates roots, but servers still use them"
)]

use std::path::Path;

use common::config::StdioServer;
use rmcp::model::{
    ClientCapabilities, ClientConfig, Implementation, ListRootsResult, ProtocolVersion, Root,
};
use rmcp::service::RequestContext;
use rmcp::{ClientHandler, ErrorData, RoleClient};
use url::Url;

use crate::server::Server;

/// Offers the directories in a server's `roots`. Without any, it declares no capabilities.
#[derive(Default)]
pub(crate) struct RootsHandler(Vec<Root>);

impl RootsHandler {
    /// A relative root starts at the server's working directory.
    pub fn new(server: &Server, settings: &StdioServer) -> Self {
        let base = settings.cwd.as_deref().unwrap_or(Path::new("."));
        let roots = settings.roots.iter().filter_map(|root| {
            let path = std::path::absolute(base.join(server.render(root).reveal())).ok()?;
            Url::from_file_path(path).ok().map(Root::new)
        });
        Self(roots.collect())
    }
}

impl ClientHandler for RootsHandler {
    fn get_info(&self) -> ClientConfig {
        let mut capabilities = ClientCapabilities::default();
        capabilities.roots = (!self.0.is_empty()).then(Default::default);
        let identity = Implementation::new("mcp-v8", env!("CARGO_PKG_VERSION"));
        ClientConfig::new(capabilities, identity)
            .with_protocol_version(ProtocolVersion::LATEST_WITH_INITIALIZE)
    }

    async fn list_roots(
        &self,
        _context: RequestContext<RoleClient>,
    ) -> Result<ListRootsResult, ErrorData> {
        Ok(ListRootsResult::new(self.0.clone()))
    }
}
