//! The channel binding `tls-server-end-point` (RFC 5929): a certificate's hash, by the function of its signature.

use base::tls::Certificate;
use sha2::{Digest as _, Sha256, Sha384, Sha512};

/// The encoded object identifiers of RSA and ECDSA signatures with SHA-384 and with SHA-512.
const WITH_SHA384: [&[u8]; 2] = [
    b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0c",
    b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03",
];
const WITH_SHA512: [&[u8]; 2] = [
    b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d",
    b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x04",
];

/// Hashes a certificate in DER. All other signatures get SHA-256; if that is wrong, the server refuses the login.
pub fn certificate_hash(certificate: &[u8]) -> Vec<u8> {
    let algorithm = Certificate::parse(certificate)
        .map(|parsed| parsed.algorithm)
        .unwrap_or_default();
    let is_any = |identifiers: [&[u8]; 2]| {
        identifiers
            .iter()
            .any(|identifier| algorithm.starts_with(identifier))
    };
    if is_any(WITH_SHA384) {
        Sha384::digest(certificate).to_vec()
    } else if is_any(WITH_SHA512) {
        Sha512::digest(certificate).to_vec()
    } else {
        Sha256::digest(certificate).to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_follows_the_signature() {
        for (algorithm, hash_bytes) in [
            (WITH_SHA384[1], 48),
            (WITH_SHA512[1], 64),
            (b"\x06\x08otherone", 32),
        ] {
            let sequence = |fields: &[&[u8]]| {
                let contents = fields.concat();
                [vec![0x30, contents.len() as u8], contents].concat()
            };
            let algorithm = sequence(&[algorithm]);
            let signed = sequence(&[b"\x02\x01\x01", &algorithm, &sequence(&[]).repeat(4)]);
            let certificate = sequence(&[&signed, &algorithm, b"\x03\x01\x00"]);
            assert_eq!(certificate_hash(&certificate).len(), hash_bytes);
            assert_eq!(certificate_hash(&certificate[..12]).len(), 32);
        }
    }
}
