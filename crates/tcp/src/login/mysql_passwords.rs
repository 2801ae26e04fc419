//! The proofs of a password that MySQL's authentication plugins expect.

use aws_lc_rs::rsa::{OAEP_SHA1_MGF1SHA1, OaepPublicEncryptingKey, PublicEncryptingKey};
use sha1::{Digest as _, Sha1};
use sha2::Sha256;
use tokio_rustls::rustls::pki_types::SubjectPublicKeyInfoDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

/// An authentication plugin that the node supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plugin {
    /// The default of MariaDB, and of MySQL before 8.0.
    Native,
    /// The default of MySQL.
    CachingSha2,
    /// The password itself, which cloud providers use for tokens.
    Clear,
}

impl Plugin {
    pub fn named(name: &[u8]) -> Option<Self> {
        let all = [Self::Native, Self::CachingSha2, Self::Clear];
        all.into_iter()
            .find(|plugin| plugin.name().as_bytes() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Native => "mysql_native_password",
            Self::CachingSha2 => "caching_sha2_password",
            Self::Clear => "mysql_clear_password",
        }
    }

    /// The first answer to the server's nonce.
    pub fn proof(self, password: &[u8], nonce: &[u8]) -> Vec<u8> {
        match self {
            Self::Clear => [password, &[0]].concat(),
            _ if password.is_empty() => Vec::new(),
            Self::Native => {
                let hash = Sha1::digest(password);
                xor(&hash, &Sha1::digest([nonce, &Sha1::digest(hash)].concat()))
            }
            Self::CachingSha2 => {
                let sha256 = |bytes: &[u8]| <Sha256 as sha2::Digest>::digest(bytes).to_vec();
                let hash = sha256(password);
                xor(&hash, &sha256(&[&sha256(&hash), nonce].concat()))
            }
        }
    }
}

/// Encrypts the password for a first login without TLS. Returns `None` if the server's key is unusable.
pub(super) fn encrypt(password: &[u8], nonce: &[u8], key_pem: &[u8]) -> Option<Vec<u8>> {
    let der = SubjectPublicKeyInfoDer::from_pem_slice(key_pem).ok()?;
    let key = OaepPublicEncryptingKey::new(PublicEncryptingKey::from_der(&der).ok()?).ok()?;
    let plaintext = xor(&[password, &[0]].concat(), nonce);
    let mut ciphertext = vec![0; key.ciphertext_size()];
    let encrypted = key.encrypt(&OAEP_SHA1_MGF1SHA1, &plaintext, &mut ciphertext, None);
    Some(encrypted.ok()?.to_vec())
}

/// The key is repeated as needed.
fn xor(bytes: &[u8], key: &[u8]) -> Vec<u8> {
    let pairs = bytes.iter().zip(key.iter().cycle());
    pairs.map(|(byte, key)| byte ^ key).collect()
}
