//! Properties that hold for every mode. tests/node/cases/crypto_algorithms.js compares the output with Node's.

use super::web_crypto::Mode;
use super::*;

/// The algorithm, mode, key length and IV length of each incremental cipher, and the unit of its chunks.
const CIPHERS: [(&str, &str, usize, usize, usize); 14] = [
    ("aes", "ecb", 16, 0, 16),
    ("aes", "cbc", 24, 16, 16),
    ("aes", "cfb", 32, 16, 1),
    ("aes", "cfb8", 16, 16, 1),
    ("aes", "ofb", 16, 16, 1),
    ("aes", "ctr", 16, 16, 1),
    ("aes", "gcm", 32, 12, 1),
    ("aes", "gcm", 16, 20, 1),
    ("aes", "ocb", 16, 15, 16),
    ("des3", "cbc", 24, 8, 8),
    ("des3", "cfb", 16, 8, 1),
    ("des3", "ofb", 24, 8, 1),
    ("chacha20", "stream", 32, 16, 1),
    ("chacha20", "poly1305", 32, 12, 1),
];

fn parameters(
    algorithm: &'static str,
    mode: &'static str,
    key_bytes: usize,
    iv_bytes: usize,
) -> Parameters<'static> {
    Parameters {
        algorithm,
        mode,
        key: &b"0123456789abcdefghijklmnopqrstuv"[..key_bytes],
        iv: &b"an initialization vector"[..iv_bytes],
        tag_bytes: 16,
    }
}

fn message(length: usize) -> Vec<u8> {
    (0..length).map(|index| (index * 151 + 7) as u8).collect()
}

fn apply_in_chunks(
    parameters: &Parameters<'_>,
    direction: Direction,
    chunk_bytes: usize,
    input: &[u8],
) -> (Vec<u8>, Option<Tag>) {
    let mut cipher = create(parameters, direction).expect("valid lengths");
    for chunk in b"additional data of two blocks".chunks(chunk_bytes) {
        cipher.authenticate(chunk);
    }
    let mut data = input.to_vec();
    for chunk in data.chunks_mut(chunk_bytes) {
        cipher.step(chunk).expect("enough keystream");
    }
    (data, cipher.tag())
}

#[test]
fn output_does_not_depend_on_chunk_size() {
    let message = message(160);
    for (algorithm, mode, key_bytes, iv_bytes, unit) in CIPHERS {
        let parameters = parameters(algorithm, mode, key_bytes, iv_bytes);
        let (sealed, tag) = apply_in_chunks(&parameters, Direction::Encrypt, 160, &message);
        assert_ne!(sealed, message, "{algorithm} {mode}");
        for chunk_bytes in (unit..=80).step_by(unit) {
            let apply =
                |direction, input| apply_in_chunks(&parameters, direction, chunk_bytes, input);
            assert_eq!(apply(Direction::Encrypt, &message), (sealed.clone(), tag));
            assert_eq!(apply(Direction::Decrypt, &sealed), (message.clone(), tag));
        }
    }
}

#[test]
fn gcm_matches_web_crypto() {
    for iv_bytes in [12, 20] {
        let parameters = parameters("aes", "gcm", 16, iv_bytes);
        let mode = Mode {
            name: "AES-GCM",
            iv: parameters.iv,
            additional: b"header",
            bits: 128,
        };
        assert_eq!(
            seal(&parameters, b"header", &message(70)),
            web_crypto::encrypt(&mode, parameters.key, &message(70))
        );
    }
}

#[test]
fn web_crypto_cbc_accepts_only_valid_padding() {
    let parameters = parameters("aes", "cbc", 16, 16);
    let mode = Mode {
        name: "AES-CBC",
        iv: parameters.iv,
        additional: &[],
        bits: 0,
    };
    let decrypt = |sealed: &[u8]| web_crypto::decrypt(&mode, parameters.key, sealed);
    for length in [0, 1, 15, 16, 17, 10_000] {
        let sealed =
            web_crypto::encrypt(&mode, parameters.key, &message(length)).expect("valid parameters");
        assert_eq!(decrypt(&sealed), Some(message(length)));
        assert_eq!(decrypt(&sealed[1..]), None);
    }
    for padded in [
        vec![],
        vec![0; 16],
        vec![17; 32],
        vec![255; 16],
        [1, 2].repeat(8),
    ] {
        let (sealed, _) = apply_in_chunks(&parameters, Direction::Encrypt, 16, &padded);
        assert_eq!(decrypt(&sealed), None, "{padded:?}");
    }
}

#[test]
fn authenticated_modes_reject_every_changed_byte() {
    for (algorithm, mode) in [
        ("aes", "gcm"),
        ("aes", "ccm"),
        ("aes", "ocb"),
        ("chacha20", "poly1305"),
    ] {
        let parameters = parameters(algorithm, mode, 32, 12);
        for length in [0, 1, 16, 37] {
            let sealed = seal(&parameters, b"header", &message(length)).expect("valid lengths");
            assert_eq!(open(&parameters, b"header", &sealed), Some(message(length)));
            assert_eq!(open(&parameters, b"other", &sealed), None);
            assert_eq!(open(&parameters, b"header", &sealed[1..]), None);
            for index in 0..sealed.len() {
                let mut changed = sealed.clone();
                changed[index] ^= 1;
                assert_eq!(open(&parameters, b"header", &changed), None, "{mode}");
            }
        }
    }
}

#[test]
fn wrapped_keys_round_trip_and_are_checked() {
    for (algorithm, mode, iv_bytes, lengths) in [
        ("aes", "wrap", 8, [16, 24, 64]),
        ("aes", "wrap-pad", 4, [1, 8, 21]),
        ("des3", "wrap", 0, [8, 24, 64]),
    ] {
        let parameters = parameters(algorithm, mode, 24, iv_bytes);
        assert_eq!(wrap::wrap(&parameters, &[]), None);
        for length in lengths {
            let mut wrapped = wrap::wrap(&parameters, &message(length)).expect("a valid length");
            assert_eq!(wrap::unwrap(&parameters, &wrapped), Some(message(length)));
            assert_eq!(wrap::unwrap(&parameters, &wrapped[1..]), None);
            wrapped[0] ^= 1;
            assert_eq!(wrap::unwrap(&parameters, &wrapped), None);
        }
    }
}

#[test]
fn rejects_invalid_lengths() {
    for (algorithm, mode, key_bytes, iv_bytes) in [
        ("aes", "cbc", 5, 16),
        ("aes", "cbc", 16, 5),
        ("aes", "gcm", 16, 0),
        ("aes", "ocb", 16, 16),
        ("des3", "ctr", 24, 8),
        ("des3", "gcm", 24, 12),
        ("chacha20", "poly1305", 32, 13),
    ] {
        let parameters = parameters(algorithm, mode, key_bytes, iv_bytes);
        assert!(create(&parameters, Direction::Encrypt).is_none(), "{mode}");
    }
    assert!(seal(&parameters("aes", "ccm", 16, 13), &[], &message(1 << 16)).is_none());
}
