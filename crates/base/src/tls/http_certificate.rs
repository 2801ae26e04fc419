//! The certificate of the HTTP ports, which is loaded and reloaded like the cluster port's.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::{CertificateError, RootCertStore, ServerConfig};
use tokio_rustls::TlsAcceptor;

use super::error::TlsError;
use super::expiry::ValidityError;
use super::mutual::{verify_as_server, verify_name};
use super::pem_files::{CertificateHealth, PemContents, PemFiles, ReloadableConfig};

/// The ALPN ids of the protocols that the HTTP ports serve, in order of preference.
const PROTOCOLS: [&[u8]; 2] = [b"http/1.1", b"http/1.0"];

/// The paths of a certificate and its key, in PEM format. They may name the same file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpTlsFiles {
    /// The certificate, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
}

impl PemFiles for HttpTlsFiles {
    type Config = Arc<ServerConfig>;

    fn cert_path(&self) -> &Path {
        &self.cert
    }

    fn key_path(&self) -> &Path {
        &self.key
    }

    fn ca_path(&self) -> Option<&Path> {
        None
    }

    /// The clients' roots are unknown, so only the purpose and the name can be checked.
    fn verify(&self, contents: &PemContents, host: Option<&str>) -> Result<(), rustls::Error> {
        let chain = contents.chain().unwrap_or_default();
        let leaf = chain
            .first()
            .ok_or(rustls::Error::NoCertificatesPresented)?;
        match verify_as_server(leaf, &[], &RootCertStore::empty()) {
            Err(
                error @ rustls::Error::InvalidCertificate(CertificateError::InvalidPurposeContext {
                    ..
                }),
            ) => Err(error),
            _ => verify_name(leaf, host),
        }
    }

    fn build(&self, contents: &PemContents) -> Result<Self::Config, TlsError> {
        // The parser's errors are omitted, because they can quote a line of the key.
        let chain = contents.chain().map_err(|_| TlsError::Malformed {
            path: self.cert.clone(),
            expected: "a certificate",
        })?;
        let key = contents.key().map_err(|_| TlsError::Malformed {
            path: self.key.clone(),
            expected: "an unencrypted private key",
        })?;
        let mut config = ServerConfig::builder_with_provider(super::mutual::provider())
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
            .map_err(|cause| TlsError::UnusablePair {
                cert: self.cert.clone(),
                key: self.key.clone(),
                cause: Box::new(cause),
            })?;
        config.alpn_protocols = PROTOCOLS.map(<[u8]>::to_vec).into();
        Ok(Arc::new(config))
    }
}

/// The certificate that the HTTP ports present. Cheap to clone; all clones share their state.
#[derive(Clone)]
pub struct HttpCertificate(Arc<ReloadableConfig<HttpTlsFiles>>);

impl HttpCertificate {
    /// Reads and validates the files. Blocks briefly.
    ///
    /// # Errors
    /// A file is unreadable or invalid, or the files do not match.
    pub fn load(files: &HttpTlsFiles) -> Result<Self, TlsError> {
        Ok(Self(Arc::new(ReloadableConfig::load(files.clone())?)))
    }

    /// Reloads the files and returns whether they changed. Blocks briefly.
    ///
    /// # Errors
    /// As for [`Self::load`], or the new certificate is not valid now. The previous certificate stays in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        self.0.reload()
    }

    /// The seconds until the chain in use expires, which is negative afterwards.
    pub fn expires_in_secs(&self) -> Option<i64> {
        self.0.expires_in_secs()
    }

    /// Why the chain in use is not valid now.
    pub fn validity_error(&self) -> Option<ValidityError> {
        self.0.validity_error()
    }

    /// Refuses renewals that lack `host`, if the current certificate has it. Behind a proxy, it may not.
    pub fn keep_host(&self, host: &str) {
        self.0.keep_host(host);
    }

    /// The state of the certificate.
    pub fn health(&self) -> CertificateHealth {
        self.0.health()
    }

    /// An acceptor that presents the current certificate.
    pub fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(self.0.config())
    }
}
