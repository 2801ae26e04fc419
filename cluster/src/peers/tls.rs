//! Mutual TLS configuration: the node's certificate and the trusted CA.
//!
//! The files are reloaded when they change. New connections use the new certificates, and open ones are unaffected.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use rustls::client::WebPkiServerVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::sync::watch;

/// Maximum size of a certificate or key file, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// The ALPN protocol id of HTTP/2.
const HTTP_2: &[u8] = b"h2";

/// The paths of the TLS files, all in PEM format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The CA that signs the certificates of nodes and operators.
    pub ca: PathBuf,
    /// This node's certificate, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
    /// The name in all nodes' certificates. If unset, each certificate must name the host in its node's address.
    pub domain: Option<String>,
}

/// The TLS files cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file can't be read.
    #[error("{}: {source}", path.display())]
    Read {
        /// The file's path.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A file is too large to be a certificate or key.
    #[error("{} has {bytes} bytes; the limit for a certificate or key is {FILE_BYTES_MAX}", path.display())]
    TooLarge {
        /// The file's path.
        path: PathBuf,
        /// The file's size.
        bytes: u64,
    },
    /// The files do not contain valid certificates and a key, or do not match.
    #[error(
        "the CA in {}, the certificate in {} and the key in {} can't be used together: {source}",
        files.ca.display(), files.cert.display(), files.key.display()
    )]
    Unusable {
        /// The paths of the files.
        files: Box<TlsFiles>,
        /// The error from the TLS library.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

/// The client and server TLS configuration. Cheap to clone; all clones share their state.
#[derive(Clone)]
pub(super) struct Tls(Arc<Inner>);

struct Inner {
    files: TlsFiles,
    loaded: watch::Sender<LoadedTls>,
}

struct LoadedTls {
    texts: PemContents,
    expiry_secs: Option<i64>,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

/// The contents of the TLS files.
#[derive(PartialEq, Eq)]
struct PemContents {
    ca: Vec<u8>,
    cert: Vec<u8>,
    key: Vec<u8>,
}

impl Tls {
    /// Reads and validates the files.
    pub(super) fn load(files: &TlsFiles) -> Result<Self, TlsError> {
        if CryptoProvider::get_default().is_none() {
            // An error means that another thread installed a provider first.
            let _ = aws_lc_rs::default_provider().install_default();
        }
        let loaded = PemContents::read(files)?.load(files)?;
        Ok(Self(Arc::new(Inner {
            files: files.clone(),
            loaded: watch::Sender::new(loaded),
        })))
    }

    /// Reloads the files and returns whether they changed. On error, the previous configuration stays in use.
    pub(super) fn reload(&self) -> Result<bool, TlsError> {
        let texts = PemContents::read(&self.0.files)?;
        if self.0.loaded.borrow().texts == texts {
            return Ok(false);
        }
        let loaded = texts.load(&self.0.files)?;
        self.0.loaded.send_replace(loaded);
        Ok(true)
    }

    pub(super) fn expiry_secs(&self) -> Option<i64> {
        self.0.loaded.borrow().expiry_secs
    }

    pub(super) fn server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0.loaded.borrow().server)
    }

    pub(super) fn client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.0.loaded.borrow().client)
    }

    /// The name that peers' certificates must have, if it overrides the host in their address.
    pub(super) fn domain(&self) -> Option<&str> {
        self.0.files.domain.as_deref()
    }
}

impl PemContents {
    fn read(files: &TlsFiles) -> Result<Self, TlsError> {
        Ok(Self {
            ca: read(&files.ca)?,
            cert: read(&files.cert)?,
            key: read(&files.key)?,
        })
    }

    fn load(self, files: &TlsFiles) -> Result<LoadedTls, TlsError> {
        match self.configs() {
            Ok((server, client)) => Ok(LoadedTls {
                expiry_secs: super::expiry::expiry_secs(&self.cert, &self.ca),
                texts: self,
                server: Arc::new(server),
                client: Arc::new(client),
            }),
            Err(source) => Err(TlsError::Unusable {
                files: Box::new(files.clone()),
                source,
            }),
        }
    }

    fn configs(
        &self,
    ) -> Result<(ServerConfig, ClientConfig), Box<dyn std::error::Error + Send + Sync>> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(&self.ca) {
            roots.add(certificate?)?;
        }
        let roots = Arc::new(roots);
        let chain: Vec<_> = CertificateDer::pem_slice_iter(&self.cert).collect::<Result<_, _>>()?;
        let key = PrivateKeyDer::from_pem_slice(&self.key)?;
        let operators = WebPkiClientVerifier::builder(Arc::clone(&roots)).build()?;
        let mut server = ServerConfig::builder()
            .with_client_cert_verifier(operators)
            .with_single_cert(chain.clone(), key.clone_key())?;
        let nodes = WebPkiServerVerifier::builder(roots).build()?;
        let mut client = ClientConfig::builder()
            .with_webpki_verifier(nodes)
            .with_client_auth_cert(chain, key)?;
        server.alpn_protocols = vec![HTTP_2.to_vec()];
        client.alpn_protocols = vec![HTTP_2.to_vec()];
        Ok((server, client))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    let failed = |source| TlsError::Read {
        path: path.to_owned(),
        source,
    };
    let bytes = fs::metadata(path).map_err(failed)?.len();
    if bytes > FILE_BYTES_MAX {
        return Err(TlsError::TooLarge {
            path: path.to_owned(),
            bytes,
        });
    }
    fs::read(path).map_err(failed)
}
