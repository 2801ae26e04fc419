//! Mutual TLS configuration: the node's certificate and the trusted CA.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::{
    WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::{CertificateError, ClientConfig, RootCertStore, ServerConfig};

use super::error::{TlsError, describe_tls_failure};
use super::expiry::ValidityError;
use super::pem_files::{CertificateHealth, PemContents, PemFiles, ReloadableConfig};

/// The ALPN protocol id of HTTP/2.
const HTTP_2: &[u8] = b"h2";

pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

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

impl PemFiles for TlsFiles {
    type Config = MutualConfig;

    fn cert_path(&self) -> &Path {
        &self.cert
    }

    fn key_path(&self) -> &Path {
        &self.key
    }

    fn ca_path(&self) -> Option<&Path> {
        Some(&self.ca)
    }

    /// A node presents its certificate both as a server and as a client.
    fn verify(&self, contents: &PemContents, host: Option<&str>) -> Result<(), rustls::Error> {
        let chain = contents.chain().unwrap_or_default();
        let (leaf, intermediates) = chain
            .split_first()
            .ok_or(rustls::Error::NoCertificatesPresented)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&contents.ca).flatten());
        verify_as_server(leaf, intermediates, &roots)?;
        verify_name(leaf, self.domain.as_deref().or(host))?;
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider())
            .build()
            .map_err(|_| CertificateError::UnknownIssuer)?;
        verifier
            .verify_client_cert(leaf, intermediates, UnixTime::now())
            .map(drop)
    }

    fn build(&self, contents: &PemContents) -> Result<MutualConfig, TlsError> {
        MutualConfig::new(contents).map_err(|error| TlsError::Unusable {
            files: Box::new(self.clone()),
            cause: describe_tls_failure(&*error).unwrap_or_else(|| error.to_string()),
        })
    }
}

/// Verifies a server's chain, but not its name.
pub(super) fn verify_as_server(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
) -> Result<(), rustls::Error> {
    let algorithms = provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(
        &leaf.try_into()?,
        roots,
        intermediates,
        UnixTime::now(),
        algorithms,
    )
}

/// Checks that a certificate names `host`, if that is known.
pub(super) fn verify_name(
    leaf: &CertificateDer<'_>,
    host: Option<&str>,
) -> Result<(), rustls::Error> {
    match host.and_then(|host| ServerName::try_from(host.trim_matches(['[', ']'])).ok()) {
        Some(name) => verify_server_name(&leaf.try_into()?, &name),
        None => Ok(()),
    }
}

/// The client and server TLS configuration. Cheap to clone; all clones share their state.
#[derive(Clone)]
pub struct Tls(Arc<ReloadableConfig<TlsFiles>>);

impl Tls {
    pub(crate) fn load(files: &TlsFiles) -> Result<Self, TlsError> {
        Ok(Self(Arc::new(ReloadableConfig::load(files.clone())?)))
    }

    pub(crate) fn reload(&self) -> Result<bool, TlsError> {
        self.0.reload()
    }

    pub(crate) fn set_own_host(&self, host: &str) {
        self.0.host.get_or_init(|| host.to_owned());
    }

    pub(crate) fn health(&self) -> CertificateHealth {
        self.0.health()
    }

    pub(crate) fn expires_in_secs(&self) -> Option<i64> {
        self.0.expires_in_secs()
    }

    pub(crate) fn validity_error(&self) -> Option<ValidityError> {
        self.0.validity_error()
    }

    /// The configuration for accepting a connection.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.0.config().server
    }

    /// The configuration for opening a connection.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.0.config().client
    }

    /// The name that peers' certificates must have, if it overrides the host in their address.
    pub fn domain(&self) -> Option<&str> {
        self.0.files.domain.as_deref()
    }
}

/// The configurations of both sides of a connection.
#[derive(Clone)]
pub(super) struct MutualConfig {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl MutualConfig {
    fn new(contents: &PemContents) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let mut roots = RootCertStore::empty();
        // The parser's errors are omitted, because they can quote a line of the key.
        for certificate in CertificateDer::pem_slice_iter(&contents.ca) {
            roots.add(certificate.map_err(|_| "the CA file is not valid PEM")?)?;
        }
        let roots = Arc::new(roots);
        let chain = contents
            .chain()
            .map_err(|_| "the certificate is incomplete or not in PEM format")?;
        let key = contents
            .key()
            .map_err(|_| "the key is incomplete, encrypted or not in PEM format")?;
        let operators =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider()).build()?;
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(operators)
            .with_single_cert(chain.clone(), key.clone_key())?;
        let nodes = WebPkiServerVerifier::builder_with_provider(roots, provider()).build()?;
        let mut client = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_webpki_verifier(nodes)
            .with_client_auth_cert(chain, key)?;
        server.alpn_protocols = vec![HTTP_2.to_vec()];
        client.alpn_protocols = vec![HTTP_2.to_vec()];
        Ok(Self {
            server: Arc::new(server),
            client: Arc::new(client),
        })
    }
}
