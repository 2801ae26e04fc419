//! TLS for outbound connections.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use base::erased::spawn_blocking;
use common::net::authorities::{client_config_with, read_ca_file, system_verifier};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::OnceCell;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::Error;
use tokio_rustls::rustls::client::danger::ServerCertVerifier;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use url::Host;

use super::NetError;
use super::certificate_rules::CertificateRules;
use super::connect::Transport;

/// The ALPN protocols offered to a host, in order of preference.
const HTTP: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// A TLS client that trusts the system's root certificates and the operator's.
pub struct Tls {
    own: Vec<CertificateDer<'static>>,
    /// Created on first use, because loading the system's root certificates takes longer than many runs do.
    ready: OnceCell<Connectors>,
}

struct Connectors {
    http: TlsConnector,
    /// Offers only HTTP/1.1, for upgrades and proxy tunnels.
    http1: TlsConnector,
    verifier: Arc<dyn ServerCertVerifier>,
}

impl Tls {
    /// Creates a client that trusts the system's root certificates and those in `ca_file`.
    ///
    /// # Errors
    /// The file cannot be read or contains no certificates.
    pub fn new(ca_file: Option<&Path>) -> Result<Self, NetError> {
        let own = ca_file
            .map(|path| read_ca_file("--net-ca", path))
            .transpose()?;
        Ok(Self {
            own: own.unwrap_or_default(),
            ready: OnceCell::new(),
        })
    }

    async fn ready(&self) -> io::Result<&Connectors> {
        let make = || async {
            let own = self.own.clone();
            let made = spawn_blocking(|| Connectors::new(own)).await?;
            made.map_err(io::Error::other)
        };
        self.ready.get_or_try_init(make).await
    }

    /// The verifier of certificates, for a client that performs its own handshake.
    pub async fn verifier(&self) -> io::Result<Arc<dyn ServerCertVerifier>> {
        Ok(Arc::clone(&self.ready().await?.verifier))
    }

    /// Performs the TLS handshake and verifies `host`. Returns the stream and whether HTTP/2 was negotiated.
    ///
    /// # Errors
    /// The certificate is rejected, the host does not speak TLS, or the connection is lost.
    pub async fn secure(
        &self,
        wire: Transport,
        host: &Host<String>,
        rules: &CertificateRules,
        may_be_http2: bool,
    ) -> io::Result<(Transport, bool)> {
        let name = match host {
            Host::Domain(name) => ServerName::try_from(name.clone())
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?,
            Host::Ipv4(address) => ServerName::IpAddress((*address).into()),
            Host::Ipv6(address) => ServerName::IpAddress((*address).into()),
        };
        let ready = self.ready().await?;
        let connector = match may_be_http2 {
            true => &ready.http,
            false => &ready.http1,
        };
        let stream = connector.connect(name.clone(), wire).await?;
        let (_, session) = stream.get_ref();
        let chain = session.peer_certificates().unwrap_or_default();
        rules
            .check(chain, &name, &*ready.verifier)
            .map_err(io::Error::other)?;
        let is_http2 = session.alpn_protocol() == Some(HTTP[0]);
        Ok((Box::new(LenientEof(stream)), is_http2))
    }
}

impl Connectors {
    fn new(own: Vec<CertificateDer<'static>>) -> Result<Self, Error> {
        let verifier = system_verifier(own);
        let mut http1 = client_config_with(Arc::clone(&verifier))?;
        let mut http = http1.clone();
        http.alpn_protocols = HTTP.map(<[u8]>::to_vec).into();
        http1.alpn_protocols = vec![HTTP[1].to_vec()];
        Ok(Self {
            http: Arc::new(http).into(),
            http1: Arc::new(http1).into(),
            verifier,
        })
    }
}

/// Treats a connection that closes without `close_notify` as closed normally, as browsers and Node.js do.
///
/// HTTP still detects a truncated body that has a length or is chunked, and WebSocket a missing close frame.
struct LenientEof(TlsStream<Transport>);

impl AsyncRead for LenientEof {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.0).poll_read(context, buffer) {
            Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Poll::Ready(Ok(()))
            }
            other => other,
        }
    }
}

impl AsyncWrite for LenientEof {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
