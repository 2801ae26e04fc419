//! Network egress: HTTP requests and WebSockets.
//!
//! * `fetch`, `web_socket`: the two operations available to scripts. `get`, `post`: the node's own requests.
//! * `request`: validates a script's request. `upload`, `download`: stream the bodies in chunks.
//! * `messages`: WebSocket messages. `tunnel`: raw connections, for TCP and the proxy of shell commands.
//! * `connect`, built on `tls` and `sockets`: opens a connection to an address that the policy allows.
//! * `certificate_rules`: what code demands of a server's certificate.
//! * `connection`, `pool`: send a request on a connection, and keep idle connections for reuse.
//! * `decode`: decompresses bodies. `fault`: converts errors into the failures that scripts see.

mod aliases;
mod certificate_rules;
mod connect;
mod connection;
mod decode;
mod download;
mod fault;
mod fetch;
mod get;
mod messages;
mod peer_socket;
mod pool;
mod post;
mod request;
mod sockets;
mod tls;
mod tunnel;
mod upload;
mod web_socket;

#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;

use common::config::NetConfig;
pub use common::net::authorities::CaFileError as NetError;
pub use common::net::proxy::Proxies;
use connect::Connector;
pub use connect::Transport;
pub use fault::describe_certificate_error;
pub use get::{Download, GetOutcome, Refusal, retry_after};
pub use peer_socket::PeerSocket;
use pool::Pool;
pub(super) use request::OutgoingRequest;
pub(crate) use request::counted_headers;
pub use sockets::Sockets;
use sockets::SystemSockets;
use tls::Tls;
use tokio::time::Duration;
pub(super) use web_socket::WEB_SOCKET;
pub(crate) use web_socket::counted_protocols;

use super::Failure;
use super::secrets::Secrets;

/// Settings for the requests that the node makes on behalf of scripts.
#[derive(Clone, Debug)]
pub struct NetSettings {
    /// CA certificates to trust in addition to the system's: `--net-ca`.
    pub ca_file: Option<PathBuf>,
    /// The outbound proxies.
    pub proxies: Proxies,
    /// Timeout for establishing a connection: `--net-connect-secs`.
    pub connect_timeout: Duration,
    /// Maximum size of the response headers, in bytes: `--net-header-kb`.
    pub header_bytes_max: usize,
    /// Maximum redirects per request: `--net-redirects-max`.
    pub redirects_max: u32,
}

impl Default for NetSettings {
    /// The default limits, without a proxy.
    fn default() -> Self {
        Self {
            proxies: Proxies::default(),
            ..Self::from(&NetConfig::default())
        }
    }
}

impl From<&NetConfig> for NetSettings {
    /// Uses the configured limits and the proxies from the environment.
    fn from(config: &NetConfig) -> Self {
        let limits = &config.limits;
        Self {
            ca_file: config.ca_file.clone(),
            proxies: Proxies::from_environment(),
            connect_timeout: limits.connect_timeout,
            header_bytes_max: limits.header_bytes_max,
            redirects_max: limits.redirects_max,
        }
    }
}

/// The node's outbound network client. Cheap to clone.
#[derive(Clone)]
pub struct Net(Arc<Parts>);

struct Parts {
    connector: Connector,
    pool: Arc<Pool>,
    secrets: Arc<Secrets>,
    redirects_max: u32,
}

impl Net {
    /// Loads the CA certificates. Connections are opened on demand.
    ///
    /// # Errors
    /// The CA file cannot be read or contains no certificates.
    pub fn new(settings: NetSettings, secrets: Arc<Secrets>) -> Result<Self, NetError> {
        Self::over(settings, secrets, Box::new(SystemSockets))
    }

    pub(crate) fn over(
        settings: NetSettings,
        secrets: Arc<Secrets>,
        sockets: Box<dyn Sockets>,
    ) -> Result<Self, NetError> {
        let connector = Connector {
            sockets,
            tls: Tls::new(settings.ca_file.as_deref())?,
            proxies: settings.proxies,
            timeout: settings.connect_timeout,
            header_bytes_max: settings.header_bytes_max,
        };
        Ok(Self(Arc::new(Parts {
            connector,
            pool: Arc::default(),
            secrets,
            redirects_max: settings.redirects_max,
        })))
    }
}

/// Attaches `host` to a failure that does not have a host yet.
fn at_host(failure: Failure, host: &str) -> Failure {
    if failure.host.is_some() {
        return failure;
    }
    failure.at(host)
}
