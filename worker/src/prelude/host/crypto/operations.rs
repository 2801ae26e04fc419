//! Dispatches cryptographic operations by the names that the prelude uses.

use subtle::ConstantTimeEq;

use super::cipher::web_crypto::{self, Mode};
use super::cipher::{self, Parameters, wrap};
use super::pair::{KeyKind, KeyPair};
use super::rsa::SignaturePadding;
use super::{curve448, curve25519, dsa, elliptic, hash, integers, ml_dsa, rsa};

/// An argument that the prelude passes to an operation.
pub enum Argument {
    /// The contents of a typed array.
    Bytes(Vec<u8>),
    /// A string, such as an algorithm name.
    Text(String),
    /// A length or a count.
    Number(u32),
    /// `undefined`, or a value of any other type.
    Absent,
}

/// The arguments of an operation.
pub struct Arguments(pub Vec<Argument>);

impl Arguments {
    fn bytes(&self, at: usize) -> &[u8] {
        match self.0.get(at) {
            Some(Argument::Bytes(bytes)) => bytes,
            _ => &[],
        }
    }

    fn text(&self, at: usize) -> &str {
        match self.0.get(at) {
            Some(Argument::Text(text)) => text,
            _ => "",
        }
    }

    fn number(&self, at: usize) -> Option<u32> {
        match self.0.get(at) {
            Some(Argument::Number(number)) => Some(*number),
            _ => None,
        }
    }

    fn length(&self, at: usize) -> Option<usize> {
        self.number(at).map(|number| number as usize)
    }

    fn mode(&self) -> Mode<'_> {
        Mode {
            name: self.text(0),
            iv: self.bytes(3),
            additional: self.bytes(4),
            bits: self.number(5).unwrap_or(0),
        }
    }

    fn byte_arrays<const COUNT: usize>(&self, first: usize) -> [&[u8]; COUNT] {
        core::array::from_fn(|index| self.bytes(first + index))
    }

    /// Reads the first five arguments: algorithm, mode, key, IV and tag length.
    fn cipher(&self) -> Parameters<'_> {
        Parameters {
            algorithm: self.text(0),
            mode: self.text(1),
            key: self.bytes(2),
            iv: self.bytes(3),
            tag_bytes: self.length(4).unwrap_or(0),
        }
    }

    /// Reads a PSS salt length, "any" for any salt length, or nothing for PKCS #1 v1.5.
    fn signature_padding(&self, at: usize) -> SignaturePadding {
        match self.length(at) {
            Some(salt_bytes) => SignaturePadding::Pss(salt_bytes),
            None if self.text(at) == "any" => SignaturePadding::PssAnySalt,
            None => SignaturePadding::Pkcs1,
        }
    }

    /// Returns the digest to sign or verify. Operations whose names end in "Digest" are given one. The others are given
    /// the name of a hash function and a message.
    fn digest(&self, operation: &str, hash_at: usize, data_at: usize) -> Option<Vec<u8>> {
        if operation.ends_with("Digest") {
            return Some(self.bytes(data_at).to_vec());
        }
        hash::digest(self.text(hash_at), self.bytes(data_at))
    }
}

type Outputs = Vec<Vec<u8>>;

fn one(bytes: Vec<u8>) -> Outputs {
    vec![bytes]
}

fn both(pair: KeyPair) -> Outputs {
    vec![pair.private, pair.public]
}

fn verified((): ()) -> Outputs {
    Vec::new()
}

fn equal(left: &[u8], right: &[u8]) -> Option<Outputs> {
    bool::from(left.ct_eq(right)).then(Vec::new)
}

/// Runs `operation` and returns its outputs. A successful verification returns an empty list. `None` means that the
/// verification failed or that the arguments are invalid.
pub fn run(operation: &str, given: &Arguments) -> Option<Outputs> {
    let name = given.text(0);
    match operation {
        "equal" => equal(given.bytes(0), given.bytes(1)),

        "digest" => hash::digest(name, given.bytes(1)).map(one),
        "hashIdentifier" => Some(one(hash::object_identifier(name)?.as_bytes().to_vec())),
        "hmac" => hash::hmac(name, given.bytes(1), given.bytes(2)).map(one),
        "cshake" => hash::cshake(name, given.byte_arrays(1), given.length(4)?).map(one),
        "kmac" => hash::kmac(name, given.byte_arrays(1), given.length(4)?).map(one),

        "hkdf" => {
            let [secret, salt, info] = given.byte_arrays(1);
            hash::hkdf(name, secret, salt, info, given.length(4)?).map(one)
        }
        "pbkdf2" => {
            let [password, salt] = given.byte_arrays(1);
            hash::pbkdf2(name, password, salt, given.number(3)?, given.length(4)?).map(one)
        }
        "scrypt" => {
            let [cost_bits, block_size, parallel] = [2, 3, 4].map(|at| given.number(at));
            let cost_bits = u8::try_from(cost_bits?).ok()?;
            let cost = scrypt::Params::new(cost_bits, block_size?, parallel?).ok()?;
            let mut derived = vec![0; given.length(5)?];
            scrypt::scrypt(given.bytes(0), given.bytes(1), &cost, &mut derived).ok()?;
            Some(one(derived))
        }

        "aesEncrypt" => web_crypto::encrypt(&given.mode(), given.bytes(1), given.bytes(2)).map(one),
        "aesDecrypt" => web_crypto::decrypt(&given.mode(), given.bytes(1), given.bytes(2)).map(one),
        "seal" => cipher::seal(&given.cipher(), given.bytes(5), given.bytes(6)).map(one),
        "open" => cipher::open(&given.cipher(), given.bytes(5), given.bytes(6)).map(one),
        "wrap" => wrap::wrap(&given.cipher(), given.bytes(5)).map(one),
        "unwrap" => wrap::unwrap(&given.cipher(), given.bytes(5)).map(one),

        "modularPower" => {
            let [base, exponent, modulus] = given.byte_arrays(0);
            integers::modular_power(base, exponent, modulus).map(one)
        }
        "isPrime" => integers::is_prime(given.bytes(0), given.text(1) == "safe")?.then(Vec::new),
        "randomPrime" => integers::random_prime(given.number(0)?, given.text(1) == "safe").map(one),
        "dsaSignDigest" => dsa::sign(given.byte_arrays(0), given.bytes(4), given.bytes(5)).map(one),
        "dsaVerifyDigest" => {
            dsa::verify(given.byte_arrays(0), given.bytes(4), given.bytes(5)).map(verified)
        }

        _ if operation.starts_with("rsa") => run_rsa_operation(operation, given),
        _ => run_key_pair_operation(operation, KeyKind::from_name(name)?, given),
    }
}

fn run_rsa_operation(operation: &str, given: &Arguments) -> Option<Outputs> {
    let (key, hash) = (given.bytes(0), given.text(1));
    match operation {
        "rsaGenerate" => rsa::pair(&rsa::generate(given.length(0)?, given.bytes(1))?).map(both),
        "rsaNumbers" => rsa::numbers(key),
        "rsaFromNumbers" => {
            let numbers: Vec<_> = (0..given.0.len()).map(|at| given.bytes(at)).collect();
            rsa::from_numbers(&numbers).map(one)
        }
        "rsaSign" | "rsaSignDigest" => {
            let digest = given.digest(operation, 1, 3)?;
            rsa::sign(key, hash, given.signature_padding(2), &digest).map(one)
        }
        "rsaVerify" | "rsaVerifyDigest" => {
            let (padding, digest) = (given.signature_padding(2), given.digest(operation, 1, 3)?);
            rsa::verify(key, hash, padding, &digest, given.bytes(4)).map(verified)
        }
        "rsaEncrypt" => rsa::encrypt(key, hash, given.bytes(2), given.bytes(3)).map(one),
        "rsaDecrypt" => rsa::decrypt(key, hash, given.bytes(2), given.bytes(3)).map(one),
        "rsaSignBytes" => rsa::sign_bytes(key, given.bytes(1)).map(one),
        "rsaEncryptPkcs1" => rsa::encrypt_pkcs1(key, given.bytes(1)).map(one),
        "rsaDecryptPkcs1" => rsa::decrypt_pkcs1(key, given.bytes(1)).map(one),
        "rsaApplyPublic" => rsa::apply_public(key, given.bytes(1)).map(one),
        "rsaApplyPrivate" => rsa::apply_private(key, given.bytes(1)).map(one),
        _ => None,
    }
}

/// Runs the key pair operations, whose first argument is the kind of key.
fn run_key_pair_operation(operation: &str, kind: KeyKind, given: &Arguments) -> Option<Outputs> {
    let [key, context, data, signature] = given.byte_arrays(1);
    match operation {
        "generate" => {
            let private = match kind.key_bytes() {
                Some(length) => {
                    let mut seed = vec![0; length];
                    super::random::fill(&mut seed);
                    seed
                }
                None => elliptic::generate(kind)?,
            };
            kind.pair(&private).map(both)
        }
        "order" => elliptic::order(kind).map(one),
        "pair" => kind.pair(key).map(both),
        "public" => kind.public(key).map(one),
        "fromSpki" => kind.read_spki(key).map(one),
        "toSpki" => kind.to_spki(key).map(one),
        "fromPkcs8" => kind.read_pkcs8(key).map(both),
        "toPkcs8" => {
            let [private, public] = given.byte_arrays(1).map(<[u8]>::to_vec);
            kind.to_pkcs8(&KeyPair { private, public }).map(one)
        }
        "sign" | "signDigest" => match kind {
            KeyKind::Ed25519 => curve25519::sign(key, data),
            KeyKind::Ed448 => curve448::sign(key, context, data),
            KeyKind::MlDsa44 | KeyKind::MlDsa65 | KeyKind::MlDsa87 => {
                ml_dsa::sign(kind, key, context, data)
            }
            _ => elliptic::sign(kind, key, &given.digest(operation, 2, 3)?),
        }
        .map(one),
        "verify" | "verifyDigest" => match kind {
            KeyKind::Ed25519 => curve25519::verify(key, data, signature),
            KeyKind::Ed448 => curve448::verify(key, context, data, signature),
            KeyKind::MlDsa44 | KeyKind::MlDsa65 | KeyKind::MlDsa87 => {
                ml_dsa::verify(kind, key, context, data, signature)
            }
            _ => elliptic::verify(kind, key, &given.digest(operation, 2, 3)?, signature),
        }
        .map(verified),
        "agree" => match kind {
            KeyKind::X25519 => curve25519::agree(key, given.bytes(2)),
            KeyKind::X448 => curve448::agree(key, given.bytes(2)),
            _ => elliptic::agree(kind, key, given.bytes(2)),
        }
        .map(one),
        _ => None,
    }
}
