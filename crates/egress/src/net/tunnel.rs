//! Raw connections for the proxy of shell commands.

use tokio::io::{AsyncRead, AsyncWrite};

use super::Net;
use crate::Failure;
use crate::policy::{Destination, Permit};

impl Net {
    /// Opens a TCP stream under the same address checks as `fetch`. The node adds neither TLS nor secrets.
    ///
    /// # Errors
    /// The address is denied; DNS, TCP or the node's own proxy fails; or the connect timeout expires.
    pub async fn open_tunnel(
        &self,
        to: &Destination,
        permit: &Permit,
    ) -> Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>, Failure> {
        self.0.connector.open_tunnel(to, permit).await
    }
}
