//! Reads a certificate's key, and checks a handshake's signature with it.
//!
//! WebPKI does that only for certificates that it could trust. That excludes X.509 version 1, which clients that skip
//! verification accept.

use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::{aws_lc_rs, verify_tls13_signature_with_raw_key};
use tokio_rustls::rustls::pki_types::SubjectPublicKeyInfoDer;
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, Error};

/// The tag of the optional first field of a certificate.
const VERSION_TAG: u8 = 0xa0;
/// The serial number, the signature algorithm, the issuer, the validity and the subject.
const FIELDS_BEFORE_KEY: usize = 5;

pub(crate) fn verify_tls13_signature(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let key_info = key_info(certificate).ok_or(CertificateError::BadEncoding)?;
    let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
    verify_tls13_signature_with_raw_key(
        message,
        &SubjectPublicKeyInfoDer::from(key_info),
        signed,
        &algorithms,
    )
}

pub(crate) fn verify_tls12_signature(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let (key_type, key) = public_key(certificate).ok_or(CertificateError::BadEncoding)?;
    let schemes = aws_lc_rs::default_provider()
        .signature_verification_algorithms
        .mapping;
    let is_valid = schemes
        .iter()
        .filter(|(scheme, _)| *scheme == signed.scheme)
        .flat_map(|(_, algorithms)| algorithms.iter())
        .filter(|algorithm| algorithm.public_key_alg_id().as_ref() == key_type)
        .any(|algorithm| {
            algorithm
                .verify_signature(key, message, signed.signature())
                .is_ok()
        });
    if is_valid {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(CertificateError::BadSignature.into())
    }
}

/// The certificate's `SubjectPublicKeyInfo`, with its tag and length.
fn key_info(certificate: &[u8]) -> Option<&[u8]> {
    let (parts, _) = split_element(certificate)?;
    let (mut fields, _) = split_element(parts)?;
    let has_version = fields.first() == Some(&VERSION_TAG);
    for _ in 0..FIELDS_BEFORE_KEY + usize::from(has_version) {
        fields = split_element(fields)?.1;
    }
    let (_, rest) = split_element(fields)?;
    Some(&fields[..fields.len() - rest.len()])
}

/// The identifier of the key's algorithm, and the key.
fn public_key(certificate: &[u8]) -> Option<(&[u8], &[u8])> {
    let (fields, _) = split_element(key_info(certificate)?)?;
    let (key_type, rest) = split_element(fields)?;
    let (bit_string, _) = split_element(rest)?;
    Some((key_type, bit_string.strip_prefix(&[0])?))
}

/// Returns the contents of the first DER element, and what follows it.
pub(crate) fn split_element(der: &[u8]) -> Option<(&[u8], &[u8])> {
    let ([_tag, first], rest) = der.split_first_chunk()?;
    match first {
        0..=0x7f => rest.split_at_checked(usize::from(*first)),
        0x81..=0x83 => {
            let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            let length = digits
                .iter()
                .fold(0, |length, digit| length << 8 | usize::from(*digit));
            rest.split_at_checked(length)
        }
        _ => None,
    }
}
