//! TLS handshakes, each of which uses the certificates that are current when it starts.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use base::tls::Tls;
use http::Uri;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::limits::{CONNECT_TIMEOUT, TLS_HANDSHAKE_TIMEOUT};

/// A client-side TLS connection.
pub(super) type ClientIo = TokioIo<tokio_rustls::client::TlsStream<TcpStream>>;

/// Opens TLS connections to one node.
#[derive(Clone)]
pub(super) struct Connector {
    tls: Tls,
    authority: String,
    name: ServerName<'static>,
}

impl Connector {
    /// Creates a connector that verifies the configured domain, or else `host`. Returns `None` if the name is invalid.
    pub fn to(tls: &Tls, authority: &str, host: &str) -> Option<Self> {
        let name = tls.domain().unwrap_or(host).trim_matches(['[', ']']);
        Some(Self {
            name: ServerName::try_from(name.to_owned()).ok()?,
            authority: authority.to_owned(),
            tls: tls.clone(),
        })
    }

    async fn connect(self) -> io::Result<ClientIo> {
        let connecting = TcpStream::connect(&self.authority);
        let tcp = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await??;
        tcp.set_nodelay(true)?;
        let connector = TlsConnector::from(self.tls.client());
        let shaken = tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, connector.connect(self.name, tcp));
        Ok(TokioIo::new(shaken.await??))
    }
}

impl tower::Service<Uri> for Connector {
    type Response = ClientIo;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<ClientIo>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        Box::pin(self.clone().connect())
    }
}

/// Wraps an incoming connection in TLS. Fails if the client does not speak TLS or has no certificate from our CA.
pub(super) async fn accept(tls: &Tls, tcp: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    let shaken = TlsAcceptor::from(tls.server()).accept(tcp);
    tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, shaken).await?
}
