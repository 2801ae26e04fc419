//! TLS on an open connection. The handshake reports what is wrong with a certificate, and its caller decides.

use std::io;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use common::net::authorities::{client_config_with, verifier};
use egress::net::{Transport, describe_certificate_error};
use egress::policy::Destination;
use egress::{Egress, Failure, FailureCode};
use serde::{Deserialize, Serialize, Serializer};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, Error, ProtocolVersion, SignatureScheme,
};
use url::Host;

use crate::locked;

const PROTOCOL_NAME_BYTES_MAX: usize = 255;
const PROTOCOLS_MAX: usize = 16;

/// What code may choose in a handshake.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct TlsOptions {
    /// The name to send and to verify, if it is not the host's.
    servername: Option<String>,
    /// PEM certificates that replace the node's roots.
    ca: Option<String>,
    /// Whether `ca` adds to the node's roots instead.
    keeps_roots: bool,
    pub alpn: Vec<String>,
}

/// The outcome of a handshake.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct TlsSession {
    /// The server's certificate in DER. It is empty if the session is only pretended.
    #[serde(serialize_with = "as_base64")]
    pub certificate: Vec<u8>,
    /// Why the certificate does not prove anything, whatever its names are.
    pub problem: Option<CertificateProblem>,
    pub has_other_name: bool,
    protocol: &'static str,
    cipher: String,
    alpn: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct CertificateProblem {
    /// OpenSSL's name for it, by which Node.js programs recognise it.
    code: &'static str,
    pub message: String,
}

fn as_base64<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
}

impl TlsSession {
    /// The session of a login's client, whose bytes never leave the node unprotected.
    pub fn pretended() -> Self {
        Self {
            protocol: "TLSv1.3",
            cipher: "TLS_AES_256_GCM_SHA384".to_owned(),
            ..Self::default()
        }
    }
}

/// Performs a handshake within the connect timeout. It succeeds with any certificate whose key the server has, so
/// check the session.
pub(crate) async fn handshake(
    egress: &Egress,
    stream: Transport,
    to: &Destination,
    options: TlsOptions,
) -> Result<(Transport, TlsSession), Failure> {
    let timeout = egress.limits().connect_timeout;
    let outcome = tokio::time::timeout(timeout, try_handshake(egress, stream, to, options)).await;
    let outcome = outcome.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
    outcome.map_err(|error| {
        let cause = error
            .get_ref()
            .and_then(|cause| cause.downcast_ref::<Error>());
        let advice = match cause {
            Some(Error::InvalidCertificate(_)) => {
                "the server has not proved that it has the key of its certificate"
            }
            _ => "check that the server offers TLS 1.2 or 1.3 on this port",
        };
        let message = format!("the TLS handshake with {to} failed: {error}; {advice}");
        Failure::new(FailureCode::TlsFailed, message).at(to.to_string())
    })
}

async fn try_handshake(
    egress: &Egress,
    stream: Transport,
    to: &Destination,
    options: TlsOptions,
) -> io::Result<(Transport, TlsSession)> {
    let name = match (options.servername, &to.host) {
        (Some(name), _) => ServerName::try_from(name).map_err(io::Error::other)?,
        (None, Host::Domain(name)) => {
            ServerName::try_from(name.clone()).map_err(io::Error::other)?
        }
        (None, Host::Ipv4(address)) => ServerName::IpAddress((*address).into()),
        (None, Host::Ipv6(address)) => ServerName::IpAddress((*address).into()),
    };
    let mut fallback = None;
    if options.keeps_roots && options.ca.is_some() {
        fallback = Some(egress.net().certificate_verifier().await?);
    }
    let inner = match options.ca {
        Some(pem) => {
            let certificates = CertificateDer::pem_slice_iter(pem.as_bytes());
            verifier(certificates.filter_map(Result::ok).collect())
        }
        None => egress.net().certificate_verifier().await?,
    };
    let recorder = Arc::new(RecordingVerifier {
        inner,
        fallback,
        session: Mutex::default(),
    });
    let mut config = client_config_with(Arc::clone(&recorder) as _).map_err(io::Error::other)?;
    let protocols = options.alpn.into_iter().take(PROTOCOLS_MAX);
    config.alpn_protocols = protocols
        .filter(|name| (1..=PROTOCOL_NAME_BYTES_MAX).contains(&name.len()))
        .map(String::into_bytes)
        .collect();
    let stream = TlsConnector::from(Arc::new(config))
        .connect(name, stream)
        .await?;
    let (_, state) = stream.get_ref();
    let suite = state.negotiated_cipher_suite();
    let cipher = suite.and_then(|suite| suite.suite().as_str());
    let session = TlsSession {
        protocol: match state.protocol_version() {
            Some(ProtocolVersion::TLSv1_2) => "TLSv1.2",
            _ => "TLSv1.3",
        },
        cipher: cipher.unwrap_or_default().replace("TLS13_", "TLS_"),
        alpn: state
            .alpn_protocol()
            .map(|name| String::from_utf8_lossy(name).into_owned()),
        ..locked(&recorder.session).clone()
    };
    Ok((Box::new(stream), session))
}

/// Accepts every server that has the key of its certificate, and records what a real verifier has found.
#[derive(Debug)]
struct RecordingVerifier {
    inner: Arc<dyn ServerCertVerifier>,
    /// Asked about a certificate whose issuer `inner` does not know.
    fallback: Option<Arc<dyn ServerCertVerifier>>,
    session: Mutex<TlsSession>,
}

impl RecordingVerifier {
    fn record(&self, error: Option<Error>) {
        let mut session = locked(&self.session);
        let (code, message) = match error {
            None => return,
            Some(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => {
                session.has_other_name = true;
                return;
            }
            Some(Error::InvalidCertificate(error)) => {
                (openssl_code(&error), describe_certificate_error(&error))
            }
            Some(error) => ("CERT_UNTRUSTED", error.to_string()),
        };
        session
            .problem
            .get_or_insert(CertificateProblem { code, message });
    }
}

fn openssl_code(error: &CertificateError) -> &'static str {
    match error {
        CertificateError::UnknownIssuer => "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "CERT_HAS_EXPIRED",
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "CERT_NOT_YET_VALID"
        }
        CertificateError::BadSignature => "CERT_SIGNATURE_FAILURE",
        _ => "CERT_UNTRUSTED",
    }
}

impl ServerCertVerifier for RecordingVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        locked(&self.session).certificate = end_entity.to_vec();
        let verify = |verifier: &Arc<dyn ServerCertVerifier>| {
            verifier.verify_server_cert(end_entity, intermediates, name, ocsp, now)
        };
        let verified = match (verify(&self.inner), &self.fallback) {
            (
                Err(Error::InvalidCertificate(
                    CertificateError::UnknownIssuer | CertificateError::Other(_),
                )),
                Some(fallback),
            ) => verify(fallback),
            (verified, _) => verified,
        };
        self.record(verified.err());
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
