//! Tests with published vectors and invalid inputs. The RSA signatures were made by OpenSSL over the message "sample".

use super::operations::{Argument, Arguments, run};

const RSA_PUBLIC: &[u8] = include_bytes!("tests/rsa.spki");
const RSA_PKCS1: &[u8] = include_bytes!("tests/rsa-pkcs1.sig");
const RSA_PSS: &[u8] = include_bytes!("tests/rsa-pss.sig");

fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<char> = text
        .chars()
        .filter(|digit| !digit.is_whitespace())
        .collect();
    let byte = |pair: &[char]| u8::from_str_radix(&String::from_iter(pair), 16).expect("hex");
    digits.chunks(2).map(byte).collect()
}

impl From<&str> for Argument {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}
impl From<&[u8]> for Argument {
    fn from(bytes: &[u8]) -> Self {
        Self::Bytes(bytes.to_vec())
    }
}
impl From<&Vec<u8>> for Argument {
    fn from(bytes: &Vec<u8>) -> Self {
        Self::Bytes(bytes.clone())
    }
}
impl From<u32> for Argument {
    fn from(number: u32) -> Self {
        Self::Number(number)
    }
}

/// Runs an operation as the prelude does.
macro_rules! run {
    ($operation:literal $(, $argument:expr)*) => {
        run($operation, &Arguments(vec![$(Argument::from($argument)),*]))
    };
}
/// Runs an operation and returns its first output.
macro_rules! bytes {
    ($($given:tt)*) => {
        run!($($given)*).expect("a result").remove(0)
    };
}

#[test]
fn hmac_matches_rfc_4231() {
    let data = b"what do ya want for nothing?".as_slice();
    for (hash, code) in [
        (
            "SHA-256",
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843",
        ),
        (
            "SHA-512",
            "164b7a7bfcf819e2e395fbe73b56e0a387bd64222e831fd610270cd7ea250554
             9758bf75c05a994a6d034f65f8f0e6fdcaeab1a34d4a6b4b636e070a38bce737",
        ),
    ] {
        let code = hex(code);
        assert_eq!(bytes!("hmac", hash, b"Jefe".as_slice(), data), code);
    }
    assert!(run!("hmac", "MD4", b"Jefe".as_slice(), data).is_none());
}

#[test]
fn key_derivation_matches_rfc_vectors() {
    let (secret, salt) = (vec![0x0b; 22], hex("000102030405060708090a0b0c"));
    let info = hex("f0f1f2f3f4f5f6f7f8f9");
    assert_eq!(
        bytes!("hkdf", "SHA-256", &secret, &salt, &info, 42),
        hex("3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf34007208d5b887185865")
    );
    assert!(run!("hkdf", "SHA-256", &secret, &salt, &info, 255 * 32 + 1).is_none());
    let (password, salt) = (b"password".as_slice(), b"salt".as_slice());
    assert_eq!(
        bytes!("pbkdf2", "SHA-1", password, salt, 4096, 20),
        hex("4b007901b765489abead49d926f721d065a429c1")
    );
    // RFC 7914, section 12.
    assert_eq!(
        bytes!("scrypt", password, b"NaCl".as_slice(), 10, 8, 16, 16),
        hex("fdbabe1c9d3472007856e7190d01e9fe")
    );
    assert!(run!("scrypt", password, salt, 300, 8, 1, 16).is_none());
}

/// Test case 5 from the GCM specification, whose IV is shorter than the usual 96 bits.
#[test]
fn gcm_matches_vector_and_rejects_tampering() {
    let key = hex("feffe9928665731c6d6a8f9467308308");
    let data = hex(
        "d9313225f88406e5a55909c5aff5269a86a7a9531534f7da2e4c303d8a318a72
         1c3c0c95956809532fcf0e2449a6b525b16aedf5aa0de657ba637b39",
    );
    let iv = hex("cafebabefacedbad");
    let additional = hex("feedfacedeadbeeffeedfacedeadbeefabaddad2");
    let sealed = bytes!("aesEncrypt", "AES-GCM", &key, &data, &iv, &additional, 128);
    let expected = hex(
        "61353b4c2806934a777ff51fa22a4755699b2a714fcdc6f83766e5f97b6c7423
         73806900e49f24b22b097544d4896b424989b5e1ebac0f07c23f4598
         3612d2e79e3b0785561be14aaca2fccb",
    );
    assert_eq!(sealed, expected);
    let open = |sealed: &[u8], bits: u32| {
        run!(
            "aesDecrypt",
            "AES-GCM",
            &key,
            sealed,
            &iv,
            &additional,
            bits
        )
    };
    assert_eq!(open(&sealed, 128), Some(vec![data]));
    for at in [0, sealed.len() - 1] {
        let mut changed = sealed.clone();
        changed[at] ^= 1;
        assert_eq!(open(&changed, 128), None);
    }
    assert_eq!(open(&sealed[..15], 128), None);
    assert_eq!(open(&sealed, 8), None);
}

/// The vectors come from NIST SP 800-38A and RFC 3394.
#[test]
fn cbc_ctr_and_key_wrap_match_vectors() {
    let key = hex("2b7e151628aed2a6abf7158809cf4f3c");
    let data = hex("6bc1bee22e409f96e93d7e117393172a");
    let iv = hex("000102030405060708090a0b0c0d0e0f");
    let none = [].as_slice();
    let sealed = bytes!("aesEncrypt", "AES-CBC", &key, &data, &iv, none, 0);
    assert_eq!(sealed[..16], hex("7649abac8119b246cee98e9b12e9197d"));
    assert_eq!(
        bytes!("aesDecrypt", "AES-CBC", &key, &sealed, &iv, none, 0),
        data
    );
    let counter = hex("f0f1f2f3f4f5f6f7f8f9fafbfcfdfeff");
    let counted = bytes!("aesEncrypt", "AES-CTR", &key, &data, &counter, none, 128);
    assert_eq!(counted, hex("874d6191b620e3261bef6864990db6ce"));

    let wrapped = hex("1fa68b0a8112b447aef34bd8fb5a7b829d3e862371d2cfe5");
    let data = hex("00112233445566778899aabbccddeeff");
    assert_eq!(bytes!("aesEncrypt", "AES-KW", &iv, &data), wrapped);
    assert_eq!(bytes!("aesDecrypt", "AES-KW", &iv, &wrapped), data);
    assert!(run!("aesDecrypt", "AES-KW", &key, &wrapped).is_none());
}

/// A two-bit counter has four values. Here it wraps to zero at the third block, and a fifth block is rejected because
/// it would reuse the keystream.
#[test]
fn short_counter_wraps_without_repeating() {
    let key = [7; 16].as_slice();
    let none = [].as_slice();
    let encrypt = |counter: u8, bits: u32, bytes: usize| {
        let mut block = [9; 16];
        block[15] = counter;
        run!(
            "aesEncrypt",
            "AES-CTR",
            key,
            &vec![0; bytes],
            block.as_slice(),
            none,
            bits
        )
    };
    let all = encrypt(0b0110, 2, 64).expect("four blocks").remove(0);
    let expected = [0b0110, 0b0111, 0b0100, 0b0101]
        .map(|counter| encrypt(counter, 128, 16).expect("one block").remove(0));
    assert_eq!(all, expected.concat());
    assert!(encrypt(0b0110, 2, 65).is_none());
}

#[test]
fn ecdsa_matches_rfc_6979() {
    for (curve, hash, scalar, signature) in [
        (
            "P-256",
            "SHA-256",
            "c9afa9d845ba75166b5c215767b1d6934e50c3db36e89b127b8a622b120f6721",
            "efd48b2aacb6a8fd1140dd9cd45e81d69d2c877b56aaf991c34d0ea84eaf3716
             f7cb1c942d657c41d436c7a1b6e29f65f3e900dbb9aff4064dc4ab2f843acda8",
        ),
        (
            "P-384",
            "SHA-384",
            "6b9d3dad2e1b8c1c05b19875b6659f4de23c3b667bf297ba9aa47740787137d8
             96d5724e4c70a825f872c9ea60d2edf5",
            "94edbb92a5ecb8aad4736e56c691916b3f88140666ce9fa73d64c4ea95ad133c
             81a648152e44acf96e36dd1e80fabe46
             99ef4aeb15f178cea1fe40db2603138f130e740a19624526203b6351d0a3a94f
             a329c145786e679e7b82c71a38628ac8",
        ),
    ] {
        let data = b"sample".as_slice();
        let pair = run!("pair", curve, &hex(scalar)).expect("a pair");
        let signature = hex(signature);
        assert_eq!(bytes!("sign", curve, &pair[0], hash, data), signature);
        assert!(run!("verify", curve, &pair[1], hash, data, &signature).is_some());
        assert!(run!("verify", curve, &pair[1], hash, &data[1..], &signature).is_none());
        assert!(run!("verify", curve, &pair[1], hash, data, &signature[1..]).is_none());
        assert!(run!("pair", curve, &vec![0; pair[0].len()]).is_none());
        let mut off_curve = pair[1].clone();
        off_curve[1] ^= 1;
        assert!(run!("public", curve, &off_curve).is_none());
    }
}

/// The vectors come from RFC 8032 and RFC 7748.
#[test]
fn curve25519_matches_rfc_vectors() {
    let seed = hex("4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb");
    let pair = run!("pair", "Ed25519", &seed).expect("a pair");
    let signature = hex(
        "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da
         085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00",
    );
    assert_eq!(
        bytes!("sign", "Ed25519", &pair[0], "", [0x72].as_slice()),
        signature
    );
    let verify = |data: u8| {
        run!(
            "verify",
            "Ed25519",
            &pair[1],
            "",
            [data].as_slice(),
            &signature
        )
    };
    assert!(verify(0x72).is_some());
    assert!(verify(0x73).is_none());

    let private = hex("5dab087e624a8a4b79e17f8b83800ee66f3bb1292618b6fd1c2f8b27ff88e0eb");
    let other = hex("8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a");
    assert_eq!(
        bytes!("agree", "X25519", &private, &other),
        hex("4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742")
    );
    assert!(run!("agree", "X25519", &private, &vec![0; 32]).is_none());
}

#[test]
fn verifies_openssl_rsa_signatures() {
    let key = bytes!("fromSpki", "RSA", RSA_PUBLIC);
    let absent = || Argument::Absent;
    let data = b"sample".as_slice();
    assert!(run!("rsaVerify", &key, "SHA-256", absent(), data, RSA_PKCS1).is_some());
    assert!(run!("rsaVerify", &key, "SHA-256", 32, data, RSA_PSS).is_some());
    assert!(run!("rsaVerify", &key, "SHA-256", absent(), data, RSA_PSS).is_none());
    assert!(run!("rsaVerify", &key, "SHA-1", absent(), data, RSA_PKCS1).is_none());
    assert!(
        run!(
            "rsaVerify",
            &key,
            "SHA-256",
            absent(),
            &data[1..],
            RSA_PKCS1
        )
        .is_none()
    );
    assert_eq!(bytes!("toSpki", "RSA", &key), RSA_PUBLIC);
    let numbers = run!("rsaNumbers", &key).expect("numbers");
    assert_eq!(numbers[1], [1, 0, 1]);
    assert_eq!(bytes!("rsaFromNumbers", &numbers[0], &numbers[1]), key);
}

#[test]
fn generated_keys_round_trip_through_der() {
    for kind in [
        "P-256",
        "P-384",
        "P-521",
        "secp256k1",
        "Ed25519",
        "X25519",
        "RSA",
        "ML-DSA-44",
    ] {
        let pair = match kind {
            "RSA" => run!("rsaGenerate", 1024, [1, 0, 1].as_slice()),
            _ => run!("generate", kind),
        };
        let pair = pair.expect("a pair");
        let der = bytes!("toPkcs8", kind, &pair[0], &pair[1]);
        assert_eq!(run!("fromPkcs8", kind, &der), Some(pair.clone()), "{kind}");
        let public = bytes!("toSpki", kind, &pair[1]);
        assert_eq!(bytes!("fromSpki", kind, &public), pair[1], "{kind}");
        let other = if kind == "P-256" { "P-384" } else { "P-256" };
        assert!(run!("fromPkcs8", other, &der).is_none(), "{kind}");
        assert!(run!("fromSpki", kind, &public[1..]).is_none(), "{kind}");
    }
}

#[test]
fn rsa_oaep_requires_matching_label() {
    let pair = run!("rsaGenerate", 1024, [1, 0, 1].as_slice()).expect("a pair");
    let (label, data) = (b"label".as_slice(), b"data".as_slice());
    let sealed = bytes!("rsaEncrypt", &pair[1], "SHA-1", label, data);
    assert_eq!(
        bytes!("rsaDecrypt", &pair[0], "SHA-1", label, &sealed),
        data
    );
    assert!(run!("rsaDecrypt", &pair[0], "SHA-1", data, &sealed).is_none());
    assert!(run!("rsaEncrypt", &pair[1], "SHA-512", label, data).is_none());
    let signature = bytes!("rsaSign", &pair[0], "SHA-256", 20, data);
    assert!(run!("rsaVerify", &pair[1], "SHA-256", 20, data, &signature).is_some());
}
