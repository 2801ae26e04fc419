//! Hash functions and the algorithms built on them: HMAC, KMAC, HKDF and PBKDF2.

use cshake::{CShake, CShake128, CShake256};
use hkdf::GenericHkdf;
use hmac::{Hmac, KeyInit, Mac, SimpleHmac};
use rsa::pkcs8::ObjectIdentifier;
use sha2::digest::{DynDigest, ExtendableOutput, Update};

/// Evaluates an expression with a type alias for the named hash function. Yields `None` for an unknown name.
macro_rules! with_hash {
    ($name:expr, $hash:ident => $result:expr) => {
        with_hash!($name, $hash => $result;
            "SHA-1": super::sha::Sha1,
            "SHA-224": sha2::Sha224,
            "SHA-256": super::sha::Sha256,
            "SHA-384": sha2::Sha384,
            "SHA-512": sha2::Sha512,
            "SHA-512/224": sha2::Sha512_224,
            "SHA-512/256": sha2::Sha512_256,
            "SHA3-224": sha3::Sha3_224,
            "SHA3-256": sha3::Sha3_256,
            "SHA3-384": sha3::Sha3_384,
            "SHA3-512": sha3::Sha3_512,
            "BLAKE2b-512": blake2::Blake2b512,
            "BLAKE2s-256": blake2::Blake2s256,
            "MD5": md5::Md5,
            "RIPEMD-160": ripemd::Ripemd160,
            "SM3": sm3::Sm3
        )
    };
    ($name:expr, $hash:ident => $result:expr; $($known:literal: $type:ty),+) => {
        match $name {
            $($known => {
                type $hash = $type;
                $result
            })+
            _ => None,
        }
    };
}
pub(super) use with_hash;

/// Selects the HMAC implementation for a hash function.
trait HmacOf {
    type Hmac;
}

macro_rules! use_hmac {
    ($hmac:ident: $($hash:ty),+) => {
        $(impl HmacOf for $hash {
            type Hmac = $hmac<Self>;
        })+
    };
}
// `Hmac` is twice as fast in PBKDF2, but needs a block-level interface that the other hash functions lack.
use_hmac!(Hmac: super::sha::Sha1, sha2::Sha224, super::sha::Sha256, sha2::Sha384, sha2::Sha512);
use_hmac!(Hmac: sha2::Sha512_224, sha2::Sha512_256, md5::Md5, ripemd::Ripemd160, sm3::Sm3);
use_hmac!(SimpleHmac: sha3::Sha3_224, sha3::Sha3_256, sha3::Sha3_384, sha3::Sha3_512);
use_hmac!(SimpleHmac: blake2::Blake2b512, blake2::Blake2s256);

/// A hash or HMAC in progress.
pub trait Hasher {
    /// Adds input.
    fn absorb(&mut self, data: &[u8]);

    /// Returns the output for the input so far. Only extendable-output functions use `output_bytes`.
    fn output(&self, output_bytes: usize) -> Vec<u8>;

    /// Returns an independent copy of the state.
    fn duplicate(&self) -> Box<dyn Hasher>;
}

impl Hasher for Box<dyn DynDigest> {
    fn absorb(&mut self, data: &[u8]) {
        DynDigest::update(&mut **self, data);
    }

    fn output(&self, _output_bytes: usize) -> Vec<u8> {
        self.box_clone().finalize().into()
    }

    fn duplicate(&self) -> Box<dyn Hasher> {
        Box::new(self.box_clone())
    }
}

impl<const RATE: usize> Hasher for CShake<RATE> {
    fn absorb(&mut self, data: &[u8]) {
        Update::update(self, data);
    }

    fn output(&self, output_bytes: usize) -> Vec<u8> {
        self.clone().finalize_boxed(output_bytes).into()
    }

    fn duplicate(&self) -> Box<dyn Hasher> {
        Box::new(self.clone())
    }
}

struct MacHasher<M>(M);

impl<M: Mac + Clone + 'static> Hasher for MacHasher<M> {
    fn absorb(&mut self, data: &[u8]) {
        Mac::update(&mut self.0, data);
    }

    fn output(&self, _output_bytes: usize) -> Vec<u8> {
        self.0.clone().finalize().into_bytes().to_vec()
    }

    fn duplicate(&self) -> Box<dyn Hasher> {
        Box::new(Self(self.0.clone()))
    }
}

/// Creates a hasher for a fixed-length hash function, "SHAKE128" or "SHAKE256".
pub fn hasher(hash: &str) -> Option<Box<dyn Hasher>> {
    let fixed = with_hash!(hash, H => Some(Box::new(H::default()) as Box<dyn DynDigest>));
    match fixed {
        Some(fixed) => Some(Box::new(fixed)),
        None => cshake_hasher(hash, &[], &[]),
    }
}

/// Creates a hasher that computes an HMAC (RFC 2104).
pub fn hmac_hasher(hash: &str, key: &[u8]) -> Option<Box<dyn Hasher>> {
    with_hash!(hash, H => {
        Some(Box::new(MacHasher(<H as HmacOf>::Hmac::new_from_slice(key).ok()?)))
    })
}

/// Creates a customized SHAKE (NIST SP 800-185). With two empty strings, it is plain SHAKE.
fn cshake_hasher(shake: &str, function: &[u8], customization: &[u8]) -> Option<Box<dyn Hasher>> {
    Some(match shake {
        "SHAKE128" => Box::new(CShake128::new_with_function_name(function, customization)),
        "SHAKE256" => Box::new(CShake256::new_with_function_name(function, customization)),
        _ => return None,
    })
}

fn finish(mut hasher: Box<dyn Hasher>, data: &[u8], output_bytes: usize) -> Vec<u8> {
    hasher.absorb(data);
    hasher.output(output_bytes)
}

/// Computes the digest of `data` with a fixed-length hash function.
pub fn digest(hash: &str, data: &[u8]) -> Option<Vec<u8>> {
    Some(finish(hasher(hash)?, data, 0))
}

/// Computes an HMAC.
pub fn hmac(hash: &str, key: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    Some(finish(hmac_hasher(hash, key)?, data, 0))
}

/// Computes `length` bytes of cSHAKE.
pub fn cshake(shake: &str, inputs: [&[u8]; 3], length: usize) -> Option<Vec<u8>> {
    let [function, customization, data] = inputs;
    let hasher = cshake_hasher(shake, function, customization)?;
    Some(finish(hasher, data, length))
}

/// Computes `length` bytes of KMAC (NIST SP 800-185).
pub fn kmac(shake: &str, inputs: [&[u8]; 3], length: usize) -> Option<Vec<u8>> {
    let [key, customization, data] = inputs;
    let digits = |number: usize| {
        let bytes = (number as u64).to_be_bytes();
        let zeros = bytes[..7].iter().take_while(|byte| **byte == 0).count();
        bytes[zeros..].to_vec()
    };
    let rate = if shake == "SHAKE128" { 168 } else { 136 };
    let (key_bits, output_bits) = (digits(key.len() * 8), digits(length * 8));
    let mut header = [&[1, rate, key_bits.len() as u8], &key_bits[..], key].concat();
    header.resize(header.len().next_multiple_of(rate.into()), 0);

    let mut hasher = cshake_hasher(shake, b"KMAC", customization)?;
    for part in [&header[..], data, &output_bits, &[output_bits.len() as u8]] {
        hasher.absorb(part);
    }
    Some(hasher.output(length))
}

/// Derives `length` bytes with HKDF (RFC 5869). Returns `None` if that exceeds HKDF's maximum output.
pub fn hkdf(hash: &str, secret: &[u8], salt: &[u8], info: &[u8], length: usize) -> Option<Vec<u8>> {
    with_hash!(hash, H => {
        // Check the length before allocating the output.
        if length > 255 * <H as sha2::Digest>::output_size() {
            return None;
        }
        let mut derived = vec![0; length];
        GenericHkdf::<<H as HmacOf>::Hmac>::new(Some(salt), secret).expand(info, &mut derived).ok()?;
        Some(derived)
    })
}

/// Derives `length` bytes with PBKDF2-HMAC (RFC 8018).
pub fn pbkdf2(
    hash: &str,
    password: &[u8],
    salt: &[u8],
    rounds: u32,
    length: usize,
) -> Option<Vec<u8>> {
    let mut derived = vec![0; length];
    with_hash!(hash, H => {
        pbkdf2::pbkdf2::<<H as HmacOf>::Hmac>(password, salt, rounds, &mut derived).ok()
    })?;
    Some(derived)
}

/// Returns the identifier of a hash function that RSA signatures can use.
pub fn object_identifier(hash: &str) -> Option<ObjectIdentifier> {
    let dotted = match hash {
        "MD5" => "1.2.840.113549.2.5",
        "RIPEMD-160" => "1.3.36.3.2.1",
        "SHA-1" => "1.3.14.3.2.26",
        "SHA-256" => "2.16.840.1.101.3.4.2.1",
        "SHA-384" => "2.16.840.1.101.3.4.2.2",
        "SHA-512" => "2.16.840.1.101.3.4.2.3",
        "SHA-224" => "2.16.840.1.101.3.4.2.4",
        "SHA-512/224" => "2.16.840.1.101.3.4.2.5",
        "SHA-512/256" => "2.16.840.1.101.3.4.2.6",
        "SHA3-224" => "2.16.840.1.101.3.4.2.7",
        "SHA3-256" => "2.16.840.1.101.3.4.2.8",
        "SHA3-384" => "2.16.840.1.101.3.4.2.9",
        "SHA3-512" => "2.16.840.1.101.3.4.2.10",
        _ => return None,
    };
    ObjectIdentifier::new(dotted).ok()
}
