//! The channel binding `tls-server-end-point` (RFC 5929): a certificate's hash, by the function of its signature.

use common::net::certificate::split_element;
use sha2::{Digest as _, Sha256, Sha384, Sha512};

/// The object identifiers of RSA and ECDSA signatures with SHA-384 and with SHA-512.
const WITH_SHA384: [&[u8]; 2] = [
    b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0c",
    b"\x2a\x86\x48\xce\x3d\x04\x03\x03",
];
const WITH_SHA512: [&[u8]; 2] = [
    b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d",
    b"\x2a\x86\x48\xce\x3d\x04\x03\x04",
];

/// Hashes a certificate in DER. All other signatures get SHA-256; if that is wrong, the server refuses the login.
pub fn certificate_hash(certificate: &[u8]) -> Vec<u8> {
    match signature_algorithm(certificate) {
        Some(algorithm) if WITH_SHA384.contains(&algorithm) => Sha384::digest(certificate).to_vec(),
        Some(algorithm) if WITH_SHA512.contains(&algorithm) => Sha512::digest(certificate).to_vec(),
        _ => Sha256::digest(certificate).to_vec(),
    }
}

fn signature_algorithm(certificate: &[u8]) -> Option<&[u8]> {
    let (fields, _) = split_element(certificate)?;
    let (_signed_part, rest) = split_element(fields)?;
    let (identifier, _) = split_element(rest)?;
    Some(split_element(identifier)?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_follows_the_signature() {
        for (algorithm, hash_bytes) in [
            (WITH_SHA384[1], 48),
            (WITH_SHA512[1], 64),
            (b"otherone", 32),
        ] {
            let header = b"\x30\x81\x10\x30\x02ab\x30\x0a\x06\x08";
            let certificate = [header, algorithm].concat();
            assert_eq!(certificate_hash(&certificate).len(), hash_bytes);
            assert_eq!(certificate_hash(&certificate[..12]).len(), 32);
        }
    }
}
