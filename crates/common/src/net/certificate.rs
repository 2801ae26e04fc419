//! Reads and checks what WebPKI does not: certificates of X.509 version 1, and common names. OpenSSL accepts both, and
//! PostgreSQL's manual makes such certificates.

use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::{aws_lc_rs, verify_tls13_signature_with_raw_key};
use tokio_rustls::rustls::pki_types::{
    ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime,
};
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, Error};

/// The tag of the optional first field of a certificate.
const VERSION_TAG: u8 = 0xa0;
/// The DER encoding of the object identifier 2.5.4.3.
const COMMON_NAME: [u8; 5] = [0x06, 0x03, 0x55, 0x04, 0x03];

/// The parts of a certificate. Only `signed` and `key_info` include their tag and length.
pub(super) struct Certificate<'der> {
    pub is_version_1: bool,
    signed: &'der [u8],
    algorithm: &'der [u8],
    issuer: &'der [u8],
    validity: &'der [u8],
    subject: &'der [u8],
    key_info: &'der [u8],
    signature: &'der [u8],
}

impl<'der> Certificate<'der> {
    pub(super) fn parse(der: &'der [u8]) -> Option<Self> {
        let (parts, _) = split_element(der)?;
        let (mut fields, after_signed) = split_element(parts)?;
        let (_, after_algorithm) = split_element(after_signed)?;
        let (signature, _) = split_element(after_algorithm)?;
        let has_version = fields.first() == Some(&VERSION_TAG);
        if has_version {
            fields = split_element(fields)?.1;
        }
        let (_serial_number, fields) = split_element(fields)?;
        let (algorithm, fields) = split_element(fields)?;
        let (issuer, fields) = split_element(fields)?;
        let (validity, fields) = split_element(fields)?;
        let (subject, fields) = split_element(fields)?;
        let (_, extensions) = split_element(fields)?;
        Some(Self {
            is_version_1: !has_version && extensions.is_empty(),
            signed: &parts[..parts.len() - after_signed.len()],
            algorithm,
            issuer,
            validity,
            subject,
            key_info: &fields[..fields.len() - extensions.len()],
            signature: signature.strip_prefix(&[0])?,
        })
    }

    /// Whether the root itself has signed this. A root with name constraints does not count, as nothing checks them here.
    pub(super) fn is_issued_by(&self, root: &TrustAnchor<'_>) -> bool {
        let algorithms = aws_lc_rs::default_provider()
            .signature_verification_algorithms
            .all;
        root.subject[..] == *self.issuer
            && root.name_constraints.is_none()
            && algorithms.iter().any(|algorithm| {
                algorithm.signature_alg_id().as_ref() == self.algorithm
                    && is_signed(
                        *algorithm,
                        &root.subject_public_key_info,
                        self.signed,
                        self.signature,
                    )
            })
    }

    pub(super) fn check_validity(&self, now: UnixTime) -> Result<(), CertificateError> {
        let period = || {
            let (start, rest) = split_element(self.validity)?;
            Some((unix_secs(start)?, unix_secs(split_element(rest)?.0)?))
        };
        let (start_secs, end_secs) = period().ok_or(CertificateError::BadEncoding)?;
        let now_secs = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if now_secs < start_secs {
            Err(CertificateError::NotValidYet)
        } else if now_secs > end_secs {
            Err(CertificateError::Expired)
        } else {
            Ok(())
        }
    }

    /// Whether the subject's common name is the server's name or address.
    pub(super) fn has_common_name(&self, server_name: &ServerName<'_>) -> bool {
        let name = server_name.to_str();
        let mut parts = self.subject;
        while let Some((set, rest)) = split_element(parts) {
            let value = split_element(set)
                .and_then(|(attribute, _)| attribute.strip_prefix(&COMMON_NAME))
                .and_then(split_element);
            if value.is_some_and(|(value, _)| value.eq_ignore_ascii_case(name.as_bytes())) {
                return true;
            }
            parts = rest;
        }
        false
    }
}

/// Reads a `UTCTime` or a `GeneralizedTime` (RFC 5280, 4.1.2.5).
fn unix_secs(time: &[u8]) -> Option<i64> {
    let time = str::from_utf8(time).ok()?;
    let century = match time.len() {
        13 if time < "50" => "20",
        13 => "19",
        _ => "",
    };
    let time = jiff::civil::DateTime::strptime("%Y%m%d%H%M%SZ", format!("{century}{time}")).ok()?;
    Some(
        time.duration_since(jiff::civil::date(1970, 1, 1).at(0, 0, 0, 0))
            .as_secs(),
    )
}

/// `key_fields` is the contents of a `SubjectPublicKeyInfo`.
fn is_signed(
    algorithm: &dyn SignatureVerificationAlgorithm,
    key_fields: &[u8],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = split_element(key_fields)
        .filter(|(key_type, _)| algorithm.public_key_alg_id().as_ref() == *key_type)
        .and_then(|(_, rest)| split_element(rest)?.0.strip_prefix(&[0]));
    key.is_some_and(|key| algorithm.verify_signature(key, message, signature).is_ok())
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
    let (key_fields, _) = Certificate::parse(certificate)
        .and_then(|parsed| split_element(parsed.key_info))
        .ok_or(CertificateError::BadEncoding)?;
    let schemes = aws_lc_rs::default_provider()
        .signature_verification_algorithms
        .mapping;
    let is_valid = schemes
        .iter()
        .filter(|(scheme, _)| *scheme == signed.scheme)
        .flat_map(|(_, algorithms)| algorithms.iter())
        .any(|algorithm| is_signed(*algorithm, key_fields, message, signed.signature()));
    if is_valid {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(CertificateError::BadSignature.into())
    }
}

/// Returns the contents of the first DER element, and what follows it.
pub fn split_element(der: &[u8]) -> Option<(&[u8], &[u8])> {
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
