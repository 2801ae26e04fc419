//! TLS handshakes, each of which uses the certificates that are current when it starts.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use base::tls::Tls;
use futures::StreamExt as _;
use futures::stream::{FuturesUnordered, Stream};
use http::Uri;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::limits::{CONNECT_TIMEOUT, TLS_HANDSHAKE_TIMEOUT};

/// A client-side TLS connection.
pub(super) type ClientIo = TokioIo<tokio_rustls::client::TlsStream<TcpStream>>;

/// Maximum number of concurrent incoming handshakes. Further connections wait.
const HANDSHAKES_MAX: usize = 128;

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

/// Wraps incoming connections in TLS. Drops clients that do not speak TLS or have no certificate from our CA.
pub(super) fn accept<Io>(
    tls: Tls,
    incoming: impl Stream<Item = io::Result<Io>> + Send + 'static,
) -> impl Stream<Item = io::Result<tokio_rustls::server::TlsStream<Io>>> + Send
where
    Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let started = (Box::pin(incoming), FuturesUnordered::new(), tls, true);
    futures::stream::unfold(started, async |(mut incoming, mut open, tls, mut more)| {
        loop {
            tokio::select! {
                Some(shaken) = open.next(), if !open.is_empty() => match shaken {
                    Ok(Ok(stream)) => return Some((Ok(stream), (incoming, open, tls, more))),
                    Ok(Err(error)) => tracing::debug!(%error, "incoming TLS handshake failed"),
                    Err(_) => tracing::debug!("incoming TLS handshake timed out"),
                },
                accepted = incoming.next(), if more && open.len() < HANDSHAKES_MAX => match accepted {
                    Some(Ok(io)) => {
                        let acceptor = TlsAcceptor::from(tls.server());
                        open.push(tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, acceptor.accept(io)));
                    }
                    Some(Err(error)) => return Some((Err(error), (incoming, open, tls, more))),
                    None => more = false,
                },
                else => return None,
            }
        }
    })
}
