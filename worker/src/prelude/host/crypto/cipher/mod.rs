//! Symmetric ciphers that are selected by name at run time.
//!
//! The modes are assembled here from their primitives, because the mode crates fix the nonce and tag lengths at
//! compile time and do not accept a message in chunks.

mod block;
mod ccm;
mod confidential;
mod ocb;
mod stream_aead;
#[cfg(test)]
mod tests;
pub mod web_crypto;
pub mod wrap;

use subtle::ConstantTimeEq;

use confidential::{Cbc, Cfb, ChaCha, Ctr, Ecb, Ofb};

const TAG_BYTES_MAX: usize = 16;

/// A full-length authentication tag.
pub type Tag = [u8; TAG_BYTES_MAX];

/// Everything that selects and initializes a cipher.
pub struct Parameters<'a> {
    /// "aes", "des3" or "chacha20". The key length selects the variant.
    pub algorithm: &'a str,
    /// The mode of operation, such as "cbc". For ChaCha20 it is "stream" or "poly1305".
    pub mode: &'a str,
    /// The secret key.
    pub key: &'a [u8],
    /// The initialization vector or nonce.
    pub iv: &'a [u8],
    /// The length of the tag. Only authenticated modes use it.
    pub tag_bytes: usize,
}

/// The direction of a cipher.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Plaintext to ciphertext.
    Encrypt,
    /// Ciphertext to plaintext.
    Decrypt,
}

/// An encryption or decryption in progress.
pub trait Cipher {
    /// Transforms the next chunk in place. Returns `None` if the keystream is exhausted.
    ///
    /// ECB and CBC take whole blocks, and the caller handles padding. OCB takes a partial block only in the last chunk.
    fn step(&mut self, data: &mut [u8]) -> Option<()>;

    /// Adds additional authenticated data. Must be called before the first `step`.
    fn authenticate(&mut self, _data: &[u8]) {}

    /// Returns the tag at the end of the message, or `None` if the mode is not authenticated.
    fn tag(&mut self) -> Option<Tag> {
        None
    }
}

/// Creates an incremental cipher. Returns `None` for an unknown name or an invalid length.
pub fn create(parameters: &Parameters<'_>, direction: Direction) -> Option<Box<dyn Cipher>> {
    let &Parameters { key, iv, .. } = parameters;
    if parameters.algorithm == "chacha20" {
        return match parameters.mode {
            "stream" => Some(Box::new(ChaCha::new(key, iv)?)),
            "poly1305" => stream_aead::chacha20_poly1305(key, iv, direction),
            _ => None,
        };
    }
    let cipher = block::create(parameters.algorithm, key)?;
    let block_bytes = cipher.block_bytes();
    Some(match parameters.mode {
        "ecb" => Box::new(Ecb::new(cipher, direction)),
        "gcm" => stream_aead::gcm(cipher, iv, direction)?,
        "ocb" => Box::new(ocb::Ocb::new(cipher, iv, parameters.tag_bytes, direction)?),
        _ if iv.len() != block_bytes => return None,
        "cbc" => Box::new(Cbc::new(cipher, iv, direction)),
        "cfb" => Box::new(Cfb::new(cipher, iv, block_bytes, direction)),
        "cfb8" => Box::new(Cfb::new(cipher, iv, 1, direction)),
        "ofb" => Box::new(Ofb::new(cipher, iv)),
        "ctr" => Box::new(Ctr::new(cipher, iv.try_into().ok()?, u128::MAX)),
        _ => return None,
    })
}

/// Encrypts a whole message in an authenticated mode. Returns the ciphertext followed by the tag.
pub fn seal(parameters: &Parameters<'_>, additional: &[u8], message: &[u8]) -> Option<Vec<u8>> {
    let mut sealed = message.to_vec();
    let tag = apply_authenticated(parameters, Direction::Encrypt, additional, &mut sealed)?;
    sealed.extend_from_slice(tag.get(..parameters.tag_bytes)?);
    Some(sealed)
}

/// Decrypts the output of `seal`. Returns `None` if the tag is wrong.
pub fn open(parameters: &Parameters<'_>, additional: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
    let (ciphertext, given) = sealed.split_at(sealed.len().checked_sub(parameters.tag_bytes)?);
    let mut message = ciphertext.to_vec();
    let tag = apply_authenticated(parameters, Direction::Decrypt, additional, &mut message)?;
    bool::from(tag[..given.len()].ct_eq(given)).then_some(message)
}

fn apply_authenticated(
    parameters: &Parameters<'_>,
    direction: Direction,
    additional: &[u8],
    data: &mut [u8],
) -> Option<Tag> {
    if !(1..=TAG_BYTES_MAX).contains(&parameters.tag_bytes) {
        return None;
    }
    if parameters.mode == "ccm" {
        return ccm::apply(parameters, direction, additional, data);
    }
    let mut cipher = create(parameters, direction)?;
    cipher.authenticate(additional);
    cipher.step(data)?;
    cipher.tag()
}

/// XORs `mask` into `data`, up to the length of the shorter one.
fn xor(data: &mut [u8], mask: &[u8]) {
    for (byte, mask) in data.iter_mut().zip(mask) {
        *byte ^= mask;
    }
}
