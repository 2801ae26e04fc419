//! Errors of TLS files and handshakes.

use std::error::Error;
use std::io;
use std::path::PathBuf;

use rustls::{CertificateError, ExtendedKeyPurpose, InconsistentKeys};

use super::expiry::ValidityError;
use super::mutual::TlsFiles;

/// Maximum size of a certificate or key file, in bytes.
pub(super) const FILE_BYTES_MAX: u64 = 1 << 20;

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
        "the CA in {}, the certificate in {} and the key in {} can't be used together: {cause}",
        files.ca.display(), files.cert.display(), files.key.display()
    )]
    Unusable {
        /// The paths of the files.
        files: Box<TlsFiles>,
        /// What is wrong with them.
        cause: String,
    },
    /// A file is incomplete, or has another format.
    #[error("{} must contain {expected} in PEM format, but is incomplete or has other contents", path.display())]
    Malformed {
        /// The file's path.
        path: PathBuf,
        /// What it must contain.
        expected: &'static str,
    },
    /// The key does not belong to the certificate, or one of them is not supported.
    #[error(
        "the first certificate in {} can't be used with the key in {}: {}",
        cert.display(), key.display(), describe(.cause)
    )]
    UnusablePair {
        /// The certificate's path.
        cert: PathBuf,
        /// The key's path.
        key: PathBuf,
        /// The error from the TLS library.
        cause: Box<rustls::Error>,
    },
    /// The other side of a connection would not accept the certificate.
    #[error("connections with {} would be rejected: {}", path.display(), describe(.cause))]
    Rejected {
        /// The certificate's path.
        path: PathBuf,
        /// The verifier's error.
        cause: Box<rustls::Error>,
    },
    /// A certificate that is expired or not yet valid would replace a valid one.
    #[error("the new certificate in {}, or its CA, {cause}", path.display())]
    NotCurrent {
        /// The certificate's path.
        path: PathBuf,
        /// Why it is not valid now.
        cause: ValidityError,
    },
}

/// Whether a connection failed because this side rejected the server's certificate, which a retry does not change.
pub fn is_certificate_error(error: &(dyn Error + 'static)) -> bool {
    matches!(tls_cause(error), Some(rustls::Error::InvalidCertificate(_)))
}

/// Describes the TLS error that caused `error`, if there is one. The library's own messages are mostly debug output.
pub fn describe_tls_failure(error: &(dyn Error + 'static)) -> Option<String> {
    tls_cause(error).map(describe)
}

fn tls_cause<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    if let Some(error) = error.downcast_ref::<rustls::Error>() {
        return Some(error);
    }
    // The `source` of an I/O error skips the error that it wraps.
    match error
        .downcast_ref::<io::Error>()
        .and_then(io::Error::get_ref)
    {
        Some(wrapped) => tls_cause(wrapped),
        None => tls_cause(error.source()?),
    }
}

fn describe(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(error) => {
            format!("the certificate {}", describe_rejection(error))
        }
        rustls::Error::InvalidMessage(_) => "the server's response is not TLS".to_owned(),
        rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
            "the key belongs to another certificate".to_owned()
        }
        error => error.to_string(),
    }
}

fn describe_rejection(error: &CertificateError) -> String {
    match error {
        // A bad signature usually comes from another CA with the same name.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "is not signed by a trusted CA".to_owned()
        }
        CertificateError::NotValidForNameContext { expected, .. } => {
            format!(
                "does not list {} as a subject alternative name",
                expected.to_str()
            )
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            let end_secs = not_after.as_secs() as i64;
            ValidityError::Expired { end_secs }.to_string()
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            let start_secs = not_before.as_secs() as i64;
            ValidityError::NotYetValid { start_secs }.to_string()
        }
        CertificateError::InvalidPurposeContext { required, .. } => {
            let purpose = if *required == ExtendedKeyPurpose::ClientAuth {
                "clientAuth"
            } else {
                "serverAuth"
            };
            format!("lacks {purpose} in its extendedKeyUsage")
        }
        CertificateError::BadEncoding => "is malformed".to_owned(),
        // The verifier's error type is not exported. The usual cause is `openssl req -x509`, which makes a CA.
        CertificateError::Other(_) => {
            "is a CA certificate, is not X.509 version 3, or violates a constraint".to_owned()
        }
        error => format!("is invalid: {error}"),
    }
}
