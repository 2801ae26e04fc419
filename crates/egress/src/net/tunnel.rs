//! Raw connections for the proxy of shell commands.

use common::net::proxy::Proxy;
use tokio::io::{AsyncRead, AsyncWrite};

use super::Net;
use crate::Failure;
use crate::policy::{Destination, Permit};

impl Net {
    /// Opens a TCP stream under the same address checks as `fetch`. The node adds neither TLS nor secrets.
    ///
    /// With `may_forward`, a stream for plain HTTP ends at the node's own proxy, if one applies. That proxy is then
    /// returned, and the caller must address its request to it.
    ///
    /// # Errors
    /// The address is denied; DNS, TCP or the node's own proxy fails; or the connect timeout expires.
    pub async fn open_tunnel(
        &self,
        to: &Destination,
        permit: &Permit,
        may_forward: bool,
    ) -> Result<
        (
            impl AsyncRead + AsyncWrite + Send + Unpin + use<>,
            Option<Proxy>,
        ),
        Failure,
    > {
        self.0.connector.open_tunnel(to, permit, may_forward).await
    }
}
