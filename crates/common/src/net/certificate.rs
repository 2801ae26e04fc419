//! Checks what WebPKI does not: certificates of X.509 version 1, and those with only a common name. OpenSSL accepts
//! both, and PostgreSQL's manual makes such certificates.

use base::tls::{Certificate, PublicKey};
use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::{aws_lc_rs, verify_tls13_signature_with_raw_key};
use tokio_rustls::rustls::pki_types::{
    SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime,
};
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, Error};

/// Whether the root itself has signed this. A root with name constraints does not count, as nothing checks them here.
pub(super) fn is_issued_by(certificate: &Certificate<'_>, root: &TrustAnchor<'_>) -> bool {
    if root.subject[..] != *certificate.issuer || root.name_constraints.is_some() {
        return false;
    }
    let Some(key) = PublicKey::parse(&root.subject_public_key_info) else {
        return false;
    };
    let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
    algorithms.all.iter().any(|algorithm| {
        algorithm.signature_alg_id().as_ref() == certificate.algorithm
            && is_signed(*algorithm, &key, certificate.signed, certificate.signature)
    })
}

pub(super) fn check_validity(
    certificate: &Certificate<'_>,
    now: UnixTime,
) -> Result<(), CertificateError> {
    let (start_secs, end_secs) = certificate
        .period_secs()
        .ok_or(CertificateError::BadEncoding)?;
    let now_secs = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now_secs < start_secs {
        Err(CertificateError::NotValidYet)
    } else if now_secs > end_secs {
        Err(CertificateError::Expired)
    } else {
        Ok(())
    }
}

fn is_signed(
    algorithm: &dyn SignatureVerificationAlgorithm,
    key: &PublicKey<'_>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    algorithm.public_key_alg_id().as_ref() == key.algorithm
        && algorithm
            .verify_signature(key.bytes, message, signature)
            .is_ok()
}

/// Checks the signature of a TLS 1.3 handshake.
///
/// # Errors
/// The certificate is malformed, or the server lacks its key.
pub fn verify_tls13_signature(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let Certificate { key_info, .. } =
        Certificate::parse(certificate).ok_or(CertificateError::BadEncoding)?;
    let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
    verify_tls13_signature_with_raw_key(
        message,
        &SubjectPublicKeyInfoDer::from(key_info),
        signed,
        &algorithms,
    )
}

/// Checks the signature of a TLS 1.2 handshake.
///
/// # Errors
/// The certificate is malformed, or the server lacks its key.
pub fn verify_tls12_signature(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let key = Certificate::parse(certificate)
        .and_then(|parsed| parsed.public_key())
        .ok_or(CertificateError::BadEncoding)?;
    let schemes = aws_lc_rs::default_provider()
        .signature_verification_algorithms
        .mapping;
    let is_valid = schemes
        .iter()
        .filter(|(scheme, _)| *scheme == signed.scheme)
        .flat_map(|(_, algorithms)| algorithms.iter())
        .any(|algorithm| is_signed(*algorithm, &key, message, signed.signature()));
    if is_valid {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(CertificateError::BadSignature.into())
    }
}
