//! Raw connections, for the proxy of shell commands and for TCP.

use std::io;
use std::sync::Arc;

use common::net::proxy::Proxy;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::rustls::client::danger::ServerCertVerifier;

use super::{Net, PeerSocket, Transport};
use crate::Failure;
use crate::policy::{Destination, Permit};

impl Net {
    /// Opens a TCP stream under the same address checks as `fetch`.
    ///
    /// # Errors
    /// The address is denied; DNS, TCP or the node's own proxy fails; or the connect timeout expires.
    pub async fn open_tcp(
        &self,
        to: &Destination,
        permit: &Permit,
    ) -> Result<(Transport, PeerSocket), Failure> {
        self.0.connector.open_tcp(to, permit).await
    }

    /// The verifier that trusts the system's roots and `--net-ca`.
    ///
    /// # Errors
    /// The thread that loads the roots has failed.
    pub async fn certificate_verifier(&self) -> io::Result<Arc<dyn ServerCertVerifier>> {
        self.0.connector.tls.verifier().await
    }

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
