//! Web Crypto's AES algorithms, which process a whole message at once.

use super::block::{self, AES_BLOCK_BYTES};
use super::confidential::Ctr;
use super::{Cipher as _, Direction, Parameters, create, open, seal, wrap};

const GCM_TAG_BITS_MIN: u32 = 32;

/// The cipher mode and its parameters, apart from the key.
pub struct Mode<'a> {
    /// The Web Crypto algorithm name: "AES-GCM", "AES-CBC", "AES-CTR" or "AES-KW".
    pub name: &'a str,
    /// The initialization vector, or the initial counter block for CTR.
    pub iv: &'a [u8],
    /// Additional authenticated data for GCM.
    pub additional: &'a [u8],
    /// The length in bits of the GCM tag or of the CTR counter.
    pub bits: u32,
}

impl<'a> Mode<'a> {
    fn parameters(&self, mode: &'a str, key: &'a [u8]) -> Parameters<'a> {
        Parameters {
            algorithm: "aes",
            mode,
            key,
            iv: if mode == "wrap" {
                &wrap::DEFAULT_IV
            } else {
                self.iv
            },
            tag_bytes: self.bits as usize / 8,
        }
    }
}

/// Encrypts `data`. Returns `None` if the key, the parameters or the data length are invalid for the mode.
pub fn encrypt(mode: &Mode<'_>, key: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    match mode.name {
        "AES-GCM" if mode.bits >= GCM_TAG_BITS_MIN => {
            seal(&mode.parameters("gcm", key), mode.additional, data)
        }
        "AES-CBC" => {
            let padding_bytes = AES_BLOCK_BYTES - data.len() % AES_BLOCK_BYTES;
            let padding = [padding_bytes as u8; AES_BLOCK_BYTES];
            let mut padded = [data, &padding[..padding_bytes]].concat();
            create(&mode.parameters("cbc", key), Direction::Encrypt)?.step(&mut padded)?;
            Some(padded)
        }
        "AES-CTR" => apply_ctr(mode, key, data),
        "AES-KW" => wrap::wrap(&mode.parameters("wrap", key), data),
        _ => None,
    }
}

/// Decrypts `data`. Returns `None` for invalid parameters, or if the tag, padding or integrity check is wrong.
pub fn decrypt(mode: &Mode<'_>, key: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    match mode.name {
        "AES-GCM" if mode.bits >= GCM_TAG_BITS_MIN => {
            open(&mode.parameters("gcm", key), mode.additional, data)
        }
        "AES-CBC" if data.len().is_multiple_of(AES_BLOCK_BYTES) => {
            let mut cipher = create(&mode.parameters("cbc", key), Direction::Decrypt)?;
            let mut padded = data.to_vec();
            // Each step copies its input, so small steps bound the memory.
            for chunk in padded.chunks_mut(256 * AES_BLOCK_BYTES) {
                cipher.step(chunk)?;
            }
            remove_padding(padded)
        }
        "AES-CTR" => apply_ctr(mode, key, data),
        "AES-KW" => wrap::unwrap(&mode.parameters("wrap", key), data),
        _ => None,
    }
}

/// Removes PKCS #7 padding: 1 to 16 bytes that each hold their count.
fn remove_padding(mut padded: Vec<u8>) -> Option<Vec<u8>> {
    let count = *padded.last()?;
    let padding = padded.split_off(padded.len().checked_sub(count.into())?);
    let is_valid =
        (1..=AES_BLOCK_BYTES).contains(&padding.len()) && padding.iter().all(|byte| *byte == count);
    is_valid.then_some(padded)
}

/// Applies CTR mode. Only the low `mode.bits` bits of the block are the counter, and they wrap around to zero.
fn apply_ctr(mode: &Mode<'_>, key: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    let mask = u128::MAX.checked_shr(128_u32.checked_sub(mode.bits)?)?;
    let blocks = data.len().div_ceil(AES_BLOCK_BYTES) as u128;
    // Reusing a counter value would reveal the keystream.
    if blocks.saturating_sub(1) > mask {
        return None;
    }
    let mut result = data.to_vec();
    Ctr::new(block::create("aes", key)?, mode.iv.try_into().ok()?, mask).step(&mut result)?;
    Some(result)
}
