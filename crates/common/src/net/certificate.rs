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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio_rustls::rustls::RootCertStore;
    use tokio_rustls::rustls::pki_types::CertificateDer;
    use tokio_rustls::rustls::pki_types::pem::PemObject as _;

    use super::*;

    const ROOT: &str = "-----BEGIN CERTIFICATE-----
MIIBdjCCARugAwIBAgIUc+VRMzC1LUnb9QZ3TO4yNqT8x7IwCgYIKoZIzj0EAwIw
DzENMAsGA1UEAwwEcm9vdDAgFw0yNzAxMDkyMjU5MjNaGA8yMTI2MTIxNjIyNTky
M1owDzENMAsGA1UEAwwEcm9vdDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABH4C
ZKslm/oGgfmDuyHIL3Mmvci9tMItBZ5SsY36aTA98nzXRwgIY8O+Yewf/UnHz24M
7pjCG8p8uksAG5LYLy+jUzBRMB0GA1UdDgQWBBQ81dQ00pFUJsVwlwCFRWV08vaJ
MTAfBgNVHSMEGDAWgBQ81dQ00pFUJsVwlwCFRWV08vaJMTAPBgNVHRMBAf8EBTAD
AQH/MAoGCCqGSM49BAMCA0kAMEYCIQDMUJL+Jm5QD/+oz2oOGVhJxtzjK3+1++S5
/tcL1GPnpgIhAKdwnBtPYMd99fwbeXplgd22KK8gx9cy+F0EGZr+TyST
-----END CERTIFICATE-----";
    /// From `openssl x509 -req`, for `/O=other/CN=DB.example`. Its start is a `UTCTime`, and its end a `GeneralizedTime`.
    const LEAF: &str = "-----BEGIN CERTIFICATE-----
MIIBHTCBxAIBATAKBggqhkjOPQQDAjAPMQ0wCwYDVQQDDARyb290MCAXDTI3MDEw
OTIyNTkyM1oYDzIxMjYxMjE2MjI1OTIzWjAlMQ4wDAYDVQQKDAVvdGhlcjETMBEG
A1UEAwwKREIuZXhhbXBsZTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABL98W3nW
9hmVF1R133MSc7WRCPS8B3r9i8idfPAwt7NEBJD5IbpE6AQMKEgvRnDx/Lso2bG1
5+d1TxYu95pwbE4wCgYIKoZIzj0EAwIDSAAwRQIgK/TBVDnUK9dklRfCQl9RwamM
zHDD2iRD4dVCJGzAt/0CIQC3nfHCIoVKpMzyw9Q5HfBgCgYvAY9/zJNNmkXkC5dE
Ug==
-----END CERTIFICATE-----";
    const START_SECS: u64 = 1_799_535_563;
    const END_SECS: u64 = 4_953_135_563;

    #[test]
    fn checks_a_certificate_of_version_1() {
        let [root, leaf] =
            [ROOT, LEAF].map(|pem| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap());
        assert!(!Certificate::parse(&root).unwrap().is_version_1);
        let mut store = RootCertStore::empty();
        store.add(root).unwrap();

        let parsed = Certificate::parse(&leaf).unwrap();
        assert!(parsed.is_version_1 && is_issued_by(&parsed, &store.roots[0]));
        let names = ["db.example", "other", "root"];
        assert_eq!(
            names.map(|name| parsed.has_common_name(name)),
            [true, false, false]
        );
        let is_valid_at = |secs| {
            check_validity(
                &parsed,
                UnixTime::since_unix_epoch(Duration::from_secs(secs)),
            )
            .is_ok()
        };
        let times_secs = [START_SECS - 1, START_SECS, END_SECS, END_SECS + 1];
        assert_eq!(times_secs.map(is_valid_at), [false, true, true, false]);

        let mut renamed = leaf.to_vec();
        renamed[memchr::memmem::find(&leaf, b"DB.example").unwrap()] = b'X';
        assert!(!is_issued_by(
            &Certificate::parse(&renamed).unwrap(),
            &store.roots[0]
        ));
        assert!((0..leaf.len()).all(|length| Certificate::parse(&leaf[..length]).is_none()));
    }
}
