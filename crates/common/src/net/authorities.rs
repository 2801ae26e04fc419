//! The certificates that outgoing TLS connections trust: the system's roots and the operator's own.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::tls::Certificate;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs};
use tokio_rustls::rustls::pki_types::pem::{self, PemObject as _};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, RootCertStore,
    SignatureScheme,
};

use super::certificate;

/// The standard variable that names a file of root certificates.
const FILE: &str = "SSL_CERT_FILE";

/// Why a file of certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CaFileError {
    /// The file cannot be read, or is not valid PEM.
    #[error("{setting} {}: {}", path.display(), describe_pem_error(.cause))]
    Unreadable {
        /// The flag or variable that names the file.
        setting: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        cause: pem::Error,
    },
    /// The file contains no usable certificate.
    #[error("{setting} {}: the file has no certificate; one in PEM begins with -----BEGIN CERTIFICATE-----", path.display())]
    Empty {
        /// The flag or variable that names the file.
        setting: &'static str,
        /// The file.
        path: PathBuf,
    },
}

#[derive(Debug, thiserror::Error)]
#[error(
    "it has no alternative names, so the CA that signed it must itself be trusted; add that intermediate CA to \
     --net-ca FILE, or issue the certificate with a subjectAltName"
)]
struct IndirectIssuer;

/// The parser's own messages print the file's text as lists of numbers.
fn describe_pem_error(error: &pem::Error) -> String {
    match error {
        pem::Error::Io(error) => error.to_string(),
        _ => "the file is incomplete or is not valid PEM".to_owned(),
    }
}

/// Reads the PEM certificates in the file that `setting` names.
///
/// # Errors
/// The file cannot be read, or contains no usable certificate.
pub fn read_ca_file(
    setting: &'static str,
    path: &Path,
) -> Result<Vec<CertificateDer<'static>>, CaFileError> {
    let unreadable = |cause| CaFileError::Unreadable {
        setting,
        path: path.to_owned(),
        cause,
    };
    let contents = std::fs::read(path).map_err(|error| unreadable(pem::Error::Io(error)))?;
    let contents = base::tls::without_byte_order_marks(&contents);
    let found = CertificateDer::pem_slice_iter(&contents);
    let found: Vec<_> = found.collect::<Result<_, _>>().map_err(unreadable)?;
    let (usable, _) = RootCertStore::empty().add_parsable_certificates(found.iter().cloned());
    match usable {
        0 => Err(CaFileError::Empty {
            setting,
            path: path.to_owned(),
        }),
        _ => Ok(found),
    }
}

/// A client configuration that trusts the system's roots and `extra`. This blocks while it reads some hundred files.
///
/// # Errors
/// The crypto provider supports none of the default protocol versions.
pub fn client_config(extra: Vec<CertificateDer<'static>>) -> Result<ClientConfig, Error> {
    client_config_with(system_verifier(extra))
}

/// A verifier that trusts the system's roots and `extra`. This blocks while it reads some hundred files.
pub fn system_verifier(extra: Vec<CertificateDer<'static>>) -> Arc<dyn ServerCertVerifier> {
    let mut trusted = system_authorities();
    trusted.extend(extra);
    verifier(trusted)
}

/// A verifier that trusts only the given certificates. It reports a wrong name only if the chain is valid.
pub fn verifier(trusted: Vec<CertificateDer<'static>>) -> Arc<dyn ServerCertVerifier> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    Arc::new(Verifier {
        roots,
        trusted,
        algorithms: aws_lc_rs::default_provider().signature_verification_algorithms,
    })
}

/// A client configuration with the given verifier.
///
/// # Errors
/// The crypto provider supports none of the default protocol versions.
pub fn client_config_with(verifier: Arc<dyn ServerCertVerifier>) -> Result<ClientConfig, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    Ok(ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth())
}

/// The system's roots. The library lets `SSL_CERT_FILE` replace them; here the file adds to them.
fn system_authorities() -> Vec<CertificateDer<'static>> {
    let found = rustls_native_certs::load_native_certs();
    for error in found.errors {
        tracing::warn!(%error, "cannot read some of the system's root certificates");
    }
    let mut certificates = found.certs;
    if std::env::var_os(FILE).is_some() {
        for directory in openssl_probe::candidate_cert_dirs() {
            let more = rustls_native_certs::load_certs_from_paths(None, Some(directory));
            certificates.extend(more.certs);
        }
    }
    certificates
}

/// Standard WebPKI verification, which also accepts a server certificate that is itself trusted, byte for byte.
///
/// `openssl req -x509` marks its self-signed certificates as CAs, and WebPKI refuses a CA as a server certificate.
///
/// A certificate of version 1, or one with only a common name, must be trusted or come directly from a trusted CA,
/// because WebPKI could not check a chain's constraints against it.
#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    trusted: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_trusted = self.trusted.iter().any(|it| it[..] == end_entity[..]);
        let fields = Certificate::parse(end_entity).ok_or(CertificateError::BadEncoding)?;
        let check_common_name = || {
            if !is_trusted
                && !self
                    .roots
                    .roots
                    .iter()
                    .any(|root| certificate::is_issued_by(&fields, root))
            {
                Err(match intermediates {
                    [] => CertificateError::UnknownIssuer,
                    _ => CertificateError::Other(OtherError(Arc::new(IndirectIssuer))),
                })
            } else if fields.has_common_name(&server_name.to_str()) {
                Ok(())
            } else {
                Err(CertificateError::NotValidForNameContext {
                    expected: server_name.to_owned(),
                    presented: Vec::new(),
                })
            }
        };
        if fields.is_version_1 {
            certificate::check_validity(&fields, now)?;
            check_common_name()?;
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(end_entity)?;
        let chain = verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        );
        match chain {
            // WebPKI checks the validity period first, so these errors imply a current certificate.
            Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::Other(_),
            )) if is_trusted => {}
            chain => chain?,
        }
        match verify_server_name(&parsed, server_name) {
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                presented,
                ..
            })) if presented.is_empty() => check_common_name()?,
            name => name?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        certificate::verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        certificate::verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
